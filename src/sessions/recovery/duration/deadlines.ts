import { Timer } from '../../../base/timer.ts';
import { TokenBucket } from '../../../base/token-bucket.ts';
import { tableLimits, type SharedTables, type TableChange } from '../../../cluster/tables/index.ts';
import { isServerAway } from '../../../proxy/sip-proxy/own-response.ts';
import { tagOf, type SipMessage } from '../../../protocol/sip/index.ts';
import { transactionLimits } from '../../../protocol/sip/limits.ts';
import { recoveryLimits } from '../limits.ts';
import { durationReason, otherSide } from '../messages.ts';
import type { RecoveryParts } from '../parts.ts';
import { Poll, type PollParts } from '../poll.ts';
import { isPassing, isRefusal, type Repairs } from '../repairs.ts';
import { keyOf, readKey, type Call, type Side } from '../saved-calls.ts';
import type { StandIn } from '../stand-in.ts';
import type { Recording } from './recording.ts';
import {
  defineTimedTables,
  type TimedCall,
  type TimedInvite,
  type TimedTables,
} from './timed-calls.ts';

export interface DeadlineParts extends RecoveryParts {
  readonly tables: SharedTables;
  readonly limitOf: Recording['limitOf'];
  /** Returns undefined while this peer must not send requests. */
  readonly tools: () => Tools | undefined;
  readonly onDefect: (error: unknown) => void;
}

interface Tools extends PollParts {
  readonly standIn: StandIn;
  readonly repairs: Repairs;
}

interface Watched {
  readonly shard: string;
  readonly key: string;
  /** The latest time at which the call can have been answered, on the monotonic clock. */
  startMs: number;
  dueMs: number;
  polledSinceMs?: number;
  /** The time at which this peer began to end the call, and that of the next BYE for each side. */
  ending?: Record<Side | 'sinceMs', number> & { awaitsServer?: boolean };
}

const { checkMs, callsPerSecond, durationByesMs, retryMs, giveUpMs } = recoveryLimits;

/** Ends the calls that have reached their limit. timed-calls.ts has the overview. */
export class Deadlines {
  readonly tables: TimedTables;
  readonly timer: Timer;
  readonly #parts: DeadlineParts;
  readonly #pace: TokenBucket;
  /** The calls by their shard and key. */
  readonly #shards = new Map<string, Map<string, Watched>>();
  readonly #polls = new Map<string, Poll>();
  #steppedAtMs = Infinity;
  #resumedAtMs = -Infinity;

