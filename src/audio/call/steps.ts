import type { ApplicationContext, Dialog } from '../../index.ts';
import { valueNames } from './stored-call.ts';

interface Entry {
  readonly name: string;
  isDone?: true;
  /** The result, or the progress of a step that is not done. */
  value?: unknown;
}

/** What the work of a step can see and store. */
export interface Progress {
  /** Whether an earlier run of the dialogue has begun this step. */
  readonly isResumed: boolean;
  readonly value: unknown;
  save(value: unknown): void;
}

/**
 * The steps of one run of a dialogue. The dialog stores the path that has led to the present step, and a later run follows
 * that path without repeating its work. A loop cuts the path back, so a result of an earlier round is never used again.
 */
export class Steps {
  readonly #context: ApplicationContext;
  readonly #dialog: Dialog;
  readonly #path: Entry[];
  /** The entries of earlier runs that this run has not reached yet. */
  readonly #ahead: Set<Entry>;

  constructor(context: ApplicationContext, dialog: Dialog) {
    this.#context = context;
    this.#dialog = dialog;
    this.#path = dialog.get<Entry[]>(valueNames.steps) ?? [];
    this.#ahead = new Set(this.#path);
  }

  /** @throws {TypeError} if the result cannot be stored as JSON */
  async run<Result>(
    name: string,
    work: (progress: Progress) => Result | Promise<Result>,
  ): Promise<Result> {
    const known = this.#path.find((it) => it.name === name);
    const isResumed = known !== undefined && this.#ahead.delete(known);
    const entry = isResumed ? known : this.#begin(name, known);
    if (entry.isDone !== true) {
      const save = (value: unknown): void => this.#update(entry, { value });
      const result = await work({ isResumed, value: entry.value, save });
      // The first run gets the result as a later one would.
      const { value } = JSON.parse(JSON.stringify({ value: result })) as Pick<Entry, 'value'>;
      this.#update(entry, { value, isDone: true });
    }
    return structuredClone(entry.value) as Result;
  }

  #begin(name: string, repeated: Entry | undefined): Entry {
    if (repeated !== undefined) {
      this.#path.length = this.#path.indexOf(repeated);
      this.#ahead.clear();
    }
    const entry = { name };
    this.#path.push(entry);
    this.#update(entry, {});
    return entry;
  }

  /** A step that finds no room is left out, so that the call goes on. It then runs again after a move. */
  #update(entry: Entry, change: Partial<Entry>): void {
    Object.assign(entry, change);
    const at = this.#path.indexOf(entry);
    if (at < 0) return;
    try {
      this.#dialog.set(valueNames.steps, this.#path);
    } catch (cause) {
      this.#path.splice(at, 1);
      const message = `Cannot store the step "${entry.name}"; keep large results in the session`;
      this.#context.report(new RangeError(message, { cause }), this.#dialog);
    }
  }
}
