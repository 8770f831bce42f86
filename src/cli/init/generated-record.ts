import { createHash } from 'node:crypto';
import { join, relative } from 'node:path';
import { z } from 'zod';
import { type NewFile, readText } from './files.ts';
import { authorityFolder } from './set-up.ts';

const digests = z.record(z.string(), z.string());

function digestOf(content: string): string {
  return createHash('sha256').update(content).digest('hex');
}

/** Releases word their comments differently, so a comment counts as an edit only if it is an additional one. */
function isUnedited(content: string, generated: string): boolean {
  const comments = /^[ \t]*#.*\n/gmu;
  const countIn = (text: string): number => text.match(comments)?.length ?? 0;
  return (
    content.replaceAll(comments, '') === generated.replaceAll(comments, '') &&
    countIn(content) <= countIn(generated)
  );
}

/**
 * The digests of the files that the previous run generated, which tell an edited file from an outdated one. That run's
 * files cannot be generated again, because the operator may have edited a `peer.yaml` or upgraded Sailring since.
 */
export class GeneratedRecord {
  readonly #output: string;
  readonly #path: string;
  readonly #previous: ReadonlyMap<string, string>;
  readonly #next = new Map<string, string>();

  constructor(output: string) {
    this.#output = output;
    this.#path = join(output, authorityFolder, 'generated.json');
    try {
      this.#previous = new Map(
        Object.entries(digests.parse(JSON.parse(readText(this.#path) ?? '{}'))),
      );
    } catch (error) {
      throw new Error(`cannot read ${this.#path}; delete it, and run the command again`, {
        cause: error,
      });
    }
  }

  /**
   * Returns whether the previous run generated this content.
   *
   * @param assumed the content to assume for a site of a release that kept no record
   */
  has(path: string, content: string, assumed: string | undefined): boolean {
    const digest = this.#previous.get(relative(this.#output, path));
    if (digest !== undefined) return digest === digestOf(content);
    return assumed !== undefined && isUnedited(content, assumed);
  }

  add(path: string, content: string): void {
    this.#next.set(relative(this.#output, path), digestOf(content));
  }

  /** Keeps the digest of a file that this run leaves as it is. */
  keep(path: string): void {
    const name = relative(this.#output, path);
    const digest = this.#previous.get(name);
    if (digest !== undefined) this.#next.set(name, digest);
  }

  file(): NewFile {
    const content = `${JSON.stringify(Object.fromEntries(this.#next), undefined, 2)}\n`;
    return { path: this.#path, content, isSecret: true };
  }
}
