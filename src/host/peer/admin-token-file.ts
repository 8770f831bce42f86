import { randomBytes } from 'node:crypto';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { tokenFileName, type GeneratedToken } from '../admin/generated-token.ts';
import { storedSecret, withinTimeout } from '../io/state/secret-file.ts';

/** Keeps a generated admin token in the data folder. A temporary folder keeps the commands working if that fails. */
export class AdminTokenFile implements GeneratedToken {
  text: string = randomBytes(32).toString('base64url');
  file: string | undefined;
  readonly #dataFolder: string | undefined;
  #temporaryFolder: string | undefined;

  constructor(dataFolder?: string) {
    this.#dataFolder = dataFolder;
  }

  async open(): Promise<void> {
    if (this.#dataFolder !== undefined) await this.#keepIn(this.#dataFolder).catch(() => undefined);
    if (this.file !== undefined) return;
    await withinTimeout(mkdtemp(join(tmpdir(), 'sailring-admin-')))
      .then((folder) => this.#keepIn((this.#temporaryFolder = folder)))
      .catch(() => undefined);
  }

  async close(): Promise<void> {
    if (this.#temporaryFolder !== undefined)
      await rm(this.#temporaryFolder, { recursive: true, force: true });
  }

  async #keepIn(folder: string): Promise<void> {
    const file = join(folder, tokenFileName);
    this.text = await withinTimeout(storedSecret(file, this.text));
    this.file = file;
  }
}
