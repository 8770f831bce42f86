import type { KeyDigest } from '../../src/base/key-digest.ts';
import { callName } from '../../src/calls/call-names.ts';
import { acceptsNewSessions, type ClusterView } from '../../src/cluster/view/index.ts';
import { isOfStandIn } from '../../src/recovery/messages.ts';
import type { SipMessage } from '../../src/sip/index.ts';
import type { SimulatedPeer } from '../../src/testing/peer.ts';
import type { Hop } from '../../src/testing/trace.ts';
import type { SimulatedDeployment } from '../scenarios/rig/simulated-deployment.ts';
import { peerOf } from '../sim/site/site.ts';
import type { ServerCall } from './server-calls.ts';

/** The view of an ingress peer at the moment in which it received or routed a request. */
export interface Routing {
  readonly atMs: number;
  readonly peer: string;
  readonly method: string;
  /** The instances that the peer had declared down. */
  readonly down: readonly string[];
  /** Only the delivery of an initial INVITE has this member. */
  readonly key?: KeyKnowledge;
}

/** What an ingress peer knew about a routing key. */
interface KeyKnowledge {
  readonly digest: KeyDigest;
  /** The instance that the ring and the published entries named, if it accepted new sessions. */
  readonly home: string | undefined;
  /** Whether a use of the routing key, and not the ring, led to `home`. */
  readonly isUsedAtHome: boolean;
  /** The instances whose calls with this routing key were published at this peer. */
  readonly published: readonly string[];
  /** The instances whose calls with this routing key were known to this peer or to one within its reach. */
  readonly withinReach: readonly string[];
}

/**
 * The facts from inside the peers that keep the exceptions narrow. Real processes do not reveal them. A method then
 * returns undefined, and its caller relies on what the parties saw.
 */
export interface Insight {
  /** The requests that a ban has dropped. */
  readonly bannedRequests: readonly Pick<SipMessage, 'method' | 'callId'>[];
  routingsOf(callId: string): readonly Routing[] | undefined;
  /** Whether a SIP message of a call that was sent in a period did not arrive. */
  wasBlocked(callId: string, fromMs: number, toMs: number): boolean | undefined;
  /** Whether a response of a call could not pass a hop in a period. */
  wasResponseStranded(callId: string, fromMs: number, toMs: number): boolean | undefined;
  /** Whether the network has dropped a re-INVITE, or a peer has found no connection or no engine for it. */
  wasReInviteLost(callId: string): boolean | undefined;
  /** Returns the copies of the INVITEs that the peers have sent to repair a call. */
  repairsOf(callId: string): readonly { atMs: number; peer: string; isLost: boolean }[] | undefined;
  /** Returns the peers to which a caller has sent the copies of its INVITE. */
  ingressPeersOf(callId: string): readonly string[] | undefined;
  /** Whether a peer has sent an INVITE to a new destination after it had received the ACK of its 2xx. */
  hasFailedOverAfterAck(callId: string): boolean | undefined;
  /** Returns the time at which a closed port made a server give up its BYE (RFC 3261 section 18.4). */
  refusedByeAtMs(instance: string, callId: string): number | undefined;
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
    routingsOf: unknown,
    wasBlocked: unknown,
    wasResponseStranded: unknown,
    wasReInviteLost: unknown,
    repairsOf: unknown,
    ingressPeersOf: unknown,
    hasFailedOverAfterAck: unknown,
    refusedByeAtMs: unknown,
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
  readonly #routings = new Map<string, Routing[]>();
  /** The time at which the last copy of an entry was first lost, by shard, table and key. */
  readonly #lostAtMs = new Map<string, number>();

  constructor(deployment: SimulatedDeployment) {
    this.#deployment = deployment;
    this.#sample();
  }

  routingsOf(callId: string): readonly Routing[] {
    return this.#routings.get(callId) ?? [];
  }

  wasBlocked(callId: string, fromMs: number, toMs: number): boolean {
    return this.#failedHops(callId, fromMs, toMs).some(({ leg }) => leg === 'outside');
  }

  wasResponseStranded(callId: string, fromMs: number, toMs: number): boolean {
    return this.#failedHops(callId, fromMs, toMs).some(
      ({ message }) => message?.isRequest === false,
    );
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

