import assert from 'node:assert/strict';
import type { ConfigKeys } from '../../../src/testing/configs.ts';
import { endpointOf } from './sdp.ts';
import { relayedTo, type SimulatedEngine } from './simulated-engine.ts';
import { Site, type SiteOptions } from './site.ts';
import type { Behaviour, Call, Dialog, StrictAgent } from './strict-agent.ts';
import type { TextMessage } from './text-message.ts';

/** Three peers behind a per-packet sprayer, with two engines, two servers, a phone and a gateway. */
export class MediaSite {
  readonly site: Site;
  readonly engines: readonly [SimulatedEngine, SimulatedEngine];
  readonly servers: StrictAgent[];
  readonly phone: StrictAgent;
  readonly gateway: StrictAgent;
  /** The messages that the servers have received, except probes. */
  readonly atServers: TextMessage[] = [];
  /** The reaction of every callee. */
  behaviour: (request: TextMessage) => Behaviour = () => ({ ringMs: 10 });
  #keys: ConfigKeys;

  constructor(keys: ConfigKeys = {}, options: Partial<SiteOptions> = {}) {
    this.#keys = keys;
    this.site = new Site({
      ...{ seed: 1, peers: 3, remoteServers: 2, engines: 2, serverTransport: 'UDP' },
      ...{ publicSpread: 'random', serverSpread: 'random', ...options },
      config: () => this.#keys,
    });
    this.engines = [this.site.engines[0]!, this.site.engines[1]!];
    this.servers = [...this.site.servers.values()];
    this.phone = this.site.client('phone', 'UDP');
    this.gateway = this.site.client('gateway', 'UDP', '203.0.113.1:5060');
    for (const agent of this.#agents)
      agent.behaviour = (_, request) =>
        request.method === 'INVITE' ? this.behaviour(request) : {};
    for (const server of this.servers)
      server.admits = (message) => message.method === 'OPTIONS' || this.atServers.push(message) > 0;
  }

  get sessionCount(): number {
    return this.engines.flatMap(({ sessions }) => sessions).length;
  }

  run(ms = 100): void {
    this.site.cluster.clock.run(ms);
  }

  reload(keys: ConfigKeys, peers = this.site.cluster.running.map(({ name }) => name)): void {
    this.#keys = keys;
    for (const name of peers) this.site.cluster.reload(name);
  }

  /** Returns the sum of a counter over all peers. */
  count(name: string, reason: string): number {
    return this.site.cluster.running.reduce(
      (sum, { counters }) => sum + counters.get(name, reason),
      0,
    );
  }

  /** Places a call, and lets time pass. */
  call(from = this.phone, uri = 'sip:user@example.com'): Call {
    const call = from.call(uri);
    this.run();
    return call;
  }

  /** Places incoming calls at the same time, and lets time pass. */
  calls(count = 10): Call[] {
    const calls = Array.from({ length: count }, () => this.phone.call('sip:user@example.com'));
    this.run();
    return calls;
  }

  dialogsOf({ callId, dialogs, status }: Call): [caller: Dialog, callee: Dialog] {
    if (status !== 200)
      assert.fail(`${callId} got ${status}\n${this.site.cluster.trace.ofCall(callId)}`);
    const callee = this.#agents
      .flatMap(({ received }) => received)
      .find((it) => it.callId === callId && it.wasAnswered);
    return [[...dialogs.values()][0]!, callee!];
  }

  /** Returns how the media of a call flows in both directions: the name of its engine, `direct` or `silent`. */
  pathOf(call: Call): string {
    const [caller, callee] = this.dialogsOf(call);
    const connects = (follow: (sdp?: string) => string | undefined): boolean =>
      follow(caller.remoteSdp) === endpointOf(callee.localSdp) &&
      follow(callee.remoteSdp) === endpointOf(caller.localSdp);
    if (connects(endpointOf)) return 'direct';
    return (
      this.engines.find((engine) => connects((sdp) => relayedTo([engine], sdp)))?.name ?? 'silent'
    );
  }

  /** Returns the different results of {@link pathOf}, such as `rtp-1,rtp-2`. */
  pathsOf(calls: readonly Call[]): string {
    return [...new Set(calls.map((call) => this.pathOf(call)))].toSorted().join();
  }

  /** Sends a re-INVITE from each caller and then from each callee, and expects 200. */
  reInvite(calls: readonly Call[], waitMs?: number): void {
    for (const side of [0, 1] as const) {
      const statuses = calls.map(() => 0);
      calls.forEach((call, at) =>
        this.dialogsOf(call)[side].send('INVITE', [], (status) => (statuses[at] = status)),
      );
      this.run(waitMs);
      assert.deepEqual(new Set(statuses), new Set([200]));
    }
  }

  /** Hangs up at the two ends in turn, and expects that no session is left and that no peer has logged an error. */
  finish(calls: readonly Call[], waitMs?: number): void {
    calls.forEach((call, at) => this.dialogsOf(call)[at % 2]!.hangUp());
    this.run(waitMs);
    const { trace, running } = this.site.cluster;
    const left = this.engines.flatMap(({ sessions }) => sessions.map(({ callId }) => callId));
    if (left.length > 0)
      assert.fail(`sessions are left: ${left.join()}\n${trace.ofCall(left[0]!)}`);
    assert.deepEqual(
      running.flatMap(({ defects }) => defects),
      [],
    );
  }

  get #agents(): StrictAgent[] {
    return [...this.servers, this.phone, this.gateway];
  }
}
