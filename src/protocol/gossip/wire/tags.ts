import { decode, encode } from '@msgpack/msgpack';
import { isRecord } from '../../../base/is-record.ts';
import { gossipLimits } from '../limits.ts';

/** The key-value metadata that a member publishes about itself. */
export type Tags = Readonly<Record<string, string>>;

/** The first byte of metadata that contains tags, as in Serf. */
const tagsMagic = 255;

/** Encodes tags as member metadata. Throws if they need more than 512 bytes, which is a configuration error. */
export function encodeTags(tags: Tags): Uint8Array {
  const map = encode(tags, { sortKeys: true });
  if (map.length + 1 > gossipLimits.metaBytesMax) {
    throw new RangeError(
      `this peer's gossip tags take ${map.length + 1} bytes, but only ${gossipLimits.metaBytesMax} fit; shorten its names, addresses, group or heir`,
    );
  }
  return Uint8Array.from([tagsMagic, ...map]);
}

/** Returns the size that {@link encodeTags} would produce, without checking the limit. */
export function tagsBytes(tags: Tags): number {
  return encode(tags).length + 1;
}

/** Decodes a member's tags. Metadata in any other format yields no tags. */
export function decodeTags(meta: Uint8Array): Tags {
  if (meta[0] !== tagsMagic) return {};
  try {
    const value = decode(meta.subarray(1), {
      maxMapLength: gossipLimits.metaBytesMax,
      maxArrayLength: 0,
      maxExtLength: 0,
    });
    if (!isRecord(value)) return {};
    return Object.fromEntries(
      Object.entries(value).filter((entry): entry is [string, string] => {
        return typeof entry[1] === 'string';
      }),
    );
  } catch {
    return {};
  }
}
