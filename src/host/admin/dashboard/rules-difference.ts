import { diff } from 'node:util';
import { markup, type Html } from './html.ts';

/** The unchanged lines that are shown before and after a change. */
const contextLines = 2;
/** The search for common lines takes quadratic time, so a longer changed passage is shown as replaced entirely. */
const comparedLinesMax = 600;

type Line = readonly [sign: '-' | '+' | ' ', text: string];

/** Browsers send the line ends of a form as CRLF, whatever the text had. */
export function withLineFeeds(text: string): string {
  return text.replaceAll(/\r\n?/gu, '\n');
}

/** Renders the lines that change if `after` replaces `before`, as a unified diff does. */
export function difference(before: string, after: string): Html {
  const lines = comparedLines(linesOf(before), linesOf(after));
  const isChanged = ([sign]: Line): boolean => sign !== ' ';
  if (!lines.some(isChanged)) return markup`<p class="soft">The texts are the same.</p>`;
  const isShown = lines.map((_, at) =>
    lines.slice(Math.max(0, at - contextLines), at + contextLines + 1).some(isChanged),
  );
  const rows = lines.flatMap(([sign, text], at) => {
    if (!isShown[at]) return isShown[at - 1] === false ? [] : markup`<span>…</span>`;
    if (sign === ' ') return markup`<span>${text}</span>`;
    return sign === '-' ? markup`<del>${text}</del>` : markup`<ins>${text}</ins>`;
  });
  return markup`<pre class="difference" tabindex="0">${rows}</pre>`;
}

function linesOf(text: string): string[] {
  return text === '' ? [] : withLineFeeds(text).replace(/\n$/u, '').split('\n');
}

function comparedLines(before: string[], after: string[]): Line[] {
  const shorter = Math.min(before.length, after.length);
  let [head, tail] = [0, 0];
  while (head < shorter && before[head] === after[head]) head++;
  while (head + tail < shorter && before.at(-1 - tail) === after.at(-1 - tail)) tail++;
  const removed = before.slice(head, before.length - tail);
  const added = after.slice(head, after.length - tail);
  const signed = (sign: Line[0], texts: string[]): Line[] => texts.map((text) => [sign, text]);
  // `diff` throws for two empty lists.
  const changed =
    removed.length === 0 || removed.length + added.length > comparedLinesMax
      ? [...signed('-', removed), ...signed('+', added)]
      : diff(removed, added).map(([side, text]): Line => [signs[side], text]);
  return [
    ...signed(' ', before.slice(0, head)),
    ...changed,
    ...signed(' ', before.slice(before.length - tail)),
  ];
}

/** `diff` marks a line that only its first argument has with 1, and one that only its second has with -1. */
const signs = { 1: '-', 0: ' ', [-1]: '+' } as const;
