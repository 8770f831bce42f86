import { readFileSync } from 'node:fs';
import { configJsonSchema, configReference } from '../../../src/host/config/index.ts';
import { limitTable } from './limit-tables.ts';

export const docsFile = (name: string): URL => new URL(`../../../docs/${name}`, import.meta.url);

/** Matches a generated table. Its opening marker names the keys or the subject that it covers. */
const table = /(<!-- (keys|limits): (.*?) -->).*?(<!-- end of generated table -->)/gsu;

/** Returns the up-to-date text of each generated file, by its path below docs/. */
export function generatedDocs(): Record<string, string> {
  return {
    'config.schema.json': `${JSON.stringify(configJsonSchema(), undefined, 2)}\n`,
    'reference/configuration.md': withTables('reference/configuration.md'),
    'reference/limits.md': withTables('reference/limits.md'),
  };
}

function withTables(page: string): string {
  return readFileSync(docsFile(page), 'utf8').replaceAll(
    table,
    (...[, start, kind, names, end]: string[]) => {
      const content = kind === 'keys' ? configReference(names!.split(' ')) : limitTable(names!);
      return `${start!}\n\n${content}\n\n${end!}`;
    },
  );
}
