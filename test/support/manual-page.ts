import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';

/** A page of the manual whose files and commands a test takes as they stand. */
export class ManualPage {
  readonly #text: string;

  /** @param name file name below `docs` */
  constructor(name: string) {
    const path = fileURLToPath(new URL(`../../docs/${name}`, import.meta.url));
    this.#text = readFileSync(path, 'utf8');
  }

  /** Block of the file that the paragraph before it ends with. */
  file(name: string): string {
    const blocks = this.#text.split(`\`${name}\`:\n\n\`\`\``).slice(1);
    assert.equal(blocks.length, 1, `blocks of ${name}`);
    return blocks[0]!.slice(blocks[0]!.indexOf('\n') + 1, blocks[0]!.indexOf('```'));
  }

  /** Returns the blocks of shell commands by the heading of their section. */
  commandsByHeading(): Map<string, string[]> {
    const sections = this.#text.split(/^## /mu).slice(1);
    return new Map(
      sections.map((section) => [
        section.slice(0, section.indexOf('\n')),
        [...section.matchAll(/```sh\n([^`]*)```/g)].map(([, block]) => block!),
      ]),
    );
  }

  /** The block of shell commands that holds this word. */
  commands(word: string): string {
    const blocks = [...this.#text.matchAll(/```sh\n([^`]*)```/g)]
      .map(([, block]) => block!)
      .filter((block) => block.includes(word));
    assert.equal(blocks.length, 1, `blocks of commands with ${word}`);
    return blocks[0]!;
  }
}
