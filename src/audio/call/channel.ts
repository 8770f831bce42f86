import { setMaxListeners } from 'node:events';
import type { Command, Report } from '../engine/messages.ts';
import { AudioEndedError } from './abort.ts';

type ReportOf<Kind> = Report & { readonly kind: Kind };

/** The module's side of a call's ports in the engine. It lasts until the call ends, moves or is bridged. */
export class Channel {
  /** The RTP port. It is 0 until the engine has bound it. */
  port = 0;
  readonly #send: (command: Command) => void;
  readonly #closing = new AbortController();
  readonly #listeners = new Set<(report: Report) => void>();
  #serial = 0;

  constructor(send: (command: Command) => void) {
    this.#send = send;
    setMaxListeners(0, this.signal);
  }

  /** Aborts with an {@link AudioEndedError} when the channel is closed. */
  get signal(): AbortSignal {
    return this.#closing.signal;
  }

  /** Returns a number for a sound, a mark or a stream. */
  newNumber(): number {
    return ++this.#serial;
  }

  send(command: Command): void {
    if (!this.signal.aborted) this.#send(command);
  }

  /** Calls the listener with the reports of one kind, until the result is disposed of. */
  on<Kind extends Report['kind']>(
    kind: Kind,
    listener: (report: ReportOf<Kind>) => void,
  ): Disposable {
    const filtered = (report: Report): void => {
      if (report.kind === kind) listener(report as ReportOf<Kind>);
    };
    this.#listeners.add(filtered);
    return { [Symbol.dispose]: () => void this.#listeners.delete(filtered) };
  }

  /** Resolves with the next report of one kind that passes the test. */
  next<Kind extends Report['kind']>(
    kind: Kind,
    isWanted: (report: ReportOf<Kind>) => boolean = () => true,
  ): Promise<ReportOf<Kind>> {
    return new Promise((resolve) => {
      const listening = this.on(kind, (report) => {
        if (!isWanted(report)) return;
        listening[Symbol.dispose]();
        resolve(report);
      });
    });
  }

  receive(report: Report): void {
    for (const listener of [...this.#listeners]) listener(report);
  }

  close(): void {
    this.send({ kind: 'close' });
    this.#listeners.clear();
    this.#closing.abort(new AudioEndedError());
  }
}
