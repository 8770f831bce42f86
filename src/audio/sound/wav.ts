import { sampleRate } from './frame.ts';
import { g711 } from './g711.ts';
import type { SampleFormat } from './pcm.ts';

export interface WavHeader {
  readonly format: SampleFormat;
  /** The position and the size of the samples. The size is infinite if the writer did not know it. */
  readonly dataOffset: number;
  readonly dataBytes: number;
}

const riffBytes = 12;
const chunkHeadBytes = 8;
const headerBytes = 44;
/** The format tag that defers to the first bytes of a GUID. */
const extensibleTag = 0xff_fe;
const unknownSize = 0xff_ff_ff_ff;
const conversion = 'convert it with "ffmpeg -i INPUT -ar 8000 -ac 1 OUTPUT.wav"';

export const readInt16: SampleFormat['read'] = (bytes, at) => bytes.readInt16LE(at);

/** The readers by format tag and bits per sample. The tags are 1 for integers, 3 for floats, 6 for A-law and 7 for µ-law. */
const readers = new Map<string, SampleFormat['read']>([
  ['1/8', (bytes, at) => (bytes[at]! - 128) * 256],
  ['1/16', readInt16],
  ['1/24', (bytes, at) => bytes.readInt16LE(at + 1)],
  ['1/32', (bytes, at) => bytes.readInt16LE(at + 2)],
  ['3/32', (bytes, at) => bytes.readFloatLE(at) * 32_768],
  ['3/64', (bytes, at) => bytes.readDoubleLE(at) * 32_768],
  ['6/8', (bytes, at) => g711.PCMA.decodeSample(bytes[at]!)],
  ['7/8', (bytes, at) => g711.PCMU.decodeSample(bytes[at]!)],
]);

/** Reads the beginning of a WAV file. Returns undefined if more bytes are needed, and a text if the file cannot be played. */
export function readWavHeader(bytes: Buffer): WavHeader | string | undefined {
  if (bytes.length < riffBytes) return undefined;
  if (!/^(?:RIFF|RF64)....WAVE/su.test(bytes.toString('latin1', 0, riffBytes)))
    return `it is no WAV file; ${conversion}, or pass sampleRate for samples without a header`;
  let format: SampleFormat | string = 'it has no format chunk';
  for (let at = riffBytes; at + chunkHeadBytes <= bytes.length;) {
    const name = bytes.toString('latin1', at, at + 4);
    const size = bytes.readUInt32LE(at + 4);
    at += chunkHeadBytes;
    if (name === 'data') {
      const dataBytes = size === 0 || size === unknownSize ? Infinity : size;
      return typeof format === 'string' ? format : { format, dataOffset: at, dataBytes };
    }
    if (name === 'fmt ') format = formatOf(bytes.subarray(at, at + size));
    // A chunk of odd size is followed by a padding byte.
    at += size + (size % 2);
  }
  return undefined;
}

function formatOf(chunk: Buffer): SampleFormat | string {
  if (chunk.length < 16) return 'its format chunk is too short';
  const isExtensible = chunk.readUInt16LE(0) === extensibleTag && chunk.length >= 26;
  const tag = chunk.readUInt16LE(isExtensible ? 24 : 0);
  const [channels, bits] = [chunk.readUInt16LE(2), chunk.readUInt16LE(14)];
  const read = readers.get(`${tag}/${bits}`);
  if (read === undefined)
    return `its encoding (format ${tag} with ${bits} bits) is neither PCM nor G.711; ${conversion}`;
  if (channels === 0) return 'it has no channels';
  return { sampleRate: chunk.readUInt32LE(4), channels, sampleBytes: bits / 8, read };
}

/** Returns the header of a mono file with 16 bits at 8 kHz. Without a number of samples, it tells readers to read to the end. */
export function wavHeader(sampleCount = Infinity): Buffer {
  const header = Buffer.alloc(headerBytes);
  const dataBytes = 2 * sampleCount;
  header.write('RIFF', 0);
  header.writeUInt32LE(Math.min(unknownSize, headerBytes - chunkHeadBytes + dataBytes), 4);
  header.write('WAVEfmt ', 8);
  header.writeUInt32LE(16, 16);
  header.writeUInt16LE(1, 20);
  header.writeUInt16LE(1, 22);
  header.writeUInt32LE(sampleRate, 24);
  header.writeUInt32LE(2 * sampleRate, 28);
  header.writeUInt16LE(2, 32);
  header.writeUInt16LE(16, 34);
  header.write('data', 36);
  header.writeUInt32LE(Math.min(unknownSize, dataBytes), 40);
  return header;
}
