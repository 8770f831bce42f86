import {
  expandTemplate,
  type HeaderValue,
  type HeaderVariable,
} from '../../base/header-template.ts';
import { type HeaderBlock, fieldLines } from './header-block.ts';

/** Header values by name. They are sent as UTF-8. */
export type HeaderTexts = Readonly<Record<string, string>>;

export interface HeaderChangeList {
  /** The headers that replace all existing headers of the same name. */
  readonly set?: Readonly<Record<string, HeaderValue>>;
  /** The headers that are appended to the existing ones. */
  readonly add?: Readonly<Record<string, HeaderValue>>;
  readonly remove?: readonly string[];
}

/** Precompiled header changes for use on many messages. They are applied in the order remove, set, add. */
export class HeaderChanges {
  readonly #gone: ReadonlySet<string>;
  /** The lines of the literal headers. */
  readonly #lines: string;
  /** The lines of the headers with variables, as one template. */
  readonly #template: string;

  private constructor(gone: ReadonlySet<string>, lines: string, template = '') {
    this.#gone = gone;
    this.#lines = lines;
    this.#template = template;
  }

  /**
   * Throws a TypeError for an invalid header or a framing header.
   * @param lists the changes in the order in which they apply
   */
  static of(...lists: readonly HeaderChangeList[]): HeaderChanges {
    let [lines, template] = ['', ''];
    for (const [at, { set = {}, add = {} }] of lists.entries()) {
      const replaced = goneIn(lists.slice(at + 1));
      for (const [name, value] of [...Object.entries(set), ...Object.entries(add)]) {
        if (replaced.has(plainName(name))) continue;
        if (typeof value === 'string') lines += linesOf({ [name]: value });
        else template += linesOf({ [name.split('$').join('$$')]: value.template });
      }
    }
    return new HeaderChanges(goneIn(lists), lines, template);
  }

  get hasVariables(): boolean {
    return this.#template !== '';
  }

  /** Returns the changes for one request. The values must consist of visible ASCII characters. */
  expanded(valueOf: (name: HeaderVariable) => string): HeaderChanges {
    return new HeaderChanges(this.#gone, this.#lines + expandTemplate(this.#template, valueOf));
  }

  applyTo(headers: HeaderBlock): HeaderBlock {
    const kept =
      this.#gone.size === 0
        ? headers
        : headers.filtered((lower) => !this.#gone.has(plainName(lower)));
    return kept.followedBy(this.#lines);
  }
}

function goneIn(lists: readonly HeaderChangeList[]): Set<string> {
  return new Set(
    lists.flatMap(({ set = {}, remove = [] }) => [...remove, ...Object.keys(set)]).map(plainName),
  );
}

/** Serializes headers as CRLF-terminated lines. Throws a TypeError for an invalid header or a framing header. */
export function linesOf(texts: HeaderTexts): string {
  return fieldLines(
    Object.entries(texts).map(([name, text]) => [name, Buffer.from(text).toString('latin1')]),
  );
}

/** CGI and similar gateways treat a hyphen and an underscore as equal, so removing a header removes both spellings. */
export function plainName(name: string): string {
  return name.toLowerCase().replaceAll('_', '-');
}
