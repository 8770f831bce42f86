import {
  createCipheriv,
  createHmac,
  createSecretKey,
  timingSafeEqual,
  type KeyObject,
} from 'node:crypto';

/** The characters of base64url, which need no escaping anywhere in a SIP message. */
export const sealAlphabet = 'ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_';

/** The tag has 72 bits, because three of them must fit into an INVITE. */
const tagCharacters = 12;
const sealPattern = new RegExp(`^[\\w-]{${tagCharacters},}$`, 'u');

/** Node accepts a `KeyObject` much faster than a buffer, which it must examine at each use. */
interface SealKey {
  readonly tag: KeyObject;
  readonly cipher: KeyObject;
}

/**
 * Encrypts and authenticates a text in {@link sealAlphabet}, without making it longer than its tag does. As in SIV
 * (RFC 5297), a MAC of the text is both the tag and the nonce of AES-CTR, so all peers write equal retransmissions.
 */
export class Sealer {
  #keys: readonly SealKey[] = [];

  /** @param secrets those of `stamps.keys`; the first one seals, and all of them open */
  constructor(secrets: readonly Uint8Array[]) {
    this.setSecrets(secrets);
  }

  setSecrets(secrets: readonly Uint8Array[]): void {
    this.#keys = secrets.map((secret) => ({
      tag: createSecretKey(macOf(secret, 'seal tag')),
      cipher: createSecretKey(macOf(secret, 'seal cipher')),
    }));
  }

  seal(scope: string, text: string): string {
    const key = this.#keys[0]!;
    const tag = tagOf(key, scope, text);
    return tag + withKeyStream(key, tag, text);
  }

  /** Returns undefined unless this cluster has sealed the text for the same scope. */
  open(scope: string, sealed: string): string | undefined {
    if (!sealPattern.test(sealed)) return undefined;
    const tag = sealed.slice(0, tagCharacters);
    for (const key of this.#keys) {
      const text = withKeyStream(key, tag, sealed.slice(tagCharacters));
      if (timingSafeEqual(Buffer.from(tagOf(key, scope, text)), Buffer.from(tag))) return text;
    }
    return undefined;
  }
}

function macOf(key: Uint8Array | KeyObject, text: string): Buffer {
  return createHmac('sha256', key).update(text).digest();
}

function tagOf(key: SealKey, scope: string, text: string): string {
  return macOf(key.tag, `${scope}\n${text}`).toString('base64url').slice(0, tagCharacters);
}

/** Combines each character with six bits of the key stream, which both encrypts and decrypts. */
function withKeyStream(key: SealKey, tag: string, text: string): string {
  const nonce = Buffer.from(tag.padEnd(16, '\0'));
  const stream = createCipheriv('aes-256-ctr', key.cipher, nonce).update(Buffer.alloc(text.length));
  for (let at = 0; at < text.length; at++)
    stream[at] = sealAlphabet.charCodeAt((sealAlphabet.indexOf(text[at]!) ^ stream[at]!) & 63);
  return stream.toString('latin1');
}
