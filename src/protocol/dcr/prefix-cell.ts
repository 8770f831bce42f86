/** Reads the prefixes in one cell of a prefix table, which may hold a number, a wildcard, a range, or a list of these. */
import { numberLibrary } from '../../base/number-library.ts';
import { dcrLimits } from './limits.ts';
import { prefixDigitsMax } from './prefix-map.ts';
import { comparedDigits } from './prefix-table.ts';

/** The {@link comparedDigits} of a cell's prefixes, with a warning if it may mean others, or else the cell's error. */
type Cell = { readonly prefixes: readonly string[]; readonly warning?: string } | string;

const asText = 'format the column as text, and enter the prefix again';

export function readCell(cell: string): Cell {
  if (/^\+?[1-9]\d{0,14}$/u.test(cell)) return { prefixes: [comparedDigits(cell)] };
  const ofRate = /^0\.\d+$/u.test(cell) ? digitsOf(cell) : undefined;
  if (ofRate !== undefined)
    return {
      prefixes: [ofRate],
      warning: `${cell} looks like a rate, but is read as the prefix ${ofRate}; correct the cell, or remove its dot`,
    };
  // A spreadsheet writes commas before decimals and between thousands.
  if (/^\d{1,3}(?:,\d{3})+$|^\d+,(?:\d|0+|\d+E.*)$/iu.test(cell)) return prefixProblem(cell);
  const parts = cell.split(/[\r\n,;/]|(?<=[\dx*]) +(?=\+)/iu).filter((it) => it.trim() !== '');
  if (parts.length < 2 || cell.startsWith('#')) return readItem(cell.replace(/(?<=.)[,;]$/u, ''));
  const isBareList = !/[\r\n/+]/u.test(cell);
  if (parts.every((part) => standsAlone(part, parts[0]!, isBareList))) {
    const items = parts.map((part) => readItem(part.trim()));
    const read = items.filter((item) => typeof item !== 'string');
    const prefixes = read.flatMap((item) => item.prefixes);
    return (
      items.find((it) => typeof it === 'string') ?? { ...read.find((it) => it.warning), prefixes }
    );
  }
  const [digits, remedy] = [digitsOf(cell), 'write each number in full in its own row'];
  if (digits === undefined) return `${shown(cell)} may be one number or several; ${remedy}`;
  return { prefixes: [digits], warning: `${shown(cell)} is read as one number; ${remedy}` };
}

/** Whether a part of a list is a prefix itself, unlike the second part of `030/1234567` or `+442079460150, 151`. */
function standsAlone(part: string, first: string, isBareList: boolean): boolean {
  const [own, other] = [part.replaceAll(/\D/gu, ''), first.replaceAll(/\D/gu, '')];
  if (part.includes('+') || Math.min(own.length, other.length) >= 9) return true;
  if (own.length === other.length && own.startsWith(other.charAt(0))) return true;
  return isBareList && other.length < dcrLimits.numberDigitsMin;
}

