import { BlindWrites } from './blind-writes.ts';
import { IsolationDetector } from './isolation-detector.ts';
import { sessionLimits } from './limits.ts';
import type { SessionPorts } from './ports.ts';
import type { PrimaryRole } from './record.ts';
import type { Replicator } from './replicator.ts';

/*
 * Decides whether a primary can rely on its role and its entries, and asks the replicas if it cannot.
 *
 * | Doubt | Cause | Who must reply |
 * | --- | --- | --- |
 * | `resuming` | The process has just stalled, and its links may be about to return. | Every live replica |
 * | `replaced` | It has stalled earlier, or a replica has named another primary. | The same, or a stand-in for one whose link is broken |
 * | `behind` | The session was promoted without an offer, so another replica may have later changes. | Every linked replica |
 * | `cut-off` | The link to a replica is down. A rival would replicate to the same stand-in. | The replicas or their stand-ins |
 *
 * The later change of an entry wins a merge. A primary that may be replaced or behind therefore only counts its clock
 * up, so that a write which rests on old entries cannot undo one that another primary has acknowledged. For the same
 * reason, the first writes of a session that begins just after a short pause are dated back to the start of that pause.
 *
 * Just after a stall, a confirmation does not last, because a replica may still declare this instance dead, close its
 * link and take over. For `resumeMs`, all writes are therefore dated back, and no live replica is skipped or stood in for.
 */

type Doubt = 'resuming' | 'replaced' | 'behind' | 'cut-off';

const repliers = {
  resuming: 'live',
  replaced: 'direct',
  behind: 'linked',
  'cut-off': 'awaited',
} as const;

export class RoleCheck {
  readonly #ports: SessionPorts;
  readonly #replicator: Replicator;
  readonly #isolation: IsolationDetector;
  #isStarted = false;

  constructor(ports: SessionPorts, replicator: Replicator) {
    this.#ports = ports;
    this.#replicator = replicator;
    this.#isolation = new IsolationDetector(ports, () => replicator.isConnected);
  }

  /** Turns the checks on. The stored values of an upstream server have none, because its requests cannot wait for them. */
  start(): void {
    this.#isStarted = true;
    this.#isolation.start();
  }

  /** Whether the process has just stalled, so that it may lack links and know nothing of the sessions that began meanwhile. */
  get isResuming(): boolean {
    return this.#ports.now() - this.#isolation.stall.endMs < sessionLimits.resumeMs;
  }

  /** Whether the process has just paused for long enough that its new sessions may have begun elsewhere. */
  get hasJustPaused(): boolean {
    return this.#ports.now() - this.#isolation.pause.endMs < sessionLimits.resumeMs;
  }

  /** Must be called when this instance becomes a session's primary, before its clock advances. */
  began(primary: PrimaryRole, mayBeBehind: boolean): void {
    primary.sureMs = this.isResuming ? this.#isolation.stall.startMs : this.#ports.now();
    primary.blindWrites = mayBeBehind ? new BlindWrites() : undefined;
  }

  /** Whether the session's entries may lack a change that another primary has acknowledged. */
  mayBeStale(primary: PrimaryRole): boolean {
    return this.#doubtOf(primary, -Infinity) !== undefined;
  }

  /** @param sinceMs a link that is still down causes no doubt if the role was confirmed after this time */
  isConfirmed(primary: PrimaryRole, sinceMs = Infinity): boolean {
    return this.#doubtOf(primary, sinceMs) === undefined;
  }

