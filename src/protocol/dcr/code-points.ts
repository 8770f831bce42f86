/** A set of code points as sorted, disjoint ranges. */
export type CodePoints = readonly (readonly [first: number, last: number])[];

const last = 0x10_ffff;

export function union(sets: readonly CodePoints[]): CodePoints {
  const merged: [number, number][] = [];
  for (const [from, to] of sets.flat().toSorted((a, b) => a[0] - b[0])) {
    const before = merged.at(-1);
    if (before !== undefined && from <= before[1] + 1) before[1] = Math.max(before[1], to);
    else merged.push([from, to]);
  }
  return merged;
}

export function complement(set: CodePoints): CodePoints {
  const rest: (readonly [number, number])[] = [];
  let next = 0;
  for (const [from, to] of set) {
    if (from > next) rest.push([next, from - 1]);
    next = to + 1;
  }
  if (next <= last) rest.push([next, last]);
  return rest;
}

export function intersection(sets: readonly CodePoints[]): CodePoints {
  return complement(union(sets.map(complement)));
}

/** Formats a set as the content of an RE2 character class. */
export function classText(set: CodePoints): string {
  const hex = (code: number): string => `\\x{${code.toString(16)}}`;
  return set.map(([from, to]) => (from === to ? hex(from) : `${hex(from)}-${hex(to)}`)).join('');
}

const sets = new Map<string, CodePoints>();

/**
 * Returns the code points that a JavaScript character class matches. The result is cached.
 * @throws SyntaxError for an unknown class
 */
export function codePointsOf(javaScript: string): CodePoints {
  const known = sets.get(javaScript);
  if (known !== undefined) return known;
  const expression = new RegExp(`^${javaScript}$`, 'u');
  const found: [number, number][] = [];
  for (let code = 0; code <= last; code++) {
    if (!expression.test(String.fromCodePoint(code))) continue;
    const before = found.at(-1);
    if (before?.[1] === code - 1) before[1] = code;
    else found.push([code, code]);
  }
  sets.set(javaScript, found);
  return found;
}
