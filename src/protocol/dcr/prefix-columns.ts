/** Judges what each column of a prefix table holds, from its title and its first cells. */
import type { TextRecord } from '../../base/delimited.ts';
import { digitsOf, shown } from './prefix-cell.ts';

const dialCodeTitle =
  /pr[eéä]fi(?:x|jo|ss|ks)|(?:dial(?:l?ing)?|calling|area|dest(?:ination)?) ?code|npa.?nxx|vorwahl|netzkennzahl|\bonkz\b|indicati[fv]|netnummer|riktnummer/iu;
const numberTitle = /prefix|number|nummer|phone|\b(?:tel|codes?|dids?|ddis?|msisdn)\b|e\.?164/iu;
const otherTitle =
  /customer|client|account|order|contract|invoice|ticket|serial|kunde|\b(?:ext|extension|id)\b/iu;
/** These titles name a number or a code, but often not the whole called number. */
const vagueTitle =
  /country|landes|zip|post|\b(?:row|line|tech|strip|rate|number of)\b|contact|caller|source/iu;
const quantityTitle =
  /(?:\brate|price|cost|\bfee|preis|increment|interval|priority|weight|channels|length|active|aktiv|enabled|status)(?: ?[(/].*)?$/iu;
const smallNumber = /^\d{1,2}(?:[.,]\d+)?$/u;
const date =
  /^(?:20\d\d([-./])[01]\d\1[0-3]\d|[0-3]?\d([-./])[0-3]?\d\2(?:20\d\d))(?:$|[ T]\d\d?:)/u;

export const plus = /^\W*\+/u;
export const fullNumber = /^\W*\+|(?:\d\D*){9}/u;

/** Columns are counted from 0. */
export class Columns {
  readonly #titles: readonly string[];
  readonly #rows: readonly TextRecord[];
  /** The columns that may hold telephone numbers. */
  readonly numeric: readonly number[];
  /** The numeric columns whose title says that they hold telephone numbers. */
  readonly named: readonly number[];

  constructor(titles: readonly string[], rows: readonly TextRecord[]) {
    this.#titles = titles;
    this.#rows = rows;
    const all = [...(titles.length > 0 ? titles : (rows[0]?.cells ?? [])).keys()];
    this.numeric = all.filter((at) => this.holds(at, /^[^a-z]*\d/iu) && !this.isOther(at));
    this.named = this.numeric.filter((at) => this.hasNumberTitle(at) || this.hasDialCodeTitle(at));
  }

  get titleCount(): number {
    return this.#titles.filter(Boolean).length;
  }

  title(at: number): string {
    return (this.#titles[at] ?? '').replaceAll('_', ' ');
  }

  /** Names a column in a message. */
  name(at: number): string {
    const title = this.#titles[at];
    return title ? `the column ${shown(title)}` : `column ${at + 1}`;
  }

  holds(at: number, text: RegExp): boolean {
    return this.#cells(at).some((cell) => text.test(cell));
  }

  hasNumberTitle(at: number): boolean {
    return numberTitle.test(this.title(at));
  }

  hasDialCodeTitle(at: number): boolean {
    return dialCodeTitle.test(this.title(at));
  }

  hasVagueTitle(at: number): boolean {
    return vagueTitle.test(this.title(at));
  }

  /** Whether a column seems to hold customer numbers, extensions or other identifiers. */
  isOther(at: number): boolean {
    const title = this.title(at);
    return (
      otherTitle.test(title) &&
      !/prefix|phone|\bdid/iu.test(title) &&
      !this.holds(at, /^\W*\+|\d{10}/u)
    );
  }

  /** Says what a column holds if that cannot be prefixes. `44.20` alone is no evidence, because people type prefixes so. */
  misfit(at: number): string | undefined {
    const cells = this.#cells(at);
    if (cells.length === 0) return undefined;
    if (cells.every((cell) => date.test(cell))) return `dates such as ${shown(cells[0]!)}`;
    const isTitledSo =
      quantityTitle.test(this.title(at)) && !/^(?:prefix(?! length)|code)/iu.test(this.title(at));
    const isQuantity = isTitledSo || this.holds(at, /^0[.,]\d/u);
    if (!isQuantity || !cells.every((cell) => smallNumber.test(cell))) return undefined;
    return `rates, counts or flags such as ${shown(cells[0]!)}`;
  }

  /** Whether one column repeats the digits of another in every row, as `4930` repeats those of `030`. */
  repeats(at: number, other: number): boolean {
    const digits = (cell = ''): string => digitsOf(cell)?.replace(/^0/u, '') ?? '';
    return this.#rows.every(({ cells }) =>
      cells[at]?.replaceAll(/\D/gu, '').includes(digits(cells[other])),
    );
  }

  #cells(at: number): string[] {
    return this.#rows.map(({ cells }) => cells[at] ?? '').filter(Boolean);
  }
}
