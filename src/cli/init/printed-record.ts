import { createHash } from 'node:crypto';
import { join } from 'node:path';
import { type NewFile, readText } from './files.ts';
import { authorityFolder } from './set-up.ts';

/**
 * The digests of the instructions that applied to the site at the previous run, so that this run prints only new ones.
 * They cannot be computed again, because the operator may have edited a `peer.yaml` since.
 */
export class PrintedRecord {
  readonly #path: string;
  readonly #previous: ReadonlySet<string>;
  readonly #next = new Set<string>();

  constructor(output: string) {
    this.#path = join(output, authorityFolder, 'printed.txt');
    this.#previous = new Set(readText(this.#path)?.split('\n'));
  }

  /** Records an instruction that applies now, and returns whether it is new. */
  add(instruction: string): boolean {
    const digest = createHash('sha256').update(instruction).digest('hex');
    this.#next.add(digest);
    return !this.#previous.has(digest);
  }

  file(): NewFile {
    return { path: this.#path, content: `${[...this.#next].join('\n')}\n`, isSecret: true };
  }
}
