import { BoundedCache } from '../../base/bounded-cache.ts';
import type { Clock } from '../../base/clock.ts';
import type { Counters } from '../../base/counters.ts';
import { Timer } from '../../base/timer.ts';
import {
  globalShard,
  type SharedTable,
  type SharedTables,
  type TableChange,
} from '../tables/index.ts';
import type { ClusterView } from '../view/index.ts';
import { hash64, type SipMessage } from '../../protocol/sip/index.ts';
import { callName, inviteOf } from './call-names.ts';
import { at, hasTrunk, isAnswered, type Call } from './call-state.ts';
import type { CallTracker } from './call-tracker.ts';
import { legOf, stages, type Stage } from './legs.ts';
import { callCountLimits, dialogLimits, probeLimits } from './limits.ts';
import { channelOf, channelOfLeg, occupiedChannels, splitChannel } from './trunk-legs.ts';

/*
 * Counts the calls on each trunk for the whole cluster.
 *
 * The ingress peer adds the trunk to the call in the call tracker (trunk-legs.ts). The owner of each instance's shard
 * counts the calls with each trunk, and publishes the numbers to all peers, which add them up. Nothing is incremented or
 * decremented by a SIP message, so a call stops counting whenever the tracker ends it, and a lost report is repaired.
 */

export interface TrunkCallsParts {
  readonly clock: Clock;
  readonly counters: Counters;
  readonly view: () => ClusterView;
  readonly tables: SharedTables;
  readonly tracker: CallTracker;
}

/** The part that enforces `callsMax`, and therefore needs the counts of some channels at once. */
export interface CallsMaxWatcher {
  callsMaxOf(channel: string): number | undefined;
  /** Receives the `callName` of each call that the count of a channel has begun to include. */
  counted(channel: string, calls: readonly string[]): void;
}

/** The calls of one instance on one channel, and the names of those that have begun since the previous report. */
type Report = readonly [calls: number, begun: readonly string[]];

/** The members of a request in the pipeline that show its trunk. */
interface TrunkRequest {
  readonly message: SipMessage;
  readonly sender: string | undefined;
  readonly trunk: { readonly name: string } | undefined;
  readonly route?: object | undefined;
}

export class TrunkCalls {
  watcher: CallsMaxWatcher | undefined;
  readonly #parts: TrunkCallsParts;
  readonly #reports: SharedTable<Report>;
  /** The calls in the shards that this peer keeps, by {@link keyOf}. */
  readonly #kept = new Map<string, number>();
  /** The published calls by channel and instance. */
  readonly #published = new Map<string, Map<string, number>>();
  /** The reports that are due at once, by {@link keyOf}, with the calls that have begun and the highest count meanwhile. */
  readonly #due = new Map<string, [begun: string[], peak: number]>();
  /** The instance to which this peer last delivered each recent INVITE from a trunk. */
  readonly #deliveredTo = new BoundedCache<string>(dialogLimits.ringingMax);
  /** The trunks to which this peer has sent each recent INVITE with a route, in their order. */
  readonly #sentTo = new BoundedCache<readonly string[]>(dialogLimits.ringingMax);
  readonly #nearLimitUntilMs = new Map<string, number>();
  readonly #dueTimer: Timer;
  readonly #reviewTimer: Timer;
  #reportedAtMs = -Infinity;

