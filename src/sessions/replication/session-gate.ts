import type { KeyDigest } from '../../base/key-digest.ts';
import { sessionLimits } from './limits.ts';
import type { SessionPorts } from './ports.ts';
import type { ReplicatedStore } from './replicated-store.ts';

/*
 * Only the primary may act for a session, so every SIP and HTTP request for a module passes this gate. A request waits
 * while the primary of its session is about to change, is in doubt, or is being looked for. It is routed only afterwards.
 * `module/gates.ts` has the gates that follow, once a request has reached the module's instance.
 */

/** A request at the gate. */
export interface GatedRequest {
  /** Whether the request belongs to a dialog. A planned move waits for work that such a request may have to end. */
  readonly isInDialog: boolean;
  readonly proceed: () => void;
}

interface Waiter extends GatedRequest {
  readonly sinceMs: number;
}

interface Line {
  waiters: Waiter[];
  isConfirming: boolean;
}

export class SessionGate {
  readonly #store: ReplicatedStore;
  readonly #ports: Pick<SessionPorts, 'now' | 'after' | 'counters'>;
  readonly #lines = new Map<KeyDigest, Line>();
  #size = 0;
  #isPolling = false;

  constructor(store: ReplicatedStore, ports: Pick<SessionPorts, 'now' | 'after' | 'counters'>) {
    this.#store = store;
    this.#ports = ports;
  }

  /** Whether a request may pass at once. It never overtakes a waiting request of its session. */
  isOpen(key: KeyDigest, isInDialog: boolean): boolean {
    return !this.#lines.has(key) && this.#store.obstacleTo(key, isInDialog) === undefined;
  }

  /** Whether a request that has passed must return, because its routing has promoted a replica or has taken time. */
  hasShut(key: KeyDigest, isInDialog: boolean): boolean {
    return this.#store.obstacleTo(key, isInDialog, -Infinity) !== undefined;
  }

  /** Lets a request proceed in a later turn, once the gate is open for it. Returns false if too many requests wait. */
  hold(key: KeyDigest, request: GatedRequest): boolean {
    const isFull = this.#size >= sessionLimits.gatedRequestsMax;
    this.#ports.counters.count('sessions', isFull ? 'gate-full' : 'gated');
    if (isFull) return false;
    this.#size++;
    const line = this.#lines.get(key) ?? { waiters: [], isConfirming: false };
    this.#lines.set(key, line);
    if (line.waiters.push({ ...request, sinceMs: this.#ports.now() }) === 1) this.#advanceSoon(key);
    this.#poll();
    return true;
  }

  #poll(): void {
    if (this.#isPolling || this.#size === 0) return;
    this.#isPolling = true;
    this.#ports.after(sessionLimits.gatePollMs, () => {
      this.#isPolling = false;
      this.#poll();
      for (const key of [...this.#lines.keys()]) this.#advance(key);
    });
  }

  #advanceSoon(key: KeyDigest): void {
    this.#ports.after(0, () => this.#advance(key));
  }

  #advance(key: KeyDigest): void {
    const line = this.#lines.get(key);
    if (line === undefined || line.isConfirming) return;
    const { open = [], shut = [] } = Object.groupBy(line.waiters, (waiter) => {
      const obstacle = this.#store.obstacleTo(key, waiter.isInDialog, waiter.sinceMs);
      if (obstacle === 'unconfirmed') this.#confirm(key, line);
      return obstacle === undefined ? 'open' : 'shut';
    });
    line.waiters = shut;
    this.#size -= open.length;
    if (shut.length === 0) this.#lines.delete(key);
    for (const { proceed } of open) proceed();
  }

  #confirm(key: KeyDigest, line: Line): void {
    const session = this.#store.find(key);
    if (line.isConfirming || session === undefined) return;
    line.isConfirming = true;
    this.#store.whenSure(session, () => {
      line.isConfirming = false;
      this.#advanceSoon(key);
    });
  }
}