  /** Whether this instance has neither stalled nor lacked a link since its role was last confirmed. */
  wasPresent({ sureMs }: PrimaryRole): boolean {
    return sureMs >= Math.max(this.#isolation.stall.endMs, this.#isolation.cutOffMs);
  }

  /** Returns the Unix time in ms up to which a change may advance the session's clock. */
  stampOf(primary: PrimaryRole): number {
    const { originMs } = this.#ports;
    const nowMs = this.#ports.now();
    if (nowMs < primary.offeredUntilMs) return 0;
    if (this.mayBeStale(primary))
      return primary.blindWrites === undefined ? originMs + primary.sureMs : 0;
    const { record } = primary;
    record.mayExistElsewhere &&= this.hasJustPaused && !isAcknowledged(primary);
    const isDatedBack = record.mayExistElsewhere || this.isResuming;
    return originMs + (isDatedBack ? this.#isolation.pause.startMs : nowMs);
  }

  /** Calls back once a session's changes are replicated, or with false once its replicas have taken too long. */
  awaitReplicas(primary: PrimaryRole, done: (isInTime: boolean) => void): void {
    const { keptMs, resumeMs } = sessionLimits;
    const leftMs = this.#isolation.stall.endMs + resumeMs - this.#ports.now();
    this.#replicator.wait(primary, leftMs > 0 ? 'live' : 'awaited', Math.max(keptMs, leftMs), done);
  }

  /** Calls back once the role is confirmed or lost. Availability takes precedence, so a timeout confirms it too. */
  confirm(primary: PrimaryRole, done: () => void, sinceMs = Infinity): void {
    const doubt = this.#doubtOf(primary, sinceMs);
    if (doubt === undefined) return done();
    const { conflict } = primary;
    const askedMs = this.#ports.now();
    const limitMs = limitMsOf(doubt, primary);
    // Advancing the clock forces a new acknowledgement from every replica.
    primary.record.entries.tick(this.stampOf(primary));
    this.#replicator.wait(primary, repliers[doubt], limitMs, (isInTime) => {
      if (!primary.isCurrent) return done();
      if (!isInTime && doubt === 'resuming') return this.confirm(primary, done, sinceMs);
      if (!isInTime) this.#ports.counters.count('sessions', 'unsure');
      if (primary.conflict === undefined || conflict !== undefined) {
        primary.sureMs = Math.max(primary.sureMs, askedMs);
        primary.blindWrites = undefined;
      }
      // A stall or a rival may have appeared during the wait.
      this.confirm(primary, done, askedMs);
    });
  }

  /** Settles any doubt, and then asks the replicas anyway, because one may have been promoted unnoticed. */
  askReplicas(primary: PrimaryRole, done: (isAccepted: boolean) => void): void {
    this.confirm(primary, () => {
      if (!primary.isCurrent) return done(false);
      primary.record.entries.tick(0);
      this.#replicator.wait(primary, 'awaited', sessionLimits.mergeMs, done);
    });
  }

  #doubtOf(primary: PrimaryRole, sinceMs: number): Doubt | undefined {
    if (!this.#isStarted) return undefined;
    const { sureMs, conflict, conflictMs, blindWrites, copies } = primary;
    const isContested = conflict !== undefined && sureMs < conflictMs;
    if (isContested) return 'replaced';
    if (sureMs < this.#isolation.stall.endMs) return this.isResuming ? 'resuming' : 'replaced';
    if (blindWrites !== undefined) return 'behind';
    const isCutOff = copies.size > 0 && sureMs < sinceMs && sureMs < this.#isolation.cutOffMs;
    if (!isCutOff) return undefined;
    return this.isResuming ? 'resuming' : 'cut-off';
  }
}

/**
 * The wait after a stall includes the time of `resuming`. A rival that is out of reach is awaited for `sureMs`, and only
 * then do its replicas hand its entries over.
 */
function limitMsOf(doubt: Doubt, { conflict }: PrimaryRole): number {
  const { sureMs, resumeMs, retryMs, mergeMs } = sessionLimits;
  if (doubt !== 'replaced') return mergeMs;
  return conflict === undefined ? sureMs - resumeMs : sureMs + retryMs + mergeMs;
}

function isAcknowledged({ copies }: PrimaryRole): boolean {
  return copies.size > 0 && [...copies.values()].every(({ acked }) => acked > 0);
}
