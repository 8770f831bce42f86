import { open, rm } from 'node:fs/promises';
import type { Page } from '../../sessions/catalog/listings.ts';
import { jsonText } from './json-text.ts';

/* An export file has JSON lines: a header with the format, one line for each session, and an end mark with their number. */

export const header = { sailring: 'sessions', format: 1 } as const;

/** Writes a new file that only its owner can read, and removes it after a failure. Returns the number of sessions. */
export async function writeExport(
  path: string,
  pages: AsyncIterable<Page>,
  progress: (count: number) => void,
): Promise<number> {
  const file = await open(path, 'wx', 0o600).catch((error: unknown) => {
    if ((error as NodeJS.ErrnoException).code === 'EEXIST')
      throw new Error(`${path} exists already; name a new file`);
    throw new Error(`cannot create the export file: ${(error as Error).message}`);
  });
  const write = (lines: readonly object[]): Promise<void> =>
    file.appendFile(lines.map((line) => `${jsonText(line)}\n`).join(''));
  let count = 0;
  try {
    await write([header]);
    for await (const page of pages) {
      await write(page);
      progress((count += page.length));
    }
    await write([{ end: true, sessions: count }]);
    await file.sync();
    return count;
  } catch (error) {
    await rm(path, { force: true });
    throw error;
  } finally {
    await file.close();
  }
}