function readItem(text: string): Cell {
  const [, from, to] =
    /^(.*\d) ?(?:to|\.{2,3}|…|~|\p{Pd}(?= ?\+)) ?([+(]*\d.*)$/iu.exec(text) ?? [];
  if (from !== undefined) return readRange(from, to!);
  // A pattern as short as `1XX` stands for extensions. As a prefix, it would take all calls to +1.
  const digits = digitsOf(
    /^\d{1,3}x{2,3}$/iu.test(text) ? '' : text.replace(/(?<![x* ])[x* ]+$/iu, ''),
  );
  return (
    readDashed(text, digits) ??
    (digits === undefined ? prefixProblem(text) : { prefixes: [digits] })
  );
}

/** Reads a text whose dash may mark a range. `digits` is its reading as one number, which takes precedence. */
function readDashed(text: string, digits: string | undefined): Cell | undefined {
  const groups = text.split(/\p{Pd}/u);
  const splitAt = (at: number) =>
    [groups.slice(0, at), groups.slice(at)].map((it) => it.join('-').trim());
  // The dash of a range is the middle one if both ends are written in full, and otherwise the last one.
  const halves = splitAt(groups.length / 2);
  const [left = '', right = ''] = halves[0]!.length === halves[1]!.length ? halves : splitAt(-1);
  const [first, last] = [digitsOf(left), digitsOf(right)];
  if (first === undefined || last === undefined) return undefined;
  if (digits === undefined || isTooLong(left, first, digits)) return readRange(left, right);
  const warning = `${shown(text)} is read as one number; if it is a range, write "to" for the dash, and otherwise remove the dash`;
  return resemblesRange(left, first, last) ? { prefixes: [digits], warning } : undefined;
}

/** The end of a range replaces at most the last group of digits with a higher value, which `202-555-7150` does not. */
function resemblesRange(left: string, first: string, last: string): boolean {
  if (/[- ]0+$/u.test(left) && /^\d?9+$/u.test(last)) return true;
  const replaced =
    last.length === first.length ? first : left.split(/\D/u).at(-1)!.slice(-last.length);
  if (replaced.length !== last.length || replaced >= last) return false;
  const isBlock = first.endsWith('0') && last.endsWith('9') && !left.includes('-');
  return (
    isBlock ||
    first.length >= 10 ||
    (last.length === first.length && last.startsWith(first.slice(0, 2)))
  );
}

/** Whether an international number is complete before its dash, and too long for its country with the digits after it. */
function isTooLong(text: string, first: string, all: string): boolean {
  const check = (digits: string) => numberLibrary().validatePhoneNumberLength(`+${digits}`);
  return (
    hasPlus(text) && all.length >= 12 && check(all) === 'TOO_LONG' && check(first) === undefined
  );
}

export function hasPlus(cell: string): boolean {
  return /^\D*(?:\+|00)/u.test(cell.normalize('NFKC'));
}

/** Returns the fewest prefixes that cover a range. Its end may give only the last digits, as in `0100` to `199`. */
export function readRange(from: string, to: string): Cell {
  const [first, end] = [digitsOf(from), digitsOf(to)];
  if (first === undefined || end === undefined) return prefixProblem(first ? to : from);
  const typed = typedNumber(to);
  const last =
    hasPlus(to) && (typed.startsWith('+') || end.length >= first.length)
      ? end
      : first.slice(0, -typed.length) + typed;
  // In `12345-0 to 99`, the extensions differ in length, and the end must not replace a digit of the main number.
  const hasLongerEnd = /[\p{Pd} ]\d$/u.test(from) && /^\d{2,4}$/u.test(typed);
  if (last.length !== first.length || last < first || hasLongerEnd)
    return `${shown(from)} to ${shown(to)} is not a range; write the lower number first, and both with the same number of digits`;
  const cover = (prefix: string): string[] => {
    const [low, high] = [prefix.padEnd(first.length, '0'), prefix.padEnd(first.length, '9')];
    if (high < first || low > last) return [];
    if (prefix !== '' && low >= first && high <= last) return [prefix];
    return Array.from('0123456789').flatMap((digit) => cover(prefix + digit));
  };
  return { prefixes: cover('') };
}

/** Returns the {@link comparedDigits} of a cell, or undefined if it is not a prefix. */
export function digitsOf(cell: string): string | undefined {
  const number = /^\+?\d+$/u.test(cell) ? cell : typedNumber(cell);
  const digits = comparedDigits(number);
  return /^\d+$/u.test(digits) && digits.length <= prefixDigitsMax ? digits : undefined;
}

/** Removes what keeps a cell text in a spreadsheet, as in `="+44"` and `'+44`, and the separators that people type. */
function typedNumber(cell: string): string {
  // `44.0` is a number with decimals, and its zeros are not digits of the prefix.
  if (/^\d+\.0+$/u.test(cell)) return '';
  return cell
    .normalize('NFKC')
    .replaceAll(/[\s\p{Cf}]/gu, '')
    .replaceAll(/^=?["'‘’]?|["'’]$/gu, '')
    .replace(/^((?:\+|00)\d+)\(0\)/u, '$1')
    .replaceAll(/[\p{Pd}−.()]/gu, '');
}

/** Explains why a cell is not a prefix. */
function prefixProblem(cell: string): string {
  if (cell === '') return 'the prefix is missing; enter one, or delete the row';
  if (/^[+-]?\d+(?:[.,]\d+)?E[+-]?\d+$/iu.test(cell))
    return `the spreadsheet has rounded this prefix to ${cell} (scientific notation), so digits may be lost; ${asText}`;
  if (/^#|^\d+(?:[.,]\d+)+$/u.test(cell))
    return `the spreadsheet has turned this prefix into ${cell}; ${asText}`;
  if (/^(?=.*[x*])[+\d\sx*()-]*[\dx*]$/iu.test(cell) && !/^x\d/iu.test(cell))
    return `${shown(cell)} is not a prefix; a wildcard must follow the last digit, as in +4420794601XX, and cannot select extensions`;
  return `${shown(cell)} is not a prefix; write up to ${prefixDigitsMax} digits with an optional "+", such as +4420, and give the columns the titles "prefix" and "pool" if they are not the first two`;
}

export function shown(cell: string): string {
  return JSON.stringify(cell.length > 40 ? `${cell.slice(0, 40)}…` : cell);
}
