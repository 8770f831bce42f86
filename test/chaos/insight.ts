import { callName } from '../../src/calls/call-names.ts';
import type { SipEvents } from '../../src/sip-proxy/events.ts';
import type { SipMessage } from '../../src/sip/index.ts';
import { peerOf } from '../sim/site/site.ts';
import type { SimulatedDeployment } from '../scenarios/rig/simulated-deployment.ts';
import type { ServerCall } from './server-calls.ts';

/**
 * The facts from inside the peers that keep the exceptions narrow. Real processes do not reveal them, so there the
 * exceptions depend on the faults alone.
 */
export interface Insight {
  /** The requests that a ban has dropped. */
  readonly bannedRequests: readonly Pick<SipMessage, 'method' | 'callId'>[];
  /** Whether any peer had declared an instance down at some time of a period. */
  wasDeclaredDown(instance: string, fromMs: number, toMs: number): boolean;
  /** Whether a server's own peer, or two others of which one had reached it before, found its port closed at some time of a period. */
  wasRefused(instance: string, fromMs: number, toMs: number): boolean;
  /** Whether a peer sent the INVITE of a call to a server, which need not have received it. */
  wasInvited(instance: string, callId: string): boolean;
  /** Whether a peer handled a message of a call at some time of a period. */
  hasHandled(peer: string, callId: string, fromMs: number, toMs: number): boolean;
  /** Returns those of an instance's calls that the peers count, or those that they do not count. */
  selectCounted(calls: readonly ServerCall[], isCounted: boolean): readonly ServerCall[];
  /** Returns the peers that stored the tables of an instance before the first fault. */
  keepersOf(instance: string): readonly string[];
  /** Yields a sentence for each difference between the tables of the peers. */
  tableDifferences(): Iterable<string>;
}

export function noInsight(peers: readonly string[]): Insight {
  return {
    bannedRequests: [],
    wasDeclaredDown: () => true,
    wasRefused: () => false,
    wasInvited: () => false,
    hasHandled: () => true,
    selectCounted: (calls) => calls,
    keepersOf: () => peers,
    tableDifferences: () => [],
  };
}

const sampleMs = 50;

export class SimulatorInsight implements Insight {
  readonly bannedRequests: SipMessage[] = [];
  readonly #deployment: SimulatedDeployment;
  readonly #watched = new WeakSet<SipEvents>();
  /** The times at which each instance was down in the view of some process. */
  readonly #downAtMs = new Map<string, number[]>();
  readonly #closedAt: (readonly [instance: string, atMs: number])[] = [];
  readonly #keepers: ReadonlyMap<string, readonly string[]>;

  constructor(deployment: SimulatedDeployment) {
    this.#deployment = deployment;
    const { tables } = deployment.site.cluster.running[0]!.core;
    this.#keepers = new Map(
      deployment.servers.map(({ name }) => [name, tables.keepersOf(name).map(peerOf)]),
    );
    this.#sample();
  }

  wasDeclaredDown(instance: string, fromMs: number, toMs: number): boolean {
    const times = this.#downAtMs.get(instance) ?? [];
    return times.some((atMs) => fromMs - sampleMs <= atMs && atMs <= toMs + sampleMs);
  }

  wasRefused(instance: string, fromMs: number, toMs: number): boolean {
    return this.#closedAt.some(
      ([name, atMs]) => name === instance && fromMs <= atMs && atMs <= toMs,
    );
  }

  wasInvited(instance: string, callId: string): boolean {
    return this.#deployment.site.cluster.trace.hops.some(
      ({ subject, to, message }) =>
        subject === callId && to === `${instance}-app (UDP)` && message?.method === 'INVITE',
    );
  }

  hasHandled(peer: string, callId: string, fromMs: number, toMs: number): boolean {
    return this.#deployment.site.cluster.trace.hops.some(
      ({ subject, atMs, from, to }) =>
        subject === callId &&
        fromMs <= atMs &&
        atMs <= toMs &&
        [from, to].some((end) => peerOf(end.split(' ')[0]!) === peer),
    );
  }

  selectCounted(calls: readonly ServerCall[], isCounted: boolean): readonly ServerCall[] {
    const { running } = this.#deployment.site.cluster;
    const isKnown = ({ instance, call }: ServerCall): boolean =>
      running.some(({ core }) => core.tracker.of(instance).has(callName(call.callId)));
    return calls.filter((call) => isKnown(call) === isCounted);
  }

  keepersOf(instance: string): readonly string[] {
    return this.#keepers.get(instance) ?? this.#deployment.peers;
  }

  /** All keepers of a shard have the same entries, and no other process has any. */
  *tableDifferences(): Iterable<string> {
    const stores = this.#deployment.site.cluster.running.map(({ name, core: { tables } }) => ({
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

  #watchDrops(events: SipEvents | undefined): void {
    if (events === undefined || this.#watched.has(events)) return;
    this.#watched.add(events);
    const dropped = events.dropped.bind(events);
    events.dropped = (request, reason) => {
      if (reason.startsWith('banned-')) this.bannedRequests.push(request.message);
      dropped(request, reason);
    };
  }

  #sample(): void {
    const { site, servers, nowMs } = this.#deployment;
    for (const { core } of site.cluster.running) this.#watchDrops(core.sip.options?.events);
    const serving = site.cluster.running.filter((it) => !it.isStill && it.core.life.hasJoined);
    for (const { name } of servers) {
      const refused = serving.filter(({ core }) => core.world.sipServers?.closedPortOf(name));
      const hosts = new Set(refused.map((process) => peerOf(process.name)));
      const wasOpen = refused.some(
        ({ core }) => core.world.sipServers?.closedPortOf(name) === 'was-open',
      );
      if (hosts.has(name) || (hosts.size > 1 && wasOpen)) this.#closedAt.push([name, nowMs]);
      const isDown = serving.some(({ view }) => {
        const { status = 'disabled', health } = view.instances.get(name) ?? {};
        return status === 'disabled' || status === 'joining' || health === 'gone';
      });
      if (!isDown) continue;
      if (!this.#downAtMs.has(name)) this.#downAtMs.set(name, []);
      this.#downAtMs.get(name)!.push(nowMs);
    }
    site.cluster.clock.after(sampleMs, () => this.#sample());
  }
}