  constructor(parts: TrunkCallsParts) {
    const { clock, counters, tables } = parts;
    const { sharedLifeMs, reportIntervalMs } = callCountLimits;
    this.#parts = parts;
    this.#reports = tables.define<Report>({
      name: 'trunk-calls',
      entriesMax: dialogLimits.historyMax,
      onEvicted: () => counters.count('sip_trunk_limits', 'table-full'),
      lifeMs: ([calls]) => (calls > 0 ? sharedLifeMs : reportIntervalMs),
      onChange: ({ key, value }) => this.#received(key, value),
    });
    this.#dueTimer = new Timer(clock, () => this.#publishDue());
    this.#reviewTimer = new Timer(clock, () => this.#review());
  }

  /** Returns the calls on a channel. The calls of a server that is down or has left do not count. */
  callsOn(channel: string): number {
    const { instances } = this.#parts.view();
    let sum = 0;
    for (const [name, calls] of this.#published.get(channel) ?? []) {
      const instance = instances.get(name);
      if (instance !== undefined && instance.health !== 'gone') sum += calls;
    }
    return sum;
  }

  /** Counts only the shards that this peer keeps, but without waiting for the reports of their owners. */
  keptOn(channel: string): number {
    let sum = 0;
    for (const { name, health } of this.#parts.view().instances.values())
      if (health !== 'gone') sum += this.#kept.get(keyOf(channel, name)) ?? 0;
    return sum;
  }

  /**
   * Whether a call occupies a channel that has lately been close to its `callsMax`. The first calls that turn out to be
   * over lower the count, which must not spare the others their probe.
   */
  isNearLimit(call: Call): boolean {
    const nowMs = this.#parts.clock.now();
    return channelsOf(call).some((channel) => {
      const callsMax = this.watcher?.callsMaxOf(channel) ?? Infinity;
      if (this.callsOn(channel) >= probeLimits.trunkShare * callsMax)
        this.#nearLimitUntilMs.set(channel, nowMs + probeLimits.doubtMs);
      return nowMs < (this.#nearLimitUntilMs.get(channel) ?? 0);
    });
  }

  /** Returns the trunks of a call that have reached their `callsMax`. */
  fullTrunksOf(call: Call): string[] {
    return channelsOf(call)
      .filter((channel) => this.callsOn(channel) >= (this.watcher?.callsMaxOf(channel) ?? Infinity))
      .map((channel) => splitChannel(channel)[0]);
  }

  /** Implements `SipEvents.delivering`. After a failover, a silent instance still tracks the call, but without its trunk. */
  delivering({ message, trunk }: TrunkRequest, _located: unknown, instance: string): void {
    if (trunk === undefined || !isNewCall(message)) return;
    const [name, invite] = [callName(message.callId), inviteOf(message)];
    const former = this.#deliveredTo.peek(name + invite);
    if (former === instance) return;
    this.#deliveredTo.set(name + invite, instance);
    const isUrgent = this.#hasCallsMax(channelOf(trunk.name, 'incoming'));
    const { tracker } = this.#parts;
    const add = (to: string, stage: Stage): void =>
      tracker.of(to).addTrunkLeg(name, legOf('i', invite, stage) + trunk.name, isUrgent);
    if (former !== undefined) add(former, stages.rejected);
    add(instance, stages.trying);
  }

  /** Implements `SipEvents.sent`. A call that fails over to another trunk frees its channel on the former one. */
  sent(
    { message, sender, route }: TrunkRequest,
    _destination: string,
    trunk: string | undefined,
  ): void {
    if (trunk === undefined || sender === undefined || !isNewCall(message)) return;
    const [name, invite] = [callName(message.callId), inviteOf(message)];
    const add = (to: string, id: string, stage: Stage): void => {
      const isUrgent = this.#hasCallsMax(channelOf(to, 'outgoing'));
      this.#parts.tracker.of(sender).addTrunkLeg(name, legOf('o', id, stage) + to, isUrgent);
    };
    const earlier = (route && this.#sentTo.peek(name + invite)) ?? [];
    // A leg that has ended cannot be opened again, so the return to a slow trunk begins a leg with another ID.
    const idAt = (to: string, before: readonly string[]): string =>
      before.includes(to) ? hash64(`${invite} ${before.length}`) : invite;
    const former = earlier.at(-1);
    const before = former === trunk ? earlier.slice(0, -1) : earlier;
    if (route !== undefined) this.#sentTo.set(name + invite, [...before, trunk]);
    if (former !== undefined && former !== trunk)
      add(former, idAt(former, earlier.slice(0, -1)), stages.rejected);
    add(trunk, idAt(trunk, before), stages.trying);
  }

  /** Updates the counts after a change in the call tracker. */
  changed(change: TableChange<Call>): void {
    const { shard: instance, key: name, value, before } = change;
    const [now, earlier] = [channelsOf(value), channelsOf(before)];
    for (const channel of now)
      if (!earlier.includes(channel)) this.#add(channel, instance, name, 1);
    for (const channel of earlier)
      if (!now.includes(channel)) this.#add(channel, instance, name, -1);
    this.#reportUncounted(change, [...now, ...namedChannelsOf(before)]);
  }

  ended(change: TableChange<Call>): void {
    // A trunk leg that has overtaken its INVITE is not live either, but will still be counted.
    if (change.value?.[at.legs] !== '')
      this.#reportUncounted(change, namedChannelsOf(change.before));
  }

  /** A call can leave a channel before the owner learns of it. The report must still name it, so that its reservation ends. */
  #reportUncounted({ shard, key, value }: TableChange<Call>, reported: readonly string[]): void {
    for (const channel of namedChannelsOf(value))
      if (!reported.includes(channel)) this.#add(channel, shard, key, 0);
  }

  stop(): void {
    this.#dueTimer.stop();
    this.#reviewTimer.stop();
  }

  #hasCallsMax(channel: string): boolean {
    return this.watcher?.callsMaxOf(channel) !== undefined;
  }

  #add(channel: string, instance: string, name: string, change: 1 | 0 | -1): void {
    const key = keyOf(channel, instance);
    const calls = (this.#kept.get(key) ?? 0) + change;
    if (calls === 0) this.#kept.delete(key);
    else this.#kept.set(key, calls);
    this.#scheduleReview();
    if (!this.#hasCallsMax(channel) || !this.#parts.tables.owns(instance)) return;
    const [begun = [], peak = calls - change] = this.#due.get(key) ?? [];
    // A new owner receives all calls of its shard at once, and only recent ones can have a reservation.
    if (change >= 0 && begun.length < callCountLimits.trunkReportNamesMax) begun.push(name);
    this.#due.set(key, [begun, Math.max(peak, calls)]);
    this.#dueTimer.noLaterThan(this.#reportedAtMs + callCountLimits.trunkReportIntervalMs);
  }

  #publishDue(): void {
    this.#reportedAtMs = this.#parts.clock.now();
    for (const [key, due] of this.#due) this.#publish(key, ...due);
    this.#due.clear();
  }

  /** Publishes the counts of the other channels, and corrects those that a former owner has left behind. */
  #review(): void {
    const published = Array.from(this.#reports.entriesOf(globalShard), ([key]) => key);
    const keys = new Set([...this.#kept.keys(), ...published]);
    for (const key of keys) if (!this.#due.has(key)) this.#publish(key, []);
    if (keys.size > 0) this.#scheduleReview();
  }

  #scheduleReview(): void {
    this.#reviewTimer.noLaterThan(this.#parts.clock.now() + callCountLimits.reportIntervalMs);
  }

  #publish(key: string, begun: readonly string[], peak = 0): void {
    const { tables } = this.#parts;
    const [, instance] = splitKey(key);
    if (!tables.owns(instance)) return;
    const [known = 0] = this.#reports.get(globalShard, key) ?? [];
    const kept = this.#kept.get(key) ?? 0;
    // A new owner may lower a count only after it has received the calls in it.
    const calls = peak >= known || tables.isCaughtUp(instance) ? kept : Math.max(kept, known);
    const isOld = this.#reports.ageMs(globalShard, key) > callCountLimits.sharedLifeMs / 2;
    if (calls !== known || begun.length > 0 || (calls > 0 && isOld))
      this.#reports.set(globalShard, key, [calls, begun]);
  }

  #received(key: string, [calls, begun]: Report = [0, []]): void {
    const [channel, instance] = splitKey(key);
    const byInstance = this.#published.get(channel) ?? new Map<string, number>();
    if (calls === 0) byInstance.delete(instance);
    else byInstance.set(instance, calls);
    if (byInstance.size === 0) this.#published.delete(channel);
    else this.#published.set(channel, byInstance);
    this.watcher?.counted(channel, begun);
    this.#scheduleReview();
  }
}

export function isNewCall({ method, toTag }: SipMessage): boolean {
  return method === 'INVITE' && toTag === undefined;
}

export function channelsOf(call: Call | undefined): string[] {
  return call && hasTrunk(call) ? occupiedChannels(call[at.trunkLegs]!, isAnswered(call)) : [];
}

/** Returns the channels that a call occupies or has left. */
function namedChannelsOf(call: Call | undefined): string[] {
  return call?.[at.trunkLegs]?.map(channelOfLeg) ?? [];
}

function keyOf(channel: string, instance: string): string {
  return `${channel} ${instance}`;
}

function splitKey(key: string): [channel: string, instance: string] {
  const space = key.indexOf(' ');
  return [key.slice(0, space), key.slice(space + 1)];
}
