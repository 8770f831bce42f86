import { open } from 'node:fs/promises';

/**
 * Reads a file of `dataDir`. Node does not list a `readFile` by path among its active resources, so a stopping peer could
 * not tell that a disk hangs, and would never exit.
 */
export async function readStateFile(path: string): Promise<Buffer> {
  await using file = await open(path);
  return await file.readFile();
}
