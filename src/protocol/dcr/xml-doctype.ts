import type { ErrorList } from './error-list.ts';
import { rootName } from './grammar.ts';

/** Matches the white space, comments and processing instructions that may precede the DOCTYPE. */
const before = /[ \t\n]+|<!--[^]*?-->|<\?[^]*?\?>/y;

const shape =
  /<!DOCTYPE[ \t\n]+([^\s<>[\]"']+)(?:[ \t\n]+(?:PUBLIC[ \t\n]+(?:"[^"]*"|'[^']*')|SYSTEM)[ \t\n]+(?:"[^"]*"|'[^']*'))?[ \t\n]*(?:\[[ \t\n]*\][ \t\n]*)?>/y;

/**
 * Replaces the DOCTYPE with spaces, so that the XML library never sees one. Any identifier is allowed, even a local
 * file, because it is never fetched. An internal subset must be empty, because entities could expand without bound.
 *
 * @returns undefined if the DOCTYPE is rejected
 */
export function blankDoctype(text: string, report: ErrorList): string | undefined {
  let start = 0;
  for (before.lastIndex = 0; before.test(text);) start = before.lastIndex;
  if (!text.startsWith('<!', start) || text.startsWith('<!--', start)) return text;
  shape.lastIndex = start;
  const found = shape.exec(text);
  const problem = problemOf(text.startsWith('<!DOCTYPE', start), found);
  if (problem !== undefined) {
    report.add(start, '', problem);
    return undefined;
  }
  const [doctype] = found!;
  return text.slice(0, start) + ' '.repeat(doctype.length) + text.slice(start + doctype.length);
}

function problemOf(isDoctype: boolean, found: RegExpExecArray | null): string | undefined {
  if (!isDoctype) return 'declarations are not allowed in a rule file';
  if (found === null) {
    const expected = `expected <!DOCTYPE ${rootName} SYSTEM "…"> or none`;
    return `DOCTYPE is malformed or has an internal subset (entities are not allowed); ${expected}`;
  }
  if (found[1] === rootName) return undefined;
  return `DOCTYPE names the root <${found[1]!}>; expected <!DOCTYPE ${rootName} …> or none`;
}
