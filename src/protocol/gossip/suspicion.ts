import type { SwimContext } from './context.ts';
import type { MemberRecord, Suspicion } from './member.ts';
import type { Timer } from './timers.ts';

/** Returns the shortest and the longest suspicion timeout for a cluster with `liveCount` live members. */
export function suspicionSpan(
  profile: {
    readonly suspicionMult: number;
    readonly suspicionMaxFactor: number;
    readonly probeIntervalMs: number;
  },
  liveCount: number,
): { readonly minMs: number; readonly maxMs: number; readonly confirmationsMax: number } {
  const scale = Math.max(1, Math.log10(Math.max(1, liveCount)));
  const minMs = profile.suspicionMult * scale * profile.probeIntervalMs;
  const wanted = Math.max(0, profile.suspicionMult - 2);
  // Neither the suspect nor the member that first suspected it can confirm the suspicion, so a very small cluster does
  // not wait for confirmations.
  const confirmationsMax = liveCount - 2 < wanted ? 0 : wanted;
  return { minMs, maxMs: minMs * profile.suspicionMaxFactor, confirmationsMax };
}

/** Returns the suspicion timeout, measured from its start, after the given number of independent confirmations. */
export function suspicionMs(
  span: { readonly minMs: number; readonly maxMs: number; readonly confirmationsMax: number },
  confirmations: number,
): number {
  if (span.confirmationsMax < 1) return span.minMs;
  const share = Math.log(confirmations + 1) / Math.log(span.confirmationsMax + 1);
  return Math.max(span.minMs, Math.floor(span.maxMs - share * (span.maxMs - span.minMs)));
}

/**
 * Each time the local health score rises by this much, an unconfirmed suspect gets one more probe before it is declared
 * dead.
 */
const healthPerRetry = 3;

/**
 * For each confirmation that a suspicion needs, this many members on average probe the suspect ahead of their schedule.
 */
const volunteersPerConfirmation = 2;

/** Runs the suspicion timers (Lifeguard). Confirmations shorten a timer, and an ack from the suspect restarts it. */
export class Suspicions {
  readonly #context: SwimContext;
  readonly #probe: (record: MemberRecord) => void;
  readonly #declareDead: (record: MemberRecord) => void;

  /**
   * @param probe probes a suspect again
   * @param declareDead declares a suspect dead when its timer has expired
   */
  constructor(
    context: SwimContext,
    probe: (record: MemberRecord) => void,
    declareDead: (record: MemberRecord) => void,
  ) {
    this.#context = context;
    this.#probe = probe;
    this.#declareDead = declareDead;
  }

  start(record: MemberRecord, accuser: string): void {
    const { roster, options, now } = this.#context;
    const span = suspicionSpan(options.profile, roster.liveCount());
    const timer = this.#timer(record, now + suspicionMs(span, 0));
    const accusers = new Set([accuser]);
    record.suspicion = { startedAt: now, accusers, retries: 0, ...span, timer };
    if (accuser !== options.name) this.#volunteer(record, span.confirmationsMax);
  }

  /**
   * Probes a new suspect immediately, with a probability that is chosen so that only a few members do so. Confirmations
   * then need not wait for the periodic probes, and a live suspect learns of the suspicion over more paths.
   */
  #volunteer(record: MemberRecord, confirmationsMax: number): void {
    const { roster, options, health } = this.#context;
    const share = (volunteersPerConfirmation * confirmationsMax) / roster.liveCount();
    if (health.score === 0 && options.random() < share) this.#probe(record);
  }

  /**
   * Records that `accuser` also suspects the member of `record`, and shortens the suspicion timer. Returns false if
   * `accuser` was already counted or if there are enough confirmations.
   */
  confirm(record: MemberRecord, accuser: string): boolean {
    const { suspicion } = record;
    if (suspicion === undefined || suspicion.accusers.has(accuser)) return false;
    if (suspicion.accusers.size > suspicion.confirmationsMax) return false;
    suspicion.accusers.add(accuser);
    const { options, health, now } = this.#context;
    // Leave a grace period, because a lagging member can receive a confirmation just before the refutation.
    const graceMs = health.scale(options.profile.probeTimeoutMs);
    const dueAt = suspicion.startedAt + suspicionMs(suspicion, suspicion.accusers.size - 1);
    this.#restart(record, suspicion, Math.min(suspicion.timer.at, Math.max(dueAt, now + graceMs)));
    return true;
  }

  /**
   * Restarts the timer after an ack from the suspect, which proves that it is alive and that its refutation will
   * follow.
   */
  answered(record: MemberRecord): void {
    const { suspicion } = record;
    if (suspicion === undefined) return;
    suspicion.startedAt = this.#context.now;
    suspicion.retries = 0;
    const lastsMs = suspicionMs(suspicion, suspicion.accusers.size - 1);
    this.#restart(record, suspicion, suspicion.startedAt + lastsMs);
  }

  #restart(record: MemberRecord, suspicion: Suspicion, dueAt: number): void {
    suspicion.timer.cancel();
    suspicion.timer = this.#timer(record, dueAt);
  }

  #timer(record: MemberRecord, dueAt: number): Timer {
    return this.#context.timers.schedule(dueAt, () => this.#expire(record));
  }

  #expire(record: MemberRecord): void {
    const { suspicion } = record;
    const { options, health, now } = this.#context;
    if (suspicion === undefined) return;
    const isAlone = suspicion.confirmationsMax > 0 && suspicion.accusers.size === 1;
    const mayErr = options.profile.healthMax > 0;
    if (!isAlone || !mayErr || suspicion.retries > health.score / healthPerRetry) {
      this.#declareDead(record);
      return;
    }
    // No other member confirmed the suspicion, so the problem may be local. Probe the suspect again.
    suspicion.retries++;
    const { probeIntervalMs, probeTimeoutMs } = options.profile;
    this.#restart(record, suspicion, now + health.scale(probeIntervalMs) + probeTimeoutMs);
    this.#probe(record);
  }
}
