import type { KeyDigest } from '../../src/base/key-digest.ts';
import { callName } from '../../src/cluster/calls/call-names.ts';
import type { SipMessage } from '../../src/protocol/sip/index.ts';
import type { SimulatedPeer } from '../../src/testing/peer.ts';
import type { Hop } from '../../src/testing/trace.ts';
import type { SimulatedDeployment } from '../scenarios/rig/simulated-deployment.ts';
import { peerOf } from '../sim/site/site.ts';
import type { ServerCall } from './server-calls.ts';

/**
 * The facts from inside the peers that keep the exceptions narrow. Real processes do not reveal them. A method then
 * returns undefined, and its caller relies on what the parties saw.
 */
export interface Insight {
  /** The requests that a ban has dropped. */
  readonly bannedRequests: readonly Pick<SipMessage, 'method' | 'callId'>[];
  /** Whether the network has dropped a re-INVITE, or a peer has found no connection or no engine for it. */
  wasReInviteLost(callId: string): boolean | undefined;
  /** Whether a message of a call was sent to or by a peer at some time of a period. */
  hasHandled(peer: string, callId: string, fromMs: number, toMs: number): boolean | undefined;
  /**
   * Whether a process has ended by a certain time with the last copy of an entry of an instance's shard. It is the
   * entry of a call, or that of a registration with the call's routing key.
   */
  wasLost(
    table: 'calls' | 'bindings',
    instance: string,
    callId: string,
    toMs: number,
  ): boolean | undefined;
  /** Whether a process has ended with the last copy of an entry whose key begins with a text, in any shard. */
  wasEntryLost(table: string, keyStart: string): boolean | undefined;
  /** Whether a message with a Call-ID has passed between a client and a peer up to a certain time. */
  wasConnected(client: string, peer: string, toMs: number, callId: string): boolean | undefined;
  /** Whether the peers have a call as ringing. */
  isRinging(instance: string, callId: string): boolean | undefined;
  /** Returns the peers at which browsers sent requests at a certain time. */
  webIngressAt(atMs: number): readonly string[] | undefined;
  /** Returns those of an instance's calls that the peers count, or those that they do not count. */
  selectCounted(
    calls: readonly ServerCall[],
    isCounted: boolean,
  ): readonly ServerCall[] | undefined;
  /** Yields a sentence for each difference between the tables of the peers. */
  tableDifferences(): Iterable<string>;
}

export function noInsight(): Insight {
  const unknown = (): undefined => undefined;
  return {
    bannedRequests: [],
    wasReInviteLost: unknown,
    hasHandled: unknown,
    wasLost: unknown,
    wasEntryLost: unknown,
    wasConnected: unknown,
    isRinging: unknown,
    webIngressAt: unknown,
    selectCounted: unknown,
    tableDifferences: () => [],
  };
}

const sampleMs = 50;

type Process = SimulatedPeer<unknown>;

export class SimulatorInsight implements Insight {
  readonly bannedRequests: SipMessage[] = [];
  readonly #deployment: SimulatedDeployment;
  readonly #watched = new WeakSet<Process>();
  /** The routing key of each call, by Call-ID. */
  readonly #keyDigests = new Map<string, KeyDigest>();
  /** The time at which the last copy of an entry was first lost, by shard, table and key. */
  readonly #lostAtMs = new Map<string, number>();

  constructor(deployment: SimulatedDeployment) {
    this.#deployment = deployment;
    this.#sample();
  }

  wasReInviteLost(callId: string): boolean {
    return this.#hops
      .filter(({ subject, message }) => subject === callId && message?.cseqMethod === 'INVITE')
      .filter(({ message }) => message!.cseqNumber > 1)
      .some(({ message, fate, leg }) =>
        message!.isRequest
          ? leg === 'outside' && fate !== 'arrived'
          : /^SIP\/2.0 (?:430|500 No media)/u.test(message!.text),
      );
  }

