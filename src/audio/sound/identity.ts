import { stat } from 'node:fs/promises';
import { basename } from 'node:path';
import { crc32 } from 'node:zlib';
import type { Sound } from '../interface.ts';

/** The number of bytes from the middle of a sound in memory that identify it. */
const sampledBytes = 4_096;

/** Returns a text that tells sounds apart. A file's folder may differ between hosts and versions, and all streams are alike. */
export async function identityOf(sound: Sound): Promise<string> {
  if (typeof sound === 'string' || sound instanceof URL) {
    const found = await stat(sound).catch(() => undefined);
    return `${basename(String(sound))} ${found?.size}`;
  }
  if (!ArrayBuffer.isView(sound)) return 'stream';
  const bytes = new Uint8Array(sound.buffer, sound.byteOffset, sound.byteLength);
  return `${bytes.length} ${crc32(bytes.subarray(bytes.length >> 1).subarray(0, sampledBytes))}`;
}
