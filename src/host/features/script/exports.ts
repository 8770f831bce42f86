import { suggest } from '../../../base/suggest.ts';

const handlers: readonly string[] = ['sip', 'http'];
const known: readonly string[] = [...handlers, 'close'];

/** Maps the name of each export to its `typeof`. */
export type ExportTypes = Readonly<Record<string, string>>;

/** A test may pass an instance of a class, which inherits its methods. */
export function exportTypesOf(script: object): ExportTypes {
  const names = [...Object.keys(script), ...known.filter((name) => name in script)];
  return Object.fromEntries(names.map((name) => [name, typeof Reflect.get(script, name)]));
}

/**
 * Returns why a module is no routing script, as the predicate of a sentence with its remedy. Every other export is an
 * error, because a function with a wrong name would let all requests of its protocol pass unchecked.
 */
export function exportFault(types: ExportTypes): string | undefined {
  const names = Object.keys(types);
  const other = names.find((name) => !known.includes(name));
  if (other !== undefined)
    return `exports ${other}, but may export only ${known.join(', ')}; ${remedyFor(other)}`;
  const wrong = names.find((name) => types[name] !== 'function');
  if (wrong !== undefined)
    return `exports a ${wrong} that is not a function; write "export function ${wrong}"`;
  if (handlers.some((name) => names.includes(name))) return undefined;
  return 'exports neither sip nor http; write "export function sip" or "export function http"';
}

function remedyFor(name: string): string {
  if (name === 'default') return 'export each function by its name, as in "export function sip"';
  const near = suggest(name, known);
  return near === undefined
    ? 'rename it, remove the word "export", or move it to a file that the script imports'
    : `did you mean ${near}?`;
}