  hasHandled(peer: string, callId: string, fromMs: number, toMs: number): boolean {
    return this.#hops.some(
      ({ subject, atMs, from, to }) =>
        subject === callId &&
        fromMs <= atMs &&
        atMs <= toMs &&
        [from, to].some((end) => peerOf(end.split(' ')[0]!) === peer),
    );
  }

  wasLost(table: 'calls' | 'bindings', instance: string, callId: string, toMs: number): boolean {
    const key = table === 'calls' ? callName(callId) : this.#keyDigests.get(callId);
    const lostAtMs = this.#lostAtMs.get(`${instance} ${table} ${key}`);
    return lostAtMs !== undefined && lostAtMs <= toMs;
  }

  wasEntryLost(table: string, keyStart: string): boolean {
    return [...this.#lostAtMs.keys()].some((name) => name.includes(` ${table} ${keyStart}`));
  }

  wasConnected(client: string, peer: string, toMs: number, callId: string): boolean {
    return this.#hops
      .filter(({ subject, atMs }) => atMs <= toMs && subject === callId)
      .map(({ from, to }) => [from, to].map((end) => peerOf(end.split(' ')[0]!)))
      .some((ends) => ends.includes(client) && ends.includes(peer));
  }

  isRinging(instance: string, callId: string): boolean {
    return this.#running.some(({ core }) => core.tracker.of(instance).isRinging(callName(callId)));
  }

  webIngressAt(atMs: number): readonly string[] {
    return this.#deployment.visits.flatMap((it) => (it.atMs === atMs ? it.peer : []));
  }

  selectCounted(calls: readonly ServerCall[], isCounted: boolean): readonly ServerCall[] {
    const isKnown = ({ instance, call }: ServerCall): boolean =>
      this.#running.some(({ core }) => core.tracker.of(instance).knows(call.callId));
    return calls.filter((call) => isKnown(call) === isCounted);
  }

  /** All keepers of a shard have the same entries, and no other process has any. */
  *tableDifferences(): Iterable<string> {
    const stores = this.#running.map(({ name, core: { tables } }) => ({
      name,
      tables,
      shards: tables.snapshot(),
    }));
    for (const shard of new Set(stores.flatMap(({ shards }) => [...shards.keys()]))) {
      const keepers = stores[0]!.tables.keepersOf(shard);
      const model = stores.find(({ name }) => name === keepers[0])?.shards.get(shard);
      for (const { name, tables, shards } of stores) {
        if (tables.keepersOf(shard).join() !== keepers.join())
          yield `${name} and ${stores[0]!.name} disagree on the keepers of "${shard}"`;
        const [own, expected] = [shards.get(shard), keepers.includes(name) ? model : undefined];
        for (const entry of new Set([...(own?.keys() ?? []), ...(expected?.keys() ?? [])])) {
          const [value, wanted] = [own?.get(entry), expected?.get(entry)];
          if (value !== wanted)
            yield `${name} has ${value} for ${entry} in "${shard}", and not ${wanted}`;
        }
      }
    }
  }

  get #running(): Process[] {
    return this.#deployment.site.cluster.running;
  }

  get #hops(): readonly Hop[] {
    return this.#deployment.site.cluster.trace.hops;
  }

  #watch(process: Process): void {
    const events = process.core.sip.options?.events;
    if (events === undefined || this.#watched.has(process)) return;
    this.#watched.add(process);
    const original = { ...events };
    const stop = process.stop.bind(process);
    events.dropped = (request, reason) => {
      if (reason.startsWith('banned-')) this.bannedRequests.push(request.message);
      original.dropped(request, reason);
    };
    events.delivering = (request, located, instance) => {
      const { callId } = request.message;
      if (!this.#keyDigests.has(callId)) this.#keyDigests.set(callId, located.keyDigest);
      original.delivering(request, located, instance);
    };
    process.stop = (isSudden) => {
      this.#recordLosses(process);
      stop(isSudden);
    };
  }

  #recordLosses(ending: Process): void {
    const others = this.#running
      .filter((it) => it !== ending)
      .map((it) => it.core.tables.snapshot());
    for (const [shard, entries] of ending.core.tables.snapshot()) {
      for (const [entry, value] of entries) {
        const name = `${shard} ${entry}`;
        if (this.#lostAtMs.has(name) || others.some((it) => it.get(shard)?.get(entry) === value))
          continue;
        this.#lostAtMs.set(name, this.#deployment.nowMs);
      }
    }
  }

  #sample(): void {
    for (const process of this.#running) this.#watch(process);
    this.#deployment.site.cluster.clock.after(sampleMs, () => this.#sample());
  }
}
