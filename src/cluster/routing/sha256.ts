import { hash } from 'node:crypto';

const alphabet = 'ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_';
/** Maps each base64url character to the character for the same 6-bit value with its four lower bits cleared. */
const upperBits: string[] = [];
for (let index = 0; index < alphabet.length; index++) {
  upperBits[alphabet.charCodeAt(index)] = alphabet[index & 0b110000]!;
}

/**
 * Returns the first 16 bytes of a SHA-256 hash as 22 characters of base64url. They are cut from the text of the whole
 * hash, because hashing into a string costs a third of hashing into a buffer.
 *
 * @param prefix text to put before the hash
 */
export function sha256Of16(data: string | Uint8Array, prefix = ''): string {
  const whole = hash('sha256', data, 'base64url');
  // 21 characters hold 126 bits. The 22nd holds the last two bits, and four bits of the next byte that must be cleared.
  // `join` yields a flat string that does not keep the whole hash alive.
  return [prefix, whole.slice(0, 21), upperBits[whole.charCodeAt(21)]].join('');
}

/** Returns the 32 bytes of a SHA-256 hash as a latin1 string. */
export function sha256Latin1(data: Uint8Array): string {
  return hash('sha256', data, 'binary');
}
