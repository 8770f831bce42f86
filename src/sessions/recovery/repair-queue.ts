import type { TokenBucket } from '../../base/token-bucket.ts';
import { recoveryLimits } from './limits.ts';
import type { RecoveryParts } from './parts.ts';
import type { Attempt, Loss, Repairs } from './repairs.ts';
import type { Call } from './saved-calls.ts';

export interface RepairQueueParts extends RecoveryParts {
  readonly repairs: Repairs;
  /** Paces the repairs of all instances at this peer. */
  readonly pace: TokenBucket;
  /** Asks for a step, because a repair can go on. */
  readonly wake: () => void;
  readonly onDefect: (error: unknown) => void;
}

/** What the queue must know about its server at each step. */
export interface Standing {
  /** Whether the other peers agree that this one acts on the instance. */
  readonly hasConsent: boolean;
  /** The same for a step that has begun, for which older replies count. */
  readonly keepsConsent: boolean;
  readonly relinkedAtMs: number;
  readonly isSilent: boolean;
  readonly isResponding: boolean;
}

interface Entry {
  loss: Loss | undefined;
  dueMs: number;
  /** The time of the first attempt of the present step. */
  firstAtMs: number | undefined;
}

type Step = (attempt: Attempt) => void;

/** The calls of one instance that need a repair. It selects the next step of each, and repeats a step that has failed. */
export class RepairQueue {
  readonly #instance: string;
  readonly #parts: RepairQueueParts;
  readonly #standing: () => Standing;
  readonly #entries = new Map<string, Entry>();

  constructor(instance: string, parts: RepairQueueParts, standing: () => Standing) {
    this.#instance = instance;
    this.#parts = parts;
    this.#standing = standing;
  }

  get size(): number {
    return this.#entries.size;
  }

  has(key: string): boolean {
    return this.#entries.has(key);
  }

  isLost(key: string): boolean {
    return this.#entries.get(key)?.loss !== undefined;
  }

  /** Adds a call that is lost, or whose saved state may ask for a step. */
  add(call: Call, loss?: Loss): void {
    const entry = this.#entries.get(call.key);
    if (entry !== undefined) entry.loss ??= loss;
    else if (this.#stepOf(call, loss) !== undefined)
      this.#entries.set(call.key, { loss, dueMs: 0, firstAtMs: undefined });
  }

  step(): void {
    const { hasConsent, isSilent } = this.#standing();
    let hasRoom = true;
    for (const [key, entry] of hasConsent ? this.#entries : []) {
      if (entry.loss === 'silent' && !isSilent && entry.dueMs < Infinity) entry.loss = undefined;
      const isDue = entry.dueMs <= this.#parts.clock.now() && (hasRoom || entry.loss === undefined);
      if (isDue && !this.#advance(key, entry)) hasRoom = false;
    }
  }

  /** Begins the next step of a call. Returns false if the step must wait for its turn. */
  #advance(key: string, entry: Entry): boolean {
    const { calls, clock, pace, repairs } = this.#parts;
    const saved = calls.get(this.#instance, key);
    const call = saved && entry.firstAtMs !== undefined ? repairs.withNewFlow(saved) : saved;
    const step = call && this.#stepOf(call, entry.loss);
    if (call === undefined || step === undefined) return this.#entries.delete(key);
    if (isPaced(call, entry.loss) && !pace.take(clock.now())) return false;
    try {
      this.#attempt(entry, step);
    } catch (error) {
      // The saved call would otherwise end this peer, and then each next owner.
      calls.end(this.#instance, key);
      this.#entries.delete(key);
      this.#parts.onDefect(error);
    }
    return true;
  }

  #stepOf(call: Call, loss: Loss | undefined): Step | undefined {
    const { repairs } = this.#parts;
    const { byes, task } = call;
    if (byes !== undefined) {
      if (repairs.directMedia.goesOn(call)) return undefined;
      const isReached = repairs.isRouted(call) && this.#standing().isResponding;
      const receiver = byes.findLast((side) => side === 'party' || isReached);
      return receiver && ((attempt) => repairs.sendBye(call, receiver, attempt));
    }
    if (repairs.isReplaced(call)) return (attempt) => repairs.giveWay(call, attempt);
    if (loss !== undefined) return (attempt) => repairs.lost(call, loss, attempt);
    return task ? (attempt) => repairs.offer(call, task, attempt) : undefined;
  }

  #attempt(entry: Entry, step: Step): void {
    const { clock, wake } = this.#parts;
    entry.dueMs = Infinity;
    const isFirst = entry.firstAtMs === undefined;
    const beganAtMs = clock.now();
    const elapsedMs = beganAtMs - (entry.firstAtMs ??= beganAtMs);
    const { giveUpMs, lateRetryMs, callsPerSecond, checkMs } = recoveryLimits;
    const isLast = elapsedMs >= giveUpMs;
    // Repeated BYEs do not wait for their turn, so many of them need longer pauses.
    const pauseMs = Math.min(giveUpMs, Math.max(lateRetryMs, (1_000 * this.size) / callsPerSecond));
    const nextMs = isLast ? beganAtMs + pauseMs : 0;
    const mayRestart = this.#standing().relinkedAtMs <= entry.firstAtMs + checkMs;
    step({
      ...{ isFirst, isLast, elapsedMs },
      mayAct: () => {
        const { keepsConsent, isSilent, relinkedAtMs } = this.#standing();
        // A peer that could not relay the answer to this attempt has ended its dialog, so no further response would come.
        // Only one attempt gives way, or a flapping link would prevent the repair.
        if (mayRestart && relinkedAtMs > beganAtMs + checkMs) return false;
        return keepsConsent && (isSilent || entry.loss !== 'silent');
      },
      end: (result) => {
        entry.dueMs =
          result === 'retry' ? Math.max(nextMs, clock.now() + recoveryLimits.retryMs) : 0;
        if (result === 'retry') return;
        entry.firstAtMs = entry.loss = undefined;
        wake();
      },
    });
  }
}

/** Only the first step of a repair waits for its turn, and so does each BYE for a server that has returned. */
function isPaced({ byes, task }: Call, loss: Loss | undefined): boolean {
  if (byes !== undefined) return !byes.includes('party');
  return loss !== undefined || task?.step === 0;
}
