import { randomUUID } from 'node:crypto';
import { link, rename, rm, writeFile } from 'node:fs/promises';

/** Creates a private file, which is never seen half-written. It keeps a file that another process has created first. */
export async function createFile(file: string, text: string): Promise<void> {
  await viaDraft(file, text, link).catch((error: unknown) => {
    if ((error as NodeJS.ErrnoException).code !== 'EEXIST') throw error;
  });
}

/** Creates or replaces a private file, which is never seen half-written. */
export function replaceFile(file: string, text: string): Promise<void> {
  return viaDraft(file, text, rename);
}

async function viaDraft(file: string, text: string, publish: typeof rename): Promise<void> {
  const draft = `${file}.${randomUUID()}`;
  try {
    await writeFile(draft, text, { mode: 0o600, flush: true });
    await publish(draft, file);
  } finally {
    await rm(draft, { force: true });
  }
}