  constructor(parts: DeadlineParts) {
    this.#parts = parts;
    this.#pace = new TokenBucket(callsPerSecond, callsPerSecond, parts.clock.now());
    this.timer = new Timer(parts.clock, () => this.#step());
    this.tables = defineTimedTables(parts.tables, parts.counters, (it) => this.#changed(it));
  }

  #changed({ shard, key, value }: TableChange<TimedCall>): void {
    const calls = this.#shards.get(shard) ?? new Map<string, Watched>();
    if (value === undefined) return void calls.delete(key);
    const watched = calls.get(key) ?? { shard, key, startMs: Infinity, dueMs: 0 };
    watched.startMs = Math.min(watched.startMs, this.#sharedStartMs(watched, value));
    watched.dueMs = 0;
    this.#shards.set(shard, calls.set(key, watched));
    this.timer.noLaterThan(this.#parts.clock.now() + checkMs);
  }

  /** Peers send each other the age of an entry, so no wall clock is involved, and each delay only makes the call last longer. */
  #sharedStartMs({ shard, key }: Watched, { elapsedMs }: TimedCall): number {
    const ageMs = this.tables.dialogs.ageMs(shard, key);
    return this.#parts.clock.now() - (ageMs < Infinity ? ageMs : 0) - (elapsedMs?.[2] ?? 0);
  }

  #step(): void {
    const { clock, tables } = this.#parts;
    const nowMs = clock.now();
    if (nowMs - this.#steppedAtMs > 2 * checkMs) this.#resumedAtMs = nowMs;
    this.#steppedAtMs = this.#shards.size > 0 ? nowMs : Infinity;
    // After a pause, the tables lack the latest BYEs.
    const isInformed = nowMs - this.#resumedAtMs >= tableLimits.catchUpMs;
    const tools = isInformed && this.#parts.tools();
    for (const [shard, calls] of this.#shards) {
      this.timer.noLaterThan(nowMs + checkMs);
      if (calls.size === 0) this.#shards.delete(shard);
      if (!tools || !tables.owns(shard) || !tables.isCaughtUp(shard)) continue;
      for (const it of calls.values()) if (it.dueMs <= nowMs) this.#tryReview(it, tools);
    }
  }

  #tryReview(watched: Watched, tools: Tools): void {
    try {
      this.#review(watched, tools);
    } catch (error) {
      // The entry would otherwise end this peer, and then each next owner.
      this.#forget(watched);
      this.#parts.onDefect(error);
    }
  }

  #review(watched: Watched, tools: Tools): void {
    const { clock, limitOf } = this.#parts;
    const timed = this.tables.dialogs.get(watched.shard, watched.key)!;
    if (timed.byeCount !== undefined)
      return this.#mayEnd(watched, tools) ? this.#hangUp(watched, timed, tools) : undefined;
    if (hasLeft(timed, 'party') || hasLeft(timed, 'server')) {
      // Until then, the BYE may still be rejected.
      const ageMs = this.tables.dialogs.ageMs(watched.shard, watched.key);
      return ageMs > transactionLimits.timeoutMs ? this.#forget(watched) : undefined;
    }
    if (timed.invite === undefined) return this.#join(watched, timed);
    const { trunk, direction, limitMs } = timed.invite[2];
    const presentMs = limitOf(trunk, direction);
    if (presentMs === undefined) return this.#forget(watched);
    const elapsedMs = Math.floor(clock.now() - watched.startMs);
    // A change resets the age of the entry, from which a new keeper takes the start of the call.
    if (this.#sharedStartMs(watched, timed) > watched.startMs + checkMs)
      this.#save(watched, { elapsedMs: [elapsedMs, 0, elapsedMs] });
    // A reload never shortens a running call, so that a mistyped limit cannot end all of them.
    const leftMs = Math.max(limitMs, presentMs) - elapsedMs;
    watched.dueMs = clock.now() + Math.min(leftMs, giveUpMs);
    if (leftMs > 0 || !this.#mayEnd(watched, tools) || !this.#pace.take(clock.now())) return;
    tools.repairs.reachedLimit(this.#callOf(watched, timed, timed.invite[2]));
    this.#hangUp(watched, timed, tools);
  }

  /** Two owners would send BYEs with the same CSeq. A peer without a quorum only acts later, because it may be the last one. */
  #mayEnd(watched: Watched, tools: Tools): boolean {
    const { clock } = this.#parts;
    if (watched.ending !== undefined) return true;
    const wake = (): void => this.timer.noLaterThan(clock.now() + recoveryLimits.stepMs);
    const poll = this.#polls.get(watched.shard) ?? new Poll(watched.shard, { ...tools, wake });
    this.#polls.set(watched.shard, poll);
    poll.run({ isInDoubt: false, mayProbe: false });
    watched.polledSinceMs ??= clock.now();
    return poll.hasConsent() || clock.now() - watched.polledSinceMs >= recoveryLimits.quorumWaitMs;
  }

  #join(watched: Watched, timed: TimedCall): void {
    for (const direction of ['incoming', 'outgoing'] as const) {
      const invite = this.tables.invites.get(watched.shard, timed[direction]?.[2].inviteKey ?? '');
      if (invite?.direction === direction) this.#save(watched, { invite: [0, 0, invite] });
    }
  }

  /** Neither BYE waits for the other one, because either side may be dead. */
  #hangUp(watched: Watched, timed: TimedCall, { standIn, repairs }: Tools): void {
    const { clock, counters } = this.#parts;
    const ending = (watched.ending ??= { sinceMs: clock.now(), party: 0, server: 0 });
    const elapsedMs = clock.now() - ending.sinceMs;
    const sides = (['party', 'server'] as const).filter((side) => !hasLeft(timed, side));
    if (sides.length === 0 || elapsedMs > durationByesMs) return this.#forget(watched);
    for (const side of sides.filter((it) => ending[it] <= clock.now())) {
      const call = this.#callOf(watched, timed, timed.invite![2]);
      const pauseMs = Math.min(giveUpMs, Math.max(retryMs, elapsedMs / 2));
      const isAway = (): boolean => side === 'server' && !repairs.isRouted(call);
      const wasAway = isAway();
      repairs.forget(call);
      ending[side] = clock.now() + pauseMs;
      // A replica or another proxy can end the call. If there is none, or it denies the call, the BYE waits for its own server.
      if (wasAway && ending.awaitsServer) continue;
      const count = (call.byeCount ?? 0) + 1;
      this.#save(watched, { byeCount: [count, 0, count] });
      ending[side] = Infinity;
      const responded = (response: SipMessage | undefined): void => {
        ending[side] = clock.now() + pauseMs;
        if (isServerAway(response)) ending.awaitsServer = true;
        if (isPassing(response)) return;
        if (isRefusal(response)) counters.count('sip_call_duration', 'bye-rejected');
        if (response!.status >= 300 && (wasAway || isAway())) ending.awaitsServer = true;
        else this.#save(watched, { [`${side}Left`]: [2 ** 32, 0, true] });
      };
      standIn.hangUp(call, otherSide[side], responded, durationReason);
    }
  }

  /** Returns a call as it would be saved at its present server. */
  #callOf({ key }: Watched, timed: TimedCall, { direction, contact }: TimedInvite): Call {
    const { instance, innerRoutes, ...dialog } = timed[direction]![2];
    const { party } = readKey(key);
    const shownTag = tagOf(dialog.local) ?? '';
    const known = this.#parts.translations.get(party);
    const moved = known?.shownTag === shownTag ? known : undefined;
    const names = [
      'serverContact',
      'partyContact',
      'serverSequence',
      'partySequence',
      'flow',
      'byeCount',
    ] as const;
    const isIncoming = direction === 'incoming';
    const unused = { sequence: 0, pool: '', proof: '', unixMs: 0 };
    return {
      ...(contact !== '' && { [isIncoming ? 'partyContact' : 'serverContact']: contact }),
      ...Object.fromEntries(names.flatMap((name) => (timed[name] ? [[name, timed[name][2]]] : []))),
      ...(moved?.contact !== undefined && { serverContact: moved.contact }),
      ...{
        instance: moved?.stamp.beroute ?? instance,
        key: keyOf(party, moved),
        isIncoming,
        innerRoutes,
      },
      answer: { ...dialog, ...unused, serverTag: moved?.serverTag ?? shownTag },
    };
  }

  #forget(watched: Watched): void {
    this.#save(watched, { isOver: [0, 0, true] });
  }

  #save({ shard, key }: Watched, fact: TimedCall): void {
    this.tables.dialogs.merge(shard, key, fact);
  }
}

function hasLeft(timed: TimedCall, side: Side): boolean {
  return timed[`${side}Left`]?.[2] === true;
}
