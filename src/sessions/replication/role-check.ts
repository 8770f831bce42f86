import { BlindWrites } from './blind-writes.ts';
import { IsolationDetector } from './isolation-detector.ts';
import { sessionLimits } from './limits.ts';
import type { SessionPorts } from './ports.ts';
import type { SessionRecord } from './record.ts';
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
  began(record: SessionRecord, mayBeBehind: boolean): void {
    record.sureMs = this.isResuming ? this.#isolation.stall.startMs : this.#ports.now();
    record.blindWrites = mayBeBehind ? new BlindWrites() : undefined;
  }

  /** Whether the session's entries may lack a change that another primary has acknowledged. */
  mayBeStale(record: SessionRecord): boolean {
    return this.#doubtOf(record, -Infinity) !== undefined;
  }

  /** @param sinceMs a link that is still down causes no doubt if the role was confirmed after this time */
  isConfirmed(record: SessionRecord, sinceMs = Infinity): boolean {
    return this.#doubtOf(record, sinceMs) === undefined;
  }

  /** Whether this instance has neither stalled nor lacked a link since its role was last confirmed. */
  wasPresent({ sureMs }: SessionRecord): boolean {
    return sureMs >= Math.max(this.#isolation.stall.endMs, this.#isolation.cutOffMs);
  }

  /** Returns the Unix time in ms up to which a change may advance the session's clock. */
  stampOf(record: SessionRecord): number {
    const { originMs } = this.#ports;
    const nowMs = this.#ports.now();
    if (nowMs < record.offeredUntilMs) return 0;
    if (this.mayBeStale(record))
      return record.blindWrites === undefined ? originMs + record.sureMs : 0;
    record.mayExistElsewhere &&= this.hasJustPaused && !isAcknowledged(record);
    const isDatedBack = record.mayExistElsewhere || this.isResuming;
    return originMs + (isDatedBack ? this.#isolation.pause.startMs : nowMs);
  }

  /** Calls back once a session's changes are replicated, or with false once its replicas have taken too long. */
  awaitReplicas(record: SessionRecord, done: (isInTime: boolean) => void): void {
    const { keptMs, resumeMs } = sessionLimits;
    const leftMs = this.#isolation.stall.endMs + resumeMs - this.#ports.now();
    this.#replicator.wait(record, leftMs > 0 ? 'live' : 'awaited', Math.max(keptMs, leftMs), done);
  }

  /** Calls back once the role is confirmed or lost. Availability takes precedence, so a timeout confirms it too. */
  confirm(record: SessionRecord, done: () => void, sinceMs = Infinity): void {
    const doubt = this.#doubtOf(record, sinceMs);
    if (doubt === undefined) return done();
    const { held, conflict } = record;
    const askedMs = this.#ports.now();
    const limitMs = limitMsOf(doubt, record);
    // Advancing the clock forces a new acknowledgement from every replica.
    record.entries.tick(this.stampOf(record));
    this.#replicator.wait(record, repliers[doubt], limitMs, (isInTime) => {
      if (record.held !== held) return done();
      if (!isInTime && doubt === 'resuming') return this.confirm(record, done, sinceMs);
      if (!isInTime) this.#ports.counters.count('sessions', 'unsure');
      if (record.conflict === undefined || conflict !== undefined) {
        record.sureMs = Math.max(record.sureMs, askedMs);
        record.blindWrites = undefined;
      }
      // A stall or a rival may have appeared during the wait.
      this.confirm(record, done, askedMs);
    });
  }

  /** Settles any doubt, and then asks the replicas anyway, because one may have been promoted unnoticed. */
  askReplicas(record: SessionRecord, done: (isAccepted: boolean) => void): void {
    const { held } = record;
    this.confirm(record, () => {
      if (record.held !== held) return done(false);
      record.entries.tick(0);
      this.#replicator.wait(record, 'awaited', sessionLimits.mergeMs, done);
    });
  }

  #doubtOf(record: SessionRecord, sinceMs: number): Doubt | undefined {
    if (!this.#isStarted) return undefined;
    const { sureMs, conflict, conflictMs, blindWrites, copies } = record;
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
function limitMsOf(doubt: Doubt, { conflict }: SessionRecord): number {
  const { sureMs, resumeMs, retryMs, mergeMs } = sessionLimits;
  if (doubt !== 'replaced') return mergeMs;
  return conflict === undefined ? sureMs - resumeMs : sureMs + retryMs + mergeMs;
}

function isAcknowledged({ copies }: SessionRecord): boolean {
  return copies.size > 0 && [...copies.values()].every(({ acked }) => acked > 0);
}
