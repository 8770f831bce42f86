import type { Clock } from '../../base/clock.ts';
import type { Counters } from '../../base/counters.ts';
import { Timer } from '../../base/timer.ts';
import { mediaLimits } from './limits.ts';
import { cookieOf, decodeDatagram, encodeDatagram, type Dictionary } from './ng-codec.ts';

/** The reason why a command has no reply. `refused` stands for a closed port or an unusable address. */
export type NgFailure = 'timeout' | 'refused' | 'too-many';

export type NgResult = Dictionary | NgFailure;

export interface NgClientParts {
  readonly clock: Clock;
  readonly counters: Counters;
  readonly send: (datagram: Buffer) => void;
  /** Runs a step, and catches its exceptions. */
  readonly guard: (step: () => void) => void;
}

interface Pending {
  readonly datagram: Buffer;
  readonly timeoutMs: number;
  readonly waiters: ((result: NgResult) => void)[];
  waitedMs: number;
  resendAtMs: number;
}

/**
 * Sends commands to one engine over UDP, and repeats them until it replies. Timeouts count the ticks of a timer instead
 * of the elapsed time, so a pause of this process does not make the engine look silent.
 */
export class NgClient {
  readonly #parts: NgClientParts;
  readonly #pending = new Map<string, Pending>();
  readonly #timer: Timer;

  constructor(parts: NgClientParts) {
    this.#parts = parts;
    this.#timer = new Timer(parts.clock, () => this.#tick());
  }

  /** The number of commands that wait for a reply. */
  get size(): number {
    return this.#pending.size;
  }

  /** @param cookie identifies the command. For at least 30 s, the engine repeats its reply to a known cookie. */
  send(
    cookie: string,
    command: Dictionary,
    timeoutMs: number,
    done: (result: NgResult) => void,
  ): void {
    const { clock, counters, send } = this.#parts;
    const known = this.#pending.get(cookie);
    if (known !== undefined) return void known.waiters.push(done);
    if (this.#pending.size >= mediaLimits.commandsMax && command['command'] !== 'ping') {
      counters.count('media_commands', 'too-many');
      return done('too-many');
    }
    const datagram = encodeDatagram(cookie, command);
    // The first tick may follow at once.
    const resendAtMs = 2 * mediaLimits.tickMs;
    this.#pending.set(cookie, { datagram, timeoutMs, waiters: [done], waitedMs: 0, resendAtMs });
    this.#timer.noLaterThan(clock.now() + mediaLimits.tickMs);
    send(datagram);
  }

  receive(datagram: Buffer): void {
    const cookie = cookieOf(datagram);
    if (!this.#pending.has(cookie)) return;
    const reply = decodeDatagram(datagram);
    if (reply === undefined) this.#parts.counters.count('media_commands', 'malformed');
    else this.#end(cookie, reply);
  }

  refused(): void {
    for (const cookie of [...this.#pending.keys()]) this.#end(cookie, 'refused');
  }

  stop(): void {
    this.#timer.stop();
    this.#pending.clear();
  }

  #tick(): void {
    const { clock, send } = this.#parts;
    const { tickMs, pingMs } = mediaLimits;
    for (const [cookie, pending] of [...this.#pending]) {
      const waitedMs = (pending.waitedMs += tickMs);
      if (waitedMs >= pending.timeoutMs) this.#end(cookie, 'timeout');
      else if (waitedMs >= pending.resendAtMs) {
        pending.resendAtMs = waitedMs + Math.min(waitedMs / 2, 2 * pingMs);
        send(pending.datagram);
      }
    }
    if (this.#pending.size > 0) this.#timer.noLaterThan(clock.now() + tickMs);
  }

  #end(cookie: string, result: NgResult): void {
    const { counters, guard } = this.#parts;
    const { waiters = [] } = this.#pending.get(cookie) ?? {};
    this.#pending.delete(cookie);
    counters.count('media_commands', typeof result === 'string' ? result : 'replied');
    for (const done of waiters) guard(() => done(result));
  }
}
