import { protectedHeaders } from '../../base/protected-headers.ts';
import { canonicalName } from './header-names.ts';

/** A wildcard such as `P*` is not meant to break logins, so these are removed only by their names. */
const loginHeader = /^(?:proxy-|www-)?auth(?:enticate|orization)$/u;

/** Whether a header has a name, compared as in `isHeaderNamed`. `*` stands for any text, but matches no protected header. */
export function matchesHeader(pattern: string, name: string): boolean {
  const text = normalised(name);
  const [first = '', ...parts] = normalised(pattern).split('*');
  const last = parts.pop();
  if (last === undefined) return text === first;
  if (!text.startsWith(first) || protectedHeaders.has(text) || loginHeader.test(text)) return false;
  let rest = text.slice(first.length);
  for (const part of parts) {
    if (!rest.includes(part)) return false;
    rest = rest.slice(rest.indexOf(part) + part.length);
  }
  return rest.endsWith(last);
}

function normalised(name: string): string {
  return canonicalName(name).replaceAll('_', '-');
}
