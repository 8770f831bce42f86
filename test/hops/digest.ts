/*
 * Prints a digest of the simulated hops of each case, so that `diff` shows where two checkouts behave differently.
 * Usage, in the checkout to examine: node test/hops/digest.ts [--quick | --modules] [--print] [TEXT…]
 * See "Proving that behaviour is unchanged" in internals/testing.md.
 */
import { parseArgs } from 'node:util';
import { crc32 } from 'node:zlib';
import { casesOf } from './cases.ts';
import { record } from './recorder.ts';
import { moduleSet, quickSet, wholeSet } from './sets.ts';

const { values, positionals: texts } = parseArgs({
  options: { quick: { type: 'boolean' }, modules: { type: 'boolean' }, print: { type: 'boolean' } },
  allowPositionals: true,
});
const write = (text: string): void => void process.stdout.write(text);
const print = values.print === true ? write : undefined;
const played = new Set<string>();
const longSet = values.modules === true ? moduleSet : wholeSet;

for (const { file, oneIn = 1, named = '', level } of values.quick === true ? quickSet : longSet) {
  for (const [at, { name, run }] of (await casesOf(file)).entries()) {
    const label = `${file}${level === undefined ? '' : ` at level ${level}`}: ${name}`;
    if (!name.includes(named)) continue;
    const isWanted = texts.length === 0 || texts.some((text) => label.includes(text));
    if (!isWanted || crc32(label) % oneIn !== 0 || played.has(`${at} ${label}`)) continue;
    played.add(`${at} ${label}`);
    write(`${await record(run, { level, print })} ${label}\n`);
  }
}
if (played.size === 0) throw new Error(`no case has ${texts.join(' or ')} in its name`);
