import { stat } from 'node:fs/promises';
import { basename } from 'node:path';
import { crc32 } from 'node:zlib';
import type { Sound } from '../interface.ts';

/** The number of bytes from the middle of a sound in memory that identify it. */
const sampledBytes = 4_096;

/** Identifies a sequence of sounds. How often a sound is repeated may depend on timing, so it counts once. */
export class SoundsDigest {
  #run: Promise<{ readonly digest: number; readonly identity: string }> | undefined;

  add(sound: Sound): void {
    this.#run = Promise.all([identityOf(sound), this.#run]).then(([identity, run]) =>
      run?.identity === identity ? run : { digest: crc32(identity, run?.digest), identity },
    );
  }

  async digest(): Promise<number> {
    return (await this.#run)?.digest ?? 0;
  }

  reset(): void {
    this.#run = undefined;
  }
}

/** Returns a text that tells sounds apart. A file's folder may differ between hosts and versions, and all streams are alike. */
async function identityOf(sound: Sound): Promise<string> {
  if (typeof sound === 'string' || sound instanceof URL) {
    const found = await stat(sound).catch(() => undefined);
    return `${basename(String(sound))} ${found?.size}`;
  }
  if (!ArrayBuffer.isView(sound)) return 'stream';
  const bytes = new Uint8Array(sound.buffer, sound.byteOffset, sound.byteLength);
  return `${bytes.length} ${crc32(bytes.subarray(bytes.length >> 1).subarray(0, sampledBytes))}`;
}
