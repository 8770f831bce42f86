/** Runs module code, and catches and logs its errors. */
type Guard = (call: () => unknown) => void;

export type Release = 'ended' | 'moved';

/** What a module waits for in one dialog. Only a dialog whose module uses one of these events has this object. */
export class DialogEvents {
  readonly #guard: Guard;
  #abort: AbortController | undefined;
  readonly #bridgeListeners: (() => unknown)[] = [];
  readonly #ackListeners: ((isAcknowledged: boolean) => void)[] = [];

  constructor(guard: Guard) {
    this.#guard = guard;
  }

  get hasSignal(): boolean {
    return this.#abort !== undefined;
  }

  get signal(): AbortSignal {
    return (this.#abort ??= new AbortController()).signal;
  }

  onBridge(listener: () => unknown): void {
    this.#bridgeListeners.push(listener);
  }

  /** The listeners run after the present step, so that they find both legs of a bridge in their new state. */
  bridgeChanged(): void {
    for (const listener of this.#bridgeListeners)
      void Promise.resolve().then(() => {
        if (this.#bridgeListeners.includes(listener)) this.#guard(listener);
      });
  }

  nextAck(): Promise<boolean> {
    return new Promise((resolve) => this.#ackListeners.push(resolve));
  }

  ackSettled(isAcknowledged: boolean): void {
    for (const listener of this.#ackListeners.splice(0)) listener(isAcknowledged);
  }

  release(cause: Release): void {
    const abort = this.#abort;
    this.#bridgeListeners.length = 0;
    this.ackSettled(false);
    if (abort === undefined) return;
    this.#guard(() => {
      abort.abort(releasedError(cause));
    });
  }
}

export function releasedError(cause: Release): DOMException {
  const message = cause === 'ended' ? 'The dialog has ended' : 'The dialog has left this instance';
  return new DOMException(message, { name: 'AbortError', cause });
}
