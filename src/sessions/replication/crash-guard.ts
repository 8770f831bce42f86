import { fnv1aText } from '../../base/fnv1a.ts';
import type { KeyDigest } from '../../base/key-digest.ts';
import { LimitedLog } from '../../base/limited-log.ts';
import { sessionLimits } from './limits.ts';
import type { Takeover } from './messages.ts';
import type { SessionPorts } from './ports.ts';
import type { PrimaryRole, SessionRecord } from './record.ts';
import type { Replicator } from './replicator.ts';

/*
 * Keeps a session whose code kills the process from killing one peer after another, and deletes nothing for that.
 *
 * A new primary runs the module's `resumed` handler and overdue alarms without any request. It first replicates the
 * takeover, so that the session and the record of its crashes survive that code. The session is suspected if this primary
 * then fails at once, or if several primaries fail in a row. Its next primary postpones that code, for longer after each
 * further crash, but serves its requests and calls.
 *
 * The other sessions of a crashed peer are suspected too. Each session has a delay of its own, and a crash during that
 * delay does not count, so they part from the guilty one. If the crashes have another cause, their delays grow too.
 */

const noTakeover: Takeover = { crashes: 0, atUnixMs: 0, delayMs: 0, isOnTrial: false };

export class CrashGuard {
  readonly #ports: SessionPorts;
  readonly #replicator: Replicator;
  readonly #log: LimitedLog;

  constructor(ports: SessionPorts, replicator: Replicator) {
    this.#ports = ports;
    this.#replicator = replicator;
    this.#log = new LimitedLog(ports.log, () => ports.now());
  }

  get #unixMs(): number {
    return Math.floor(this.#ports.originMs + this.#ports.now());
  }

  /** @param hasCrashed whether the former primary has failed, as opposed to handing the session over */
  promoted(record: SessionRecord, hasCrashed: boolean): void {
    record.takeover = nextTakeover(
      record.takeover ?? noTakeover,
      record.key,
      hasCrashed,
      this.#unixMs,
    );
  }

  /** Calls `run` later, unless the session has left by then. It must be called in the turn of the promotion. */
  whenSafe(primary: PrimaryRole, run: () => void): void {
    const { record } = primary;
    const { key, takeover } = record;
    if (takeover === undefined) return run();
    const after = (delayMs: number, step: () => void): void =>
      void this.#ports.after(delayMs, () => {
        if (primary.isCurrent) step();
      });
    const begin = (): void => {
      if (primary.resume !== begin) return;
      primary.resume = undefined;
      after(sessionLimits.trialMs, () => this.#endTrial(record, takeover));
      run();
    };
    const replicate = (): void => {
      primary.isPostponed = false;
      primary.resume = begin;
      this.#replicator.wait(primary, 'awaited', sessionLimits.mergeMs, () => after(0, begin));
    };
    record.takeover = { ...takeover, isOnTrial: true };
    const delayMs = delayLeftMs(takeover, this.#unixMs);
    if (delayMs === 0) return replicate();
    primary.isPostponed = true;
    this.#report(key, delayMs);
    // The crash of the last running peer would lose all sessions.
    const aloneUntilMs = this.#ports.now() + delayMs + sessionLimits.suspectAloneMs;
    const awaitReplica = (): void => {
      const isAlone = this.#replicator.replicasOf(primary).length === 0;
      if (isAlone && this.#ports.now() < aloneUntilMs) after(sessionLimits.retryMs, awaitReplica);
      else replicate();
    };
    after(delayMs, awaitReplica);
  }

  #endTrial(record: SessionRecord, takeover: Takeover): void {
    record.takeover = takeover.crashes === 0 ? undefined : { ...takeover, isOnTrial: false };
    record.entries.tick(0);
    this.#replicator.changed(record);
  }

  #report(key: KeyDigest, delayMs: number): void {
    this.#ports.counters.count('sessions', 'postponed');
    this.#log.warn(
      { keyDigest: key, delayMs },
      'a session may have crashed its peers, so its alarms and its resumed handler are postponed; it keeps its values and calls; read the logs of the crashed peers',
    );
  }
}

/** The result never exceeds the delay, whatever the clock of the former primary showed. */
function delayLeftMs({ atUnixMs, delayMs }: Takeover, unixMs: number): number {
  return Math.max(0, Math.min(delayMs, atUnixMs + delayMs - unixMs));
}

function nextTakeover(
  last: Takeover,
  key: KeyDigest,
  hasCrashed: boolean,
  unixMs: number,
): Takeover {
  const { crashesMax, crashesMs, postponedMs, postponedMsMax, postponedFactor } = sessionLimits;
  const { atUnixMs, delayMs, isOnTrial } = last;
  const leftMs = delayLeftMs(last, unixMs);
  const isRecent = isOnTrial || unixMs < atUnixMs + delayMs + crashesMs;
  const before = isRecent ? last.crashes : 0;
  const takeover = { crashes: before, atUnixMs: unixMs, delayMs: leftMs, isOnTrial: false };
  if (!hasCrashed || leftMs > 0) return takeover;
  const crashes = Math.max(before + 1, isOnTrial ? crashesMax : 0);
  if (crashes < crashesMax) return { ...takeover, crashes };
  const shortestMs = Math.min(
    postponedMs * postponedFactor ** (crashes - crashesMax),
    postponedMsMax,
  );
  const spread = (fnv1aText(`${crashes} ${key}`) >>> 0) / 2 ** 32;
  return { ...takeover, crashes, delayMs: Math.round(shortestMs * (1 + spread)) };
}