  repairsOf(callId: string): ReturnType<Insight['repairsOf']> {
    return this.#hops
      .filter(({ subject, leg }) => subject === callId && leg === 'outside')
      .filter(({ message }) => message?.method === 'INVITE' && isOfStandIn(message))
      .map(({ atMs, from, fate }) => ({ atMs, peer: peerOf(from), isLost: fate !== 'arrived' }));
  }

  ingressPeersOf(callId: string): readonly string[] {
    return this.#hops
      .filter(({ subject, message }) => subject === callId && message?.method === 'INVITE')
      .filter(({ from, message }, _, [first]) => from === first!.from && !message!.toTag)
      .map(({ to }) => peerOf(to.split(' ')[0]!));
  }

  hasFailedOverAfterAck(callId: string): boolean {
    const hops = this.#hops.filter(({ subject }) => subject === callId);
    const invites = hops.filter(({ message }) => message?.method === 'INVITE' && !message.toTag);
    const [first] = invites;
    const ack = hops.find(
      ({ message, from, to, fate }) =>
        message?.method === 'ACK' &&
        message.topVia?.branch !== first?.message?.topVia?.branch &&
        from === first?.from &&
        to === first.to &&
        fate === 'arrived',
    );
    return invites
      .filter((hop) => hop === invites.find(({ to }) => to === hop.to))
      .some(({ from, atMs }) => from === ack?.to.split(' ')[0] && atMs > ack.atMs);
  }

  refusedByeAtMs(instance: string, callId: string): number | undefined {
    return this.#hops
      .filter(({ subject, message }) => subject === callId && message?.method === 'BYE')
      .find(({ from, fate }) => from === `${instance}-app` && fate === 'refused')?.atMs;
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
    const digest = this.routingsOf(callId).find(({ key }) => key)?.key?.digest;
    const key = table === 'calls' ? callName(callId) : digest;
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

  #failedHops(callId: string, fromMs: number, toMs: number): Hop[] {
    return this.#hops.filter(
      ({ subject, atMs, fate }) =>
        subject === callId && fromMs <= atMs && atMs <= toMs && fate !== 'arrived',
    );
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
    events.received = (request) => {
      this.#recordRouting(process, request.message);
      original.received(request);
    };
    events.delivering = (request, located, instance) => {
      const { method, toTag } = request.message;
      const isInitial = method === 'INVITE' && toTag === undefined;
      this.#recordRouting(process, request.message, isInitial ? located.keyDigest : undefined);
      original.delivering(request, located, instance);
    };
    process.stop = (isSudden) => {
      this.#recordLosses(process);
      stop(isSudden);
    };
  }

  #recordRouting(process: Process, { callId, method }: SipMessage, digest?: KeyDigest): void {
    const { servers, nowMs: atMs } = this.#deployment;
    const down = servers.map(({ name }) => name).filter((name) => isDown(name, process.view));
    const key = digest && { key: this.#knowledgeOf(process, digest) };
    this.#routings.set(callId, [
      ...this.routingsOf(callId),
      { atMs, peer: peerOf(process.name), method, down, ...key },
    ]);
  }

  #knowledgeOf({ name, core, view }: Process, digest: KeyDigest): KeyKnowledge {
    const { keyOverrides } = core.affinity;
    const home = keyOverrides.homeOf(digest, view) ?? keyOverrides.ownerOf(digest, view) ?? '';
    const holds = keyOverrides.holds.of(digest).filter(({ basis }) => basis === 'calls');
    const reached = this.#running.filter(
      (it) => it.name === name || core.world.links.isUp(it.name),
    );
    const withinReach = reached.flatMap(({ core: { affinity, world } }) =>
      [...affinity.keys.values()].filter((keys) => keys.get(digest, world.clock.now())?.calls),
    );
    return {
      digest,
      home: acceptsNewSessions(view, home) ? home : undefined,
      isUsedAtHome: home !== keyOverrides.ownerOf(digest, view),
      published: holds.map(({ instance }) => instance),
      withinReach: withinReach.map(({ instance }) => instance),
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

function isDown(instance: string, { instances }: ClusterView): boolean {
  const { status = 'disabled', health } = instances.get(instance) ?? {};
  return status === 'disabled' || status === 'joining' || health === 'gone';
}
