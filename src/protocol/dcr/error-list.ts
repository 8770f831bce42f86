import { dcrLimits } from './limits.ts';
import type { RuleError } from './rule-error.ts';

/** Collects the errors and warnings of one file and converts their offsets to lines and columns. */
export class ErrorList {
  readonly #file: string;
  readonly #lineStarts: number[] = [0];
  readonly #errors: RuleError[] = [];
  readonly #warnings: RuleError[] = [];
  #more = 0;

  /** @param text the content of the rule file, with line ends normalised to LF */
  constructor(file: string, text: string) {
    this.#file = file;
    for (let at = text.indexOf('\n'); at !== -1; at = text.indexOf('\n', at + 1)) {
      this.#lineStarts.push(at + 1);
    }
  }

  /**
   * Records an error at a character offset of the text.
   *
   * @param text the message, or a function for an expensive message, which is called only if the error will be shown
   */
  add(offset: number, element: string, text: string | (() => string)): void {
    if (this.#errors.length >= dcrLimits.errorsMax) {
      this.#more += 1;
      return;
    }
    const message = typeof text === 'string' ? text : text();
    this.#errors.push({ file: this.#file, ...this.position(offset), element, text: message });
  }

  /** Records a warning about valid input that is probably a mistake. */
  warn(offset: number, element: string, text: string): void {
    if (this.#warnings.length >= dcrLimits.errorsMax) return;
    this.#warnings.push({ file: this.#file, ...this.position(offset), element, text });
  }

  /** Returns the 1-based line and column of a character offset. */
  position(offset: number): { readonly line: number; readonly column: number } {
    const line = this.line(offset);
    return { line, column: offset - this.#lineStarts[line - 1]! + 1 };
  }

  /** 1-based line of a character offset. */
  line(offset: number): number {
    let low = 0;
    let high = this.#lineStarts.length - 1;
    while (low < high) {
      const middle = (low + high + 1) >> 1;
      if (this.#lineStarts[middle]! <= offset) low = middle;
      else high = middle - 1;
    }
    return low + 1;
  }

  get isEmpty(): boolean {
    return this.#errors.length === 0;
  }

  /** Returns the warnings in file order. */
  warnings(): readonly RuleError[] {
    return this.#warnings.toSorted(byPosition);
  }

  /** Returns the errors in file order. */
  errors(): readonly RuleError[] {
    const sorted = this.#errors.toSorted(byPosition);
    if (this.#more > 0) {
      const last = sorted[sorted.length - 1]!;
      sorted.push({ ...last, element: '', text: `${this.#more} further errors are not shown` });
    }
    return sorted;
  }
}

export function byPosition(a: RuleError, b: RuleError): number {
  return a.line - b.line || a.column - b.column;
}
