import assert from 'node:assert/strict';
import type { ProbePort } from '../../../src/observability/diagnostics/paths/ports.ts';
import type { ConfigKeys } from '../../../src/testing/configs.ts';
import { rulesOf } from '../../protocol/dcr/request.ts';
import type { ClientTransport } from '../../sim/site/peer-sockets.ts';
import { endpointOf, sdpAt } from '../../sim/site/sdp.ts';
import { mediaKeys, relayedTo } from '../../sim/site/simulated-engine.ts';
import { Site, type SiteOptions } from '../../sim/site/site.ts';
import type { Behaviour, Call, Dialog, StrictAgent } from '../../sim/site/strict-agent.ts';
import type { TextMessage } from '../../sim/site/text-message.ts';

const rule = '<request-uri><match>^sip:(room\\d+)@</match></request-uri>';
const rules = rulesOf(`<user-centric-rules><sip-rules>${rule}</sip-rules></user-centric-rules>`);

export interface RecoverySiteOptions extends Partial<Omit<SiteOptions, 'config'>> {
  readonly keys?: ConfigKeys;
  readonly lostCalls?: string;
  readonly isAnchored?: boolean;
  /** The value of `media.recover`. */
  readonly movesMedia?: boolean | 'absent';
}

/** Three peers and three servers whose user agents all send SDP. */
export class RecoverySite {
  readonly site: Site;
  readonly servers: ReadonlyMap<string, StrictAgent>;
  /** The messages that each user agent has received, except probes. */
  readonly received = new Map<StrictAgent, TextMessage[]>();
  /** The names and IP addresses of the hosts that are off. */
  readonly offHosts = new Set<string>();
  behaviour: (request: TextMessage) => Behaviour = () => ({ ringMs: 10 });
  keys: ConfigKeys;

  constructor(options: RecoverySiteOptions = {}) {
    const { keys = {}, lostCalls = 'recover', isAnchored, movesMedia = false, ...rest } = options;
    const recover = movesMedia === 'absent' ? {} : { recover: movesMedia };
    const media = isAnchored ? { ...mediaKeys(2), ...recover } : undefined;
    this.keys = { media, health: { probeCalls: true }, ...keys, sip: { lostCalls, ...keys.sip } };
    this.site = new Site({
      ...{ seed: 1, peers: 3, remoteServers: 3, engines: 2, serverTransport: 'UDP', rules },
      ...{ publicSpread: 'random', serverSpread: 'random', ...rest },
      config: () => this.keys,
    });
    this.servers = this.site.servers;
    for (const server of this.servers.values()) this.#observe(server);
    for (const { name } of this.site.cluster.running) this.#giveHostProbes(name);
    this.run(4_000);
  }

  run(ms: number): void {
    this.site.cluster.clock.run(ms);
  }

  phone(name: string, transport: ClientTransport = 'UDP', address?: string): StrictAgent {
    return this.#observe(this.site.client(name, transport, address));
  }

  /** Lets new phones call a room, and waits until the peers have probed its server. */
  conference(size = 3, room = 'room1', transport: ClientTransport = 'UDP'): Call[] {
    const calls = Array.from({ length: size }, () =>
      this.phone(`phone${this.received.size}`, transport).call(`sip:${room}@example.com`),
    );
    this.run(2_000);
    for (const { status } of calls) assert.equal(status, 200);
    return calls;
  }

  /** Returns the server that has a call, and fails unless there is exactly one dialog. */
  legOf({ callId }: Call): { name: string; server: StrictAgent; dialog: Dialog } {
    const legs = this.legsOf(callId);
    if (legs.length !== 1)
      assert.fail(`${callId} has ${legs.length} legs\n${this.site.cluster.trace.ofCall(callId)}`);
    return legs[0]!;
  }

  legsOf(callId: string) {
    return [...this.servers].flatMap(([name, server]) =>
      server.received
        .filter((it) => it.callId === callId && it.state === 'established')
        .map((dialog) => ({ name, server, dialog })),
    );
  }

  dialogOf(call: Call): Dialog {
    return [...call.dialogs.values()][0]!;
  }

  /** Whether the caller and its server send their audio to each other, directly or through an engine. */
  hasAudio(call: Call): boolean {
    return this.isHeard(this.dialogOf(call));
  }

  isHeard(party: Dialog): boolean {
    const legs = this.legsOf(party.callId);
    return (
      legs.length === 1 &&
      party.state === 'established' &&
      this.areConnected(party, legs[0]!.dialog)
    );
  }

  areConnected(one: Dialog, other: Dialog): boolean {
    const follow = (sdp?: string) => relayedTo(this.site.engines, sdp) ?? endpointOf(sdp);
    return (
      follow(one.remoteSdp) === endpointOf(other.localSdp) &&
      follow(other.remoteSdp) === endpointOf(one.localSdp)
    );
  }

  /** Lets time pass until a condition holds, and returns the time that has taken. */
  until(isMet: () => boolean, limitMs: number, callId = ''): number {
    let waitedMs = 0;
    for (; !isMet(); waitedMs += 100) {
      if (waitedMs >= limitMs)
        assert.fail(`not within ${limitMs} ms\n${this.site.cluster.trace.ofCall(callId)}`);
      this.run(100);
    }
    return waitedMs;
  }

