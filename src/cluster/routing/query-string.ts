/**
 * Returns the first query parameter of a name, decoded as in HTML forms, or undefined if there is none.
 * @param target ASCII, in origin-form
 */
export function queryParameter(target: string, name: string): string | undefined {
  const from = target.indexOf('?') + 1;
  if (from === 0) return undefined;
  return isPlain(target, from) && isPlainName(name)
    ? plainValue(target, from, name)
    : decodedValue(target, from, name);
}

/** Returns all values of a query parameter, decoded like that of {@link queryParameter}. */
export function queryParameters(target: string, name: string): string[] {
  const first = queryParameter(target, name);
  if (first === undefined) return [];
  if (!target.includes('&')) return [first];
  const pairs = target.slice(target.indexOf('?') + 1).split('&');
  return pairs.flatMap((pair) => queryParameter(`?${pair}`, name) ?? []);
}

/** Matches encoded characters. A target from the network never has a fragment, so that case takes the slow path too. */
const special = /[%+#]/g;

/** Whether the query can be read without decoding. */
function isPlain(target: string, from: number): boolean {
  special.lastIndex = from;
  return !special.test(target);
}

/** The names come from the configuration, so the same one is usually checked again. */
let lastPlainName: string | undefined;

/** A name with special characters could match a separator or appear encoded, so it needs the full parser. */
function isPlainName(name: string): boolean {
  if (name !== lastPlainName && !/^[\w.~-]+$/.test(name)) return false;
  lastPlainName = name;
  return true;
}

function plainValue(target: string, from: number, name: string): string | undefined {
  let at = target.indexOf(name, from);
  while (at >= 0) {
    const end = at + name.length;
    const next = target.charCodeAt(end);
    const isWhole = at === from || target.charCodeAt(at - 1) === 0x26;
    if (isWhole && next === 0x3d) {
      const ampersand = target.indexOf('&', end);
      return target.slice(end + 1, ampersand < 0 ? target.length : ampersand);
    }
    // A parameter without `=` has an empty value.
    if (isWhole && (next === 0x26 || end === target.length)) return '';
    at = target.indexOf(name, at + 1);
  }
  return undefined;
}

function decodedValue(target: string, from: number, name: string): string | undefined {
  const fragment = target.indexOf('#', from);
  // The `?` is included because URLSearchParams strips one, and would otherwise strip a second `?` that starts the
  // query.
  const query = target.slice(from - 1, fragment < 0 ? undefined : fragment);
  return new URLSearchParams(query).get(name) ?? undefined;
}
