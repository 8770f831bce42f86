import { BoundedCache } from '../../../../base/bounded-cache.ts';
import type { Clock } from '../../../../base/clock.ts';
import type { Counters } from '../../../../base/counters.ts';
import { TokenBucket } from '../../../../base/token-bucket.ts';
import { RecentNames } from '../../../../cluster/calls/recent-names.ts';
import type { CallsMaxWatcher, TrunkCalls } from '../../../../cluster/calls/trunk-calls.ts';
import {
  channelOf,
  splitChannel,
  type TrunkDirection,
} from '../../../../cluster/calls/trunk-legs.ts';
import {
  trunkVerdictOf,
  type Messenger,
  type TrunkCallQuery,
  type TrunkVerdict,
} from '../../../../cluster/messages/index.ts';
import {
  hashedShardOf,
  type SharedTable,
  type SharedTables,
} from '../../../../cluster/tables/index.ts';
import { transactionLimits } from '../../../../protocol/sip/limits.ts';
import { trunkCallLimits } from '../../limits.ts';
import type { Trunks } from '../trunks.ts';
import { CallBudget, type Room } from './budget.ts';
import {
  limitsOf,
  otherDirection,
  type LimitedTrunk,
  type LimitName,
  type NewCall,
  type TrunkAdmission,
  type TrunkUsage,
} from './settings.ts';

/*
 * Enforces the `limits` of trunks for the whole cluster.
 *
 * A share of the limit for each peer would reject calls that all enter at one peer, and counts that peers exchange would
 * be too late for a burst. One process therefore coordinates each trunk: the owner of the shard that the trunk's name
 * selects. The ingress peer queries it for each new call (limit-stage.ts), and it decides (budget.ts) from the call
 * tracker's counts (`calls/trunk-calls.ts`) and from its own recent admissions.
 *
 * When the ingress peer sends an admitted call, it writes the call into that shard. The entry corrects the call's start
 * time, marks later INVITEs with the same Call-ID as known, and lets the other keepers take over at any moment. If the
 * coordinator does not respond, the ingress peer queries the next keeper, and finally decides itself.
 *
 * An admitted call has a short reservation until the tracker counts it. While its INVITE waits for anything else, the
 * ingress peer repeats its query to renew the reservation. A call that is rejected or lost therefore needs no release.
 */

const { jitterMs, queryRepeatsMax, recheckMs, rememberedMax } = trunkCallLimits;
const { extraCallsMax, markedCallsPerSecond } = trunkCallLimits;
const { timeoutMs } = transactionLimits;

export interface TrunkLimiterParts {
  /** The name of this process. */
  readonly self: string;
  readonly trunks: Trunks;
  readonly calls: TrunkCalls;
  readonly tables: SharedTables;
  readonly messenger: Messenger;
  readonly clock: Clock;
  readonly counters: Counters;
}

interface Channel {
  readonly budget: CallBudget;
  readonly marks: TokenBucket;
  readonly rejected: Record<LimitName, number>;
}

export class TrunkLimiter implements TrunkAdmission, CallsMaxWatcher {
  readonly #parts: TrunkLimiterParts;
  /** The calls that have been sent, by their channel and name. */
  readonly #sent: SharedTable<true>;
  /** The calls that this process has sent. It cannot read the shared table unless it is a keeper. */
  #sentHere: RecentNames | undefined;
  /** The rejected INVITEs. A retransmission that crosses the rejection must not begin a call that nobody waits for. */
  readonly #rejected = new BoundedCache<readonly [LimitName, untilMs: number]>(rememberedMax / 2);
  readonly #channels = new Map<string, Channel>();

