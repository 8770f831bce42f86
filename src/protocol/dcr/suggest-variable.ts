import { parseVariable, type Protocol, type Variable } from './variable.ts';

/** Prefixes that authors commonly write, each with the correct variable prefix. */
const prefixes: ReadonlyMap<string, string> = new Map([
  ['header', 'request'],
  ['headers', 'request'],
  ['param', 'parameter'],
  ['params', 'parameter'],
  ['parameter', 'parameter'],
  ['parameters', 'parameter'],
  ['query', 'parameter'],
  ['cookie', 'cookie'],
  ['cookies', 'cookie'],
]);

/** The most likely variable prefix for a bare name in the `return` attribute of each element. */
const prefixOfElement: ReadonlyMap<string, string> = new Map([
  ['request-uri', 'parameter'],
  ['cookie', 'cookie'],
]);

/**
 * Suggests a variable for a name without a prefix (`Room` for `request.Room`) or with a wrong one
 * (`request.header.Room`). Returns undefined if there is no suggestion.
 *
 * @param element the element whose `return` attribute contains the text
 */
export function meantVariable(
  text: string,
  element: string,
  protocol: Protocol,
): string | undefined {
  // A Kamailio pseudo-variable such as `$tU` is a valid header name, but is never meant as one.
  if (text.startsWith('$')) return undefined;
  const words = text.replace(/^request\./, '').split('.');
  // A client could write a header of that name, and so choose the pool.
  if (words[0]!.toLowerCase() === 'listener') return 'listener.name';
  const prefix = prefixes.get(words[0]!.toLowerCase());
  const isBare = !/^(?:request|parameter|cookie|match)(?:\.|$)/.test(text);
  if (prefix === undefined && !isBare) return undefined;
  const name = prefix === undefined ? text : words.slice(1).join('.');
  const meant = `${prefix ?? prefixOfElement.get(element) ?? 'request'}.${name}`;
  return meant !== text && parseVariable(meant, protocol).ok ? meant : undefined;
}

/**
 * Suggests a correction for a variable that reads an unlikely header: `request.header.Room` reads a header named
 * `header.Room`. This is only a warning, because the name is valid.
 */
export function likelyTypoOf(
  { source, text }: Variable,
  element: string,
  protocol: Protocol,
): string | undefined {
  if (protocol === 'http' && text === 'request.path') return 'request.uri.path';
  if (source.kind !== 'header' || !source.name.includes('.')) return undefined;
  return meantVariable(text, element, protocol);
}
