import { sessionLimits } from './limits.ts';
import type { SessionPorts } from './ports.ts';

/** A period in which the process did not run. */
export interface Stall {
  readonly startMs: number;
  readonly endMs: number;
}

/**
 * Detects when other instances may have declared this one dead and promoted their replicas. That is possible after the
 * process has stalled, and while it has no link to an instance with a replica.
 */
export class IsolationDetector {
  readonly #ports: Pick<SessionPorts, 'now' | 'after'>;
  readonly #isConnected: () => boolean;
  /** The time of the last check for a stall, or undefined before the start. */
  #tickMs: number | undefined;
  #stall: Stall = { startMs: -Infinity, endMs: -Infinity };
  #pause = this.#stall;
  #cutOffMs = -Infinity;

  constructor(ports: Pick<SessionPorts, 'now' | 'after'>, isConnected: () => boolean) {
    this.#ports = ports;
    this.#isConnected = isConnected;
  }

  /** Starts the periodic checks. */
  start(): void {
    if (this.#tickMs !== undefined) return;
    this.#tickMs = this.#ports.now();
    const tick = (): void => {
      this.#checkStall();
      this.#checkLinks();
      this.#ports.after(sessionLimits.stallCheckMs, tick);
    };
    tick();
  }

  /** The latest stall. */
  get stall(): Stall {
    this.#checkStall();
    return this.#stall;
  }

  /** The latest pause in which gossip may have suspected this process. It can be shorter than a stall. */
  get pause(): Stall {
    this.#checkStall();
    return this.#pause;
  }

  /** The last time at which a link was found to be down. */
  get cutOffMs(): number {
    this.#checkLinks();
    return this.#cutOffMs;
  }

  #checkStall(): void {
    if (this.#tickMs === undefined) return;
    const nowMs = this.#ports.now();
    if (nowMs - this.#tickMs >= sessionLimits.suspectedMs)
      this.#pause = { startMs: this.#tickMs, endMs: nowMs };
    if (nowMs - this.#tickMs >= sessionLimits.stillMs) this.#stall = this.#pause;
    this.#tickMs = nowMs;
  }

  #checkLinks(): void {
    if (!this.#isConnected()) this.#cutOffMs = this.#ports.now();
  }
}
