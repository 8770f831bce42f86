import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import type { TestContext } from 'node:test';

/** The text of each file, by its relative path. */
export type FileTree = Readonly<Record<string, string>>;

export function writeTree(folder: string, files: FileTree): void {
  for (const [name, text] of Object.entries(files)) {
    mkdirSync(dirname(join(folder, name)), { recursive: true });
    writeFileSync(join(folder, name), text);
  }
}

/** Returns a new folder with these files, which is removed after the test. */
export function temporaryTree(t: TestContext, files: FileTree): string {
  const folder = mkdtempSync(join(tmpdir(), 'sailring-tree-'));
  t.after(() => {
    rmSync(folder, { recursive: true });
  });
  writeTree(folder, files);
  return folder;
}