  untilAudio(calls: readonly Call[], limitMs: number): number {
    return this.until(() => calls.every((it) => this.hasAudio(it)), limitMs, calls[0]!.callId);
  }

  /** Ends a server as `kill -9` does. */
  crash(instance: string): void {
    const server = this.servers.get(instance)!;
    server.crash();
    for (const transport of ['UDP', 'TCP'] as const)
      this.site.wire.close(transport, server.address);
    this.site.wire.resetConnections();
  }

  cutPower(instance: string): void {
    const server = this.servers.get(instance)!;
    server.crash();
    this.offHosts.add(server.address.split(':')[0]!).add(instance);
    if (instance.startsWith('p')) this.site.killPeer(instance, 'host');
  }

  /** Starts a server that has ended, and its host. */
  restart(instance: string): void {
    const wasOff = this.offHosts.has(instance);
    this.offHosts.clear();
    this.servers.get(instance)!.start();
    if (wasOff && instance.startsWith('p')) this.startPeer(instance);
  }

  /** Returns the peer that repairs the calls of an instance. */
  ownerOf(instance: string): string {
    return this.site.cluster.running.find(({ core }) => core.tables.owns(instance))!.name;
  }

  startPeer(name: string): void {
    this.site.start(name);
    this.#giveHostProbes(name);
  }

  /** Sends an in-dialog request, and returns its final response. */
  request(dialog: Dialog, method: string, headers: string[] = []): TextMessage {
    let final: TextMessage | undefined;
    dialog.send(method, headers, (status, response) => status >= 200 && (final = response));
    this.until(() => final !== undefined, 5_000, dialog.callId);
    this.run(100);
    return final!;
  }

  /** Gives a side another SDP, with the next version. */
  changeSdp(dialog: Dialog, line: string): void {
    const version = Number(/^o=\S+ \S+ (\d+)/mu.exec(dialog.localSdp!)![1]) + 1;
    dialog.localSdp = `${sdpAt(endpointOf(dialog.localSdp)!, 'RTP/AVP', version)}${line}\r\n`;
  }

  /** Returns the requests of a call that any user agent with this role has received, without retransmissions. */
  requestsAt(role: 'server' | 'party', callId: string, method?: string): TextMessage[] {
    const isServer = (agent: StrictAgent) => [...this.servers.values()].includes(agent);
    const all = [...this.received]
      .filter(([agent]) => isServer(agent) === (role === 'server'))
      .flatMap(([, messages]) => messages)
      .filter((it) => it.status === 0 && it.first('call-id') === callId)
      .filter((it) => it.method === (method ?? it.method));
    return [...new Map(all.map((it) => [`${it.via.branch} ${it.method}`, it])).values()];
  }

  offersOf({ callId }: Call): TextMessage[] {
    return this.requestsAt('server', callId).filter(
      (it) => it.method === 'INVITE' && it.first('x-sailring-recovered') !== '',
    );
  }

  count(name: string, reason: string): number {
    const { running } = this.site.cluster;
    return running.reduce((sum, { counters }) => sum + counters.get(name, reason), 0);
  }

  /** Checks that all CSeq numbers have risen (RFC 3261 section 12.2.2), and that nothing is left of the calls. */
  finish(): void {
    this.run(5_000);
    for (const messages of this.received.values()) {
      const latest = new Map<string, TextMessage>();
      for (const it of messages) {
        if (it.status > 0 || ['ACK', 'CANCEL'].includes(it.method)) continue;
        const dialog = `${it.first('call-id')} ${it.tag('from')} ${it.tag('to')}`;
        const former = latest.get(dialog);
        if (it.tag('to') === undefined || former?.via.branch === it.via.branch) continue;
        assert.ok(it.cseq > (former?.cseq ?? 0) && it.cseq < 2 ** 31, `${it.cseq} in ${dialog}`);
        latest.set(dialog, it);
      }
    }
    assert.equal(this.count('sip_drops', 'defect'), 0);
    assert.deepEqual(
      this.site.engines.flatMap(({ sessions }) => sessions),
      [],
    );
    for (const { core } of this.site.cluster.running)
      for (const name of this.servers.keys()) {
        assert.equal(core.tracker.of(name).size, 0, `${name} has no call`);
        const keys = [...(core.tables.snapshot().get(name)?.keys() ?? [])];
        assert.deepEqual(
          keys.filter((key) => key.startsWith('saved-calls')),
          [],
        );
      }
  }

  #observe(agent: StrictAgent): StrictAgent {
    const messages: TextMessage[] = [];
    this.received.set(agent, messages);
    agent.behaviour = (_, request) => (request.method === 'INVITE' ? this.behaviour(request) : {});
    agent.admits = (it) => it.method === 'OPTIONS' || it.cseq === 0 || messages.push(it) > 0;
    return agent;
  }

  #giveHostProbes(peer: string): void {
    const { world } = this.site.cluster.peer(peer).core;
    const probePort: ProbePort = ({ address }, done) => {
      const isOff = this.offHosts.has(address);
      world.clock.after(isOff ? 2_000 : 1, () =>
        done(isOff ? 'no response' : 'connection refused'),
      );
    };
    Object.assign(world, { probePort });
  }
}
