import assert from 'node:assert/strict';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { after, describe, it } from 'node:test';
import {
  readBoundedFile,
  readBoundedFileSync,
  readBoundedStream,
} from '../../../src/host/config/bounded-file.ts';

const folder = mkdtempSync(join(tmpdir(), 'sailring-bounded-'));
after(() => {
  rmSync(folder, { recursive: true });
});
const content = Buffer.from(Array.from({ length: 200_000 }, (_, index) => index % 251));
const file = join(folder, 'content.bin');
writeFileSync(file, content);

for (const reader of [readBoundedFile, readBoundedFileSync]) {
  const read = async (path: string, bytesMax: number): Promise<Buffer> => reader(path, bytesMax);

  describe(reader.name, () => {
    it('reads a file that is exactly as large as the limit', async () => {
      assert.deepEqual(await read(file, content.length), content);
    });

    it('names the file, its size and the limit', async () => {
      await assert.rejects(read(file, 199_999), {
        message: `${file} is 200000 bytes, larger than the limit of 199999 bytes`,
      });
    });

    it('stops reading a device that never ends', async () => {
      await assert.rejects(read('/dev/zero', 100_000), {
        message: '/dev/zero is larger than the limit of 100000 bytes',
      });
    });

    it('passes on errors of the file system', async () => {
      await assert.rejects(read(join(folder, 'missing'), 10), { code: 'ENOENT' });
      await assert.rejects(read(folder, 10), { code: 'EISDIR' });
    });
  });
}

describe('readBoundedStream', () => {
  it('reads up to the limit and rejects one byte more', async () => {
    const stream = (): Readable => Readable.from([Buffer.from('ab'), Buffer.from('cd')]);
    assert.equal(String(await readBoundedStream(stream(), 'standard input', 4)), 'abcd');
    await assert.rejects(readBoundedStream(stream(), 'standard input', 3), {
      message: 'standard input is larger than the limit of 3 bytes',
    });
  });
});
