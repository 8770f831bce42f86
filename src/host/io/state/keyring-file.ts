import { createHash } from 'node:crypto';
import type { Counters } from '../../../base/counters.ts';
import type { Log } from '../../../base/log.ts';
import type { Notice } from '../../../observability/status/notice.ts';
import { gossipKeyBytes, gossipLimits } from '../../../protocol/gossip/limits.ts';
import { PersistedFile } from './persisted-file.ts';

export interface KeyringFileOptions {
  /** The absolute path of an existing folder that only this peer uses. */
  readonly folder: string;
  /** The number of a worker process other than the first. Each has a file of its own. */
  readonly worker?: number | undefined;
  /** The gossip keys from the configuration, primary (encrypting) key first. */
  readonly configured: readonly Uint8Array[];
  readonly counters: Counters;
  readonly log: Log<'error'>;
}

/**
 * The gossip keys read from the keyring file. The kind is `kept` if the `gossip.keys` setting has not changed since
 * they were saved; they then override that setting. The kind is `outdated` if the setting has changed; they are then
 * discarded.
 */
export type PersistedKeys =
  | { readonly kind: 'none' }
  | { readonly kind: 'kept' | 'outdated'; readonly keys: readonly Uint8Array[] };

type Parsed =
  | { readonly ok: true; readonly origin: string; readonly keys: readonly Uint8Array[] }
  | { readonly ok: false; readonly fault: 'checksum' | 'format' };

const headerPattern = /^sailring-keys 1\norigin ([0-9a-f]{64})\nsha256 ([0-9a-f]{64})\n\n/;

/** An upper bound for the size of the keyring file: its header and the keys. */
const fileBytesMax = 1_024 + gossipLimits.keysMax * 64;

/**
 * Persists the gossip keys that operators installed at runtime. The saved keys apply only while `gossip.keys` is
 * unchanged, because an edit to the configuration takes precedence.
 */
export class KeyringFile {
  readonly #file: PersistedFile;
  #origin: string;

  constructor({ folder, worker, configured, counters, log }: KeyringFileOptions) {
    this.#origin = originOf(configured);
    this.#file = new PersistedFile({
      folder,
      name: worker === undefined ? 'gossip-keys' : `gossip-keys-${worker}`,
      // The first worker process holds the folder's lock for the whole peer.
      ...(worker !== undefined && { beforeWrite: () => Promise.resolve() }),
      bytesMax: fileBytesMax,
      counters,
      counter: 'keyring_files',
      log,
      texts: {
        setAside:
          'a gossip key file in dataDir is damaged and was renamed; unless a valid one remains, the peer uses gossip.keys',
        unwritten: 'the gossip keys were not written; trying again',
      },
    });
  }

  /**
   * Reads the saved keys. A damaged file is renamed and logged, and an outdated one is removed.
   *
   * @throws Error with a remedy if the folder cannot be used
   */
  async load(): Promise<PersistedKeys> {
    return (await this.#file.withinTimeout(this.#load())) ?? { kind: 'none' };
  }

  async #load(): Promise<PersistedKeys> {
    const bytes = await this.#file.read();
    if (bytes === undefined) return { kind: 'none' };
    const read = parseKeyring(bytes.toString('latin1'));
    if (!read.ok) {
      await this.#file.setAside(read.fault);
      return { kind: 'none' };
    }
    const { keys, origin } = read;
    if (origin === this.#origin) return { kind: 'kept', keys };
    await this.#file.remove();
    return { kind: 'outdated', keys };
  }

  /**
   * Saves the keys, primary key first.
   *
   * @returns true once these keys or newer ones are on disk; after a failure the write is retried in the background
   */
  save(keys: readonly Uint8Array[]): Promise<boolean> {
    return this.#file.save(serializeKeyring(this.#origin, keys));
  }

  /** Records a reloaded `gossip.keys`. The file is overwritten, because it may hold a key that has been removed. */
  saveConfigured(keys: readonly Uint8Array[]): Promise<boolean> {
    this.#origin = originOf(keys);
    return this.save(keys);
  }

  notices(): Notice[] {
    return this.#file.notices();
  }

  /** Waits for the write in progress and stops retrying. */
  async close(): Promise<void> {
    await this.#file.close();
  }
}

/** Returns a fingerprint of the configured keys that does not reveal them. */
function originOf(keys: readonly Uint8Array[]): string {
  const hash = createHash('sha256').update('sailring gossip.keys\n');
  for (const key of keys) hash.update(lineOf(key));
  return hash.digest('hex');
}

/**
 * Serialises the keyring as a three-line header, an empty line, and one base64 key per line:
 *
 *     sailring-keys 1
 *     origin <SHA-256 of the configured keys>
 *     sha256 <SHA-256 of origin and keys>
 */
function serializeKeyring(origin: string, keys: readonly Uint8Array[]): Uint8Array {
  const body = keys.map(lineOf).join('');
  const text = `sailring-keys 1\norigin ${origin}\nsha256 ${checksum(origin, body)}\n\n${body}`;
  return Buffer.from(text, 'latin1');
}

function parseKeyring(text: string): Parsed {
  const found = headerPattern.exec(text);
  if (found === null) return { ok: false, fault: 'format' };
  const [{ length }, origin = '', sum] = found;
  const body = text.slice(length);
  if (checksum(origin, body) !== sum) return { ok: false, fault: 'checksum' };
  const lines = body.split('\n').slice(0, -1);
  const keys = lines.map((line) => Buffer.from(line, 'base64'));
  const isUsable = keys.length > 0 && keys.length <= gossipLimits.keysMax && keys.every(isKey);
  return isUsable ? { ok: true, origin, keys } : { ok: false, fault: 'format' };
}

function isKey({ length }: Uint8Array): boolean {
  return gossipKeyBytes.includes(length);
}

function lineOf(key: Uint8Array): string {
  return `${Buffer.from(key).toString('base64')}\n`;
}

function checksum(origin: string, body: string): string {
  return createHash('sha256').update(`${origin}\n${body}`).digest('hex');
}
