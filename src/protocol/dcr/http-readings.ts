import { percentDecoded } from '../../base/unicode.ts';
import type { UriRule } from './key-readings.ts';
import type { MatchPlace } from './pattern.ts';
import { withTarget } from './request-items.ts';
import type { KeyReading, RequestItem } from './rules.ts';
import type { HttpSubject } from './subject.ts';
import { uniformTarget } from './uniform-text.ts';
import type { Read } from './value.ts';

/*
 * An expression searches the target as one text, whereas a framework splits it into segments and parameters. This file
 * finds the segment or parameter that a rule has read, and adds a reading wherever a framework would find another name.
 */

export function readingsInTarget(
  first: KeyReading,
  { read, pattern }: UriRule<HttpSubject>,
  subject: HttpSubject,
): KeyReading[] {
  const text = uniformTarget(subject.target);
  const { written } = first.respellings[0]!;
  const ofPath: KeyReading = { ...first, items: () => ['path'] };
  if (isOnlySegment(written, text)) return [ofPath];
  const place = pattern?.placeIn(text);
  if (place === undefined)
    return [text.includes('?') ? { ...first, items: () => ['path', 'query'] } : ofPath];
  const queryAt = text.indexOf('?');
  const { reading, names } =
    queryAt < 0 || place.start <= queryAt
      ? { reading: ofPath, names: namesInPath(text, place) }
      : inQuery(first, text, place, (target) => read(withTarget(subject, target)), subject.target);
  const skipped = skippedNames(text, place).map((value) => ({ ...ofPath, value }));
  return [reading, ...names.map((value) => ({ ...reading, value })), ...skipped];
}

/** Returns the segment that `/rooms/([0-9]+)` passes over in `/rooms/lobby?from=/rooms/42`, and that a route would read. */
function skippedNames(text: string, { matchStart, start, end }: MatchPlace): string[] {
  const lead = text.slice(matchStart, start);
  const at = text.split('?', 1)[0]!.indexOf(lead);
  if (!/[^/]\/$/.test(lead) || at < 0 || at >= matchStart) return [];
  const [name = ''] = text.slice(at + lead.length).split(/[/?]/, 1);
  return name === '' || name === text.slice(start, end) ? [] : [`/${name}`];
}

/** Most targets have a rule's value and the segment before it once, as whole segments, and need no second search. */
function isOnlySegment(value: string, target: string): boolean {
  const at = target.indexOf(value);
  const next = target[at + value.length] ?? '/';
  const isInPath = target.lastIndexOf('?', at) < 0;
  const parentAt = target.lastIndexOf('/', at - 2);
  const isSegment = isInPath && target[at - 1] === '/' && '/?'.includes(next);
  return (
    isSegment &&
    target.lastIndexOf(value) === at &&
    target.indexOf(target.slice(parentAt, at)) === parentAt
  );
}

/** Returns the whole segment if the expression stops inside it, as `([0-9]+)` does in `/42x`, or takes it for a parameter. */
function namesInPath(text: string, place: MatchPlace): string[] {
  const isLikeParameter = /^&[^/]*=$/.test(text.slice(place.matchStart, place.start));
  const { before, after } = unread(text, place, '/', '/?');
  const name = before + text.slice(place.start, place.end) + after;
  return isLikeParameter || before + after !== '' ? [`/${name}`] : [];
}

/** Returns the reading of the parameter in which an expression has matched, and the other names that the query has for it. */
function inQuery(
  first: KeyReading,
  text: string,
  place: MatchPlace,
  valueAt: (target: string) => ReturnType<Read<HttpSubject>>,
  target: string,
): { readonly reading: KeyReading; readonly names: readonly string[] } {
  const pairAt = Math.max(text.lastIndexOf('&', place.start), text.indexOf('?')) + 1;
  const [matchedName = ''] = text
    .slice(Math.max(pairAt, place.matchStart), place.start)
    .split('=', 1);
  const item: RequestItem = `parameter ${percentDecoded(text.slice(pairAt).split(/[=&]/, 1)[0]!)}`;
  const { written } = first.respellings[0]!;
  // A framework reads `+` as a space, and an expression does not.
  const respellings = [{ item, written: written.replaceAll('+', ' '), read: written }];
  const reading = { ...first, items: () => [item], respellings };
  const { before, after } = unread(text, place, '?&=', '&');
  const values = new URLSearchParams(target.slice(target.indexOf('?'))).getAll(matchedName);
  const hasName = (value: string): boolean =>
    value.replaceAll('+', ' ').includes(respellings[0]!.written);
  const isElsewhere = values.length > 0 && !values.some(hasName);
  if (isElsewhere || before + after !== '') return { reading, names: [`?${written}`] };
  const next = valueAt(text.slice(0, pairAt) + text.slice(place.end).replace(/^[^&]*/, ''));
  return { reading, names: typeof next === 'string' ? [next] : [] };
}

/** Returns the text between the group and the nearest delimiters, on each side on which the whole match ends there too. */
function unread(
  text: string,
  { matchStart, start, end, matchEnd }: MatchPlace,
  opening: string,
  closing: string,
): { readonly before: string; readonly after: string } {
  let [from, to] = [start, end];
  if (start === matchStart && !opening.includes(text[start]!))
    while (from > 0 && !opening.includes(text[from - 1]!)) from--;
  if (end === matchEnd && !closing.includes(text[end - 1]!))
    while (to < text.length && !closing.includes(text[to]!)) to++;
  return { before: text.slice(from, start), after: text.slice(end, to) };
}