  constructor(parts: TrunkLimiterParts) {
    const { tables, calls, counters } = parts;
    this.#parts = parts;
    this.#sent = tables.define<true>({
      name: 'trunk-starts',
      entriesMax: rememberedMax,
      onEvicted: () => counters.count('sip_trunk_limits', 'table-full'),
      lifeMs: () => timeoutMs,
      merge: (known) => known,
      onChange: ({ shard, key, value }) => value && this.#started(shard, key),
    });
    calls.watcher = this;
  }

  admit(newCall: NewCall, done: (exceeded: LimitName | undefined) => void): void {
    const { clock, counters } = this.#parts;
    const { direction, call, urgency } = newCall;
    const trunk = newCall.trunk.name;
    const shard = hashedShardOf(trunk);
    const key = keyOf(channelOf(trunk, direction), call);
    const sentHere = (this.#sentHere ??= new RecentNames(rememberedMax, timeoutMs));
    if (sentHere.has(clock.now(), key)) return done(undefined);
    const passesAtOnce =
      urgency === 'exempt' || (urgency === 'marked' && this.#acceptsMark(newCall));
    const send = (): void => {
      if (passesAtOnce || urgency === 'extra') counters.count('sip_trunk_limits', 'emergency');
      sentHere.add(clock.now(), key);
      done(undefined);
      this.#sent.merge(shard, key, true);
    };
    const reject = (exceeded: LimitName): void => {
      if (urgency === 'extra') counters.count('sip_trunk_limits', 'emergency-rejected');
      done(exceeded);
    };
    const after = (delayMs: number, reason: string, step: () => void): void => {
      counters.count('sip_trunk_limits', reason);
      clock.schedule(clock.now() + delayMs, step);
    };
    const ask = (hasWaited: boolean): void => {
      this.#ask(newCall, hasWaited, (verdict) => {
        if (verdict === 'recheck') after(recheckMs, 'rechecked', () => ask(true));
        else if (typeof verdict === 'string') reject(verdict);
        else if (verdict.delayMs > 0) after(verdict.delayMs, 'paced', send);
        else send();
      });
    };
    if (passesAtOnce) send();
    else ask(false);
  }

  renew(newCall: NewCall): void {
    const key = keyOf(channelOf(newCall.trunk.name, newCall.direction), newCall.call);
    // Once the entry of the call has expired, the coordinator would read this query as a new call.
    if (this.#sentHere?.has(this.#parts.clock.now(), key) === true)
      this.#ask(newCall, true, () => undefined);
  }

  /** Decides on a new call as the trunk's coordinator. */
  decide(query: TrunkCallQuery): TrunkVerdict {
    const { trunk, direction, call, invite } = query;
    const nowMs = this.#parts.clock.now();
    const channel = channelOf(trunk, direction);
    const key = keyOf(channel, call);
    const { budget, rejected } = this.#channelOf(channel);
    if (this.#sent.get(hashedShardOf(trunk), key) !== undefined) {
      if (query.hasWaited) budget.renew(call, nowMs);
      return { delayMs: 0 };
    }
    const delayMs = budget.delayOf(call, nowMs);
    if (delayMs !== undefined) return { delayMs };
    const [exceeded, untilMs = 0] = this.#rejected.peek(key + invite) ?? [];
    if (exceeded !== undefined && nowMs < untilMs) return exceeded;
    const verdict = budget.decide(query, this.#roomFor(query), nowMs);
    if (typeof verdict === 'object' || verdict === 'recheck') return verdict;
    rejected[verdict]++;
    this.#rejected.set(key + invite, [verdict, nowMs + timeoutMs]);
    return verdict;
  }

  usageOf(trunk: LimitedTrunk, direction: TrunkDirection): TrunkUsage {
    const channel = channelOf(trunk.name, direction);
    const { callsMax, callsPerSecond } = limitsOf(trunk, direction);
    return {
      calls: this.#parts.calls.callsOn(channel),
      ...(callsMax !== undefined && { callsMax }),
      ...(callsPerSecond !== undefined && { callsPerSecond }),
      rejected: { callsMax: 0, callsPerSecond: 0, ...this.#channels.get(channel)?.rejected },
    };
  }

  /** With a limit for both directions, one of them gets the channels that the other one does not use. */
  callsMaxOf(channel: string): number | undefined {
    const [name, direction] = splitChannel(channel);
    const trunk = this.#parts.trunks.named(name);
    const { callsMax } = limitsOf(trunk, direction);
    const totalMax = trunk?.limits?.total?.callsMax;
    if (totalMax === undefined || callsMax === undefined) return callsMax;
    const other = channelOf(name, otherDirection[direction]);
    return Math.min(callsMax, totalMax - this.#occupied(other));
  }

  counted(channel: string, calls: readonly string[]): void {
    this.#channels.get(channel)?.budget.counted(calls, this.#parts.clock.now());
  }

  #roomFor({ trunk, direction, mayUseExtra }: TrunkCallQuery): Room {
    const channel = channelOf(trunk, direction);
    const { callsPerSecond = Infinity } = limitsOf(this.#parts.trunks.named(trunk), direction);
    const free = (this.callsMaxOf(channel) ?? Infinity) - this.#occupied(channel);
    const extra = mayUseExtra ? extraCallsMax : 0;
    return { callsPerSecond: callsPerSecond + extra, free: free + extra };
  }

  /** Any caller can mark its call as an emergency, so only a few such calls pass the limits. */
  #acceptsMark({ trunk, direction }: NewCall): boolean {
    const channel = channelOf(trunk.name, direction);
    const excess = this.#occupied(channel) - (this.callsMaxOf(channel) ?? Infinity);
    const isTaken =
      excess < extraCallsMax && this.#channelOf(channel).marks.take(this.#parts.clock.now());
    if (!isTaken) this.#parts.counters.count('sip_trunk_limits', 'mark-ignored');
    return isTaken;
  }

  #occupied(channel: string): number {
    const { calls, clock } = this.#parts;
    const reserved = this.#channelOf(channel).budget.reservedAt(clock.now());
    return Math.max(calls.callsOn(channel) + reserved, calls.keptOn(channel));
  }

  /** A burst makes the coordinator slow, and a successor that decided beside it would give away the same places. */
  #ask(newCall: NewCall, hasWaited: boolean, done: (verdict: TrunkVerdict) => void): void {
    const { self, tables, messenger, counters } = this.#parts;
    const { direction, call, invite } = newCall;
    const trunk = newCall.trunk.name;
    const extra = newCall.urgency === 'extra' && { mayUseExtra: true as const };
    const query = {
      kind: 'admit-trunk-call',
      trunk,
      direction,
      call,
      invite,
      hasWaited,
      ...extra,
    } as const;
    const { callsMax = Infinity, callsPerSecond = Infinity } = limitsOf(newCall.trunk, direction);
    // Calls that wait bunch up, so a tight limit on their rate would reject them.
    let repeats = 2 * callsMax <= callsPerSecond ? queryRepeatsMax : 0;
    const askFirstOf = (peers: readonly string[]): void => {
      const [peer, ...successors] = peers;
      if (peer === undefined || peer === self) return done(this.decide(query));
      messenger.query([peer], query, (answer) => {
        const verdict = trunkVerdictOf(answer);
        if (verdict !== undefined) return done(verdict);
        counters.count('sip_trunk_limits', 'unanswered');
        askFirstOf(repeats-- > 0 ? peers : successors);
      });
    };
    askFirstOf(tables.ownersOf(hashedShardOf(trunk)));
  }

  /**
   * A slow ingress peer sends a call later than the coordinator has planned. That matters only to a carrier, and it would
   * make incoming calls at exactly the allowed rate exceed the limit.
   */
  #started(shard: string, key: string): void {
    const [channel = '', call = ''] = key.split(' ');
    const nowMs = this.#parts.clock.now();
    const { budget } = this.#channelOf(channel);
    if (splitChannel(channel)[1] === 'outgoing' || budget.delayOf(call, nowMs) === undefined)
      budget.started(call, nowMs - this.#sent.ageMs(shard, key), nowMs);
  }

  #channelOf(name: string): Channel {
    let channel = this.#channels.get(name);
    if (channel === undefined) {
      const budget = new CallBudget(1_000 + (splitChannel(name)[1] === 'outgoing' ? jitterMs : 0));
      const marks = new TokenBucket(extraCallsMax, markedCallsPerSecond, this.#parts.clock.now());
      channel = { budget, marks, rejected: { callsMax: 0, callsPerSecond: 0 } };
      this.#channels.set(name, channel);
    }
    return channel;
  }
}

function keyOf(channel: string, call: string): string {
  return `${channel} ${call}`;
}
