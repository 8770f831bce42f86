import {
  createCipheriv,
  createDecipheriv,
  createHash,
  createSecretKey,
  type CipherGCM,
  type DecipherGCM,
  type KeyObject,
} from 'node:crypto';
import { gossipKeyBytes, gossipLimits } from './limits.ts';
import type { Decoded } from './message.ts';

/** Describes a gossip key to an operator without revealing it. */
export interface KeyDescription {
  /** The first 8 hexadecimal digits of the key's SHA-256 hash. */
  readonly id: string;
  readonly bits: 128 | 192 | 256;
  /** Whether this is the primary gossip key, with which this peer encrypts outgoing gossip. */
  readonly isPrimary: boolean;
}

/**
 * The result of a keyring operation. Only `done` changes the keyring. `unchanged` means that it was already in the
 * requested state, and the other values name the reason for a rejection.
 */
export type KeyOutcome = 'done' | 'unchanged' | 'bad-size' | 'full' | 'unknown' | 'primary';

/** memberlist's encryption version 1: AES-GCM without padding, used since protocol version 2. */
const version = 1;
const nonceBytes = 12;
const tagBytes = 16;

/** The number of bytes that encryption adds to a plaintext. */
export const sealBytes: number = 1 + nonceBytes + tagBytes;

const algorithms: ReadonlyMap<number, 'aes-128-gcm' | 'aes-192-gcm' | 'aes-256-gcm'> = new Map([
  [16, 'aes-128-gcm'],
  [24, 'aes-192-gcm'],
  [32, 'aes-256-gcm'],
] as const);

interface Key {
  readonly id: string;
  readonly secret: KeyObject;
}

/**
 * Holds the gossip encryption keys. The first key, the primary, encrypts, and any key decrypts. A cluster can therefore
 * rotate its key without an outage: install the new key everywhere, make it the primary everywhere, then remove the old
 * one.
 */
export class Keyring {
  #keys: readonly Key[] = [];
  readonly #installedIds = new Set<string>();

  /** The first key becomes the primary. Throws if there is no key, too many keys, or a key of an invalid size. */
  constructor(keys: readonly Uint8Array[]) {
    this.replace(keys);
  }

  /** Replaces all keys, with the same rules as the constructor. */
  replace(keys: readonly Uint8Array[]): void {
    if (keys.length === 0) throw new RangeError('a keyring needs a key');
    this.#keys = [];
    for (const key of keys) {
      const outcome = this.install(key);
      if (outcome === 'bad-size' || outcome === 'full') {
        throw new RangeError(`a gossip key cannot be installed: ${outcome}`);
      }
    }
  }

  list(): readonly KeyDescription[] {
    return this.#keys.map(({ id, secret }, at) => ({
      id,
      bits: (secret.symmetricKeySize! * 8) as KeyDescription['bits'],
      isPrimary: at === 0,
    }));
  }

  /**
   * Returns the secret bytes of the gossip keys, the primary key first. They may be sent to members that already hold a
   * gossip key, but must never be displayed.
   */
  secrets(): readonly Uint8Array[] {
    return this.#keys.map(({ secret }) => secret.export());
  }

  /** Whether the key with this id is installed, or has been. */
  hasHad(id: string): boolean {
    return this.#installedIds.has(id);
  }

  /** Adds a key for decryption. */
  install(key: Uint8Array): KeyOutcome {
    if (!gossipKeyBytes.includes(key.length)) return 'bad-size';
    if (this.#find(key) !== undefined) return 'unchanged';
    if (this.#keys.length >= gossipLimits.keysMax) return 'full';
    this.#keys = [...this.#keys, { id: keyId(key), secret: createSecretKey(key) }];
    this.#installedIds.add(keyId(key));
    return 'done';
  }

  /** Makes an installed key the primary. */
  use(key: Uint8Array): KeyOutcome {
    const found = this.#find(key);
    if (found === undefined) return 'unknown';
    if (found === this.#keys[0]) return 'unchanged';
    this.#keys = [found, ...this.#keys.filter((other) => other !== found)];
    return 'done';
  }

  /** Removes a key. The primary cannot be removed. */
  remove(key: Uint8Array): KeyOutcome {
    const found = this.#find(key);
    if (found === undefined) return 'unknown';
    if (found === this.#keys[0]) return 'primary';
    this.#keys = this.#keys.filter((other) => other !== found);
    return 'done';
  }

  /**
   * Encrypts with the primary key.
   *
   * @param nonce 12 random bytes, which must never repeat under one key
   * @param bound additional authenticated data, which is not transmitted but must be the same for decryption
   */
  seal(nonce: Uint8Array, text: Uint8Array, bound: Uint8Array): Uint8Array {
    const { secret } = this.#keys[0]!;
    // The cast is safe, because every key size maps to a GCM cipher.
    const cipher = createCipheriv(algorithmOf(secret), secret, nonce) as CipherGCM;
    cipher.setAAD(bound);
    const sealed = new Uint8Array(sealBytes + text.length);
    sealed[0] = version;
    sealed.set(nonce, 1);
    sealed.set(cipher.update(text), 1 + nonceBytes);
    cipher.final();
    sealed.set(cipher.getAuthTag(), sealed.length - tagBytes);
    return sealed;
  }

  /** Decrypts with the first key that authenticates the message. */
  open(sealed: Uint8Array, bound: Uint8Array): Decoded<Uint8Array> {
    if (sealed[0] !== version || sealed.length < sealBytes) {
      return { ok: false, errorCode: 'not-encrypted' };
    }
    for (const { secret } of this.#keys) {
      const text = openWith(secret, sealed, bound);
      if (text !== undefined) return { ok: true, value: text };
    }
    return { ok: false, errorCode: 'wrong-key' };
  }

  #find(key: Uint8Array): Key | undefined {
    if (!gossipKeyBytes.includes(key.length)) return undefined;
    const wanted = createSecretKey(key);
    return this.#keys.find(({ secret }) => secret.equals(wanted));
  }
}

function openWith(
  secret: KeyObject,
  sealed: Uint8Array,
  bound: Uint8Array,
): Uint8Array | undefined {
  const nonce = sealed.subarray(1, 1 + nonceBytes);
  const decipher = createDecipheriv(algorithmOf(secret), secret, nonce) as DecipherGCM;
  decipher.setAAD(bound);
  decipher.setAuthTag(sealed.subarray(sealed.length - tagBytes));
  const text = decipher.update(sealed.subarray(1 + nonceBytes, sealed.length - tagBytes));
  try {
    decipher.final();
  } catch {
    // Authentication failed: the sender used a different gossip key or cluster name, or the bytes were modified.
    return undefined;
  }
  return text;
}

function algorithmOf(secret: KeyObject): string {
  return algorithms.get(secret.symmetricKeySize!)!;
}

/** Returns the id under which operators see a key: the first 8 hexadecimal digits of its SHA-256 hash. */
export function keyId(key: Uint8Array): string {
  return createHash('sha256').update(key).digest('hex').slice(0, 8);
}
