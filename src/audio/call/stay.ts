import type { Dialog } from '../../index.ts';
import { audioLimits } from '../limits.ts';
import { AudioEndedError, hasMoved, pause } from './abort.ts';

/** Keeps a call at this instance while a step does something that a move would repeat or interrupt. */
export class Stay implements Disposable {
  readonly #dialog: Dialog;
  #postponement: Disposable | undefined;
  #isOver = false;

  constructor(dialog: Dialog) {
    this.#dialog = dialog;
  }

  /** Returns false if the call is moving already. */
  tryToBegin(): boolean {
    if (this.#isOver) return true;
    this.#postponement ??= this.#dialog.postponeMove();
    return this.#postponement !== undefined;
  }

  /** Waits for the outcome of a move that is under way, and throws if the call has left. */
  async begin(): Promise<void> {
    while (!hasMoved(this.#dialog)) {
      if (this.tryToBegin()) return;
      await pause(audioLimits.movePollMs, new AbortController().signal);
    }
    throw new AudioEndedError();
  }

  suspend(): void {
    this.#postponement?.[Symbol.dispose]();
    this.#postponement = undefined;
  }

  [Symbol.dispose](): void {
    this.#isOver = true;
    this.suspend();
  }
}
