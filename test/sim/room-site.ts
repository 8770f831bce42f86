import assert from 'node:assert/strict';
import { uriReader } from '../../src/cluster/routing/rule-subjects.ts';
import { readRulesText } from '../../src/host/io/rules/index.ts';
import type {
  CreateApplication,
  EmbeddedApplication,
  Session,
} from '../../src/sessions/module/interface.ts';
import type { ReplicatedStore } from '../../src/sessions/replication/index.ts';
import { overviewSource } from '../../src/observability/status/cluster-overview.ts';
import { overviewLimits } from '../../src/observability/status/limits.ts';
import { overview as shape, type Overview } from '../../src/observability/status/shape.ts';
import { SimulatedBrowser } from '../../src/testing/browser.ts';
import type { Call } from '../../src/testing/interface.ts';
import { hostModule, moduleConfig, type HostedModule } from '../../src/testing/module-host.ts';
import { SimulatedPhone } from '../../src/testing/phone.ts';
import { SimulatedCluster } from '../../src/testing/simulated-cluster.ts';
import { VirtualTime } from '../../src/testing/virtual-time.ts';

const rules = `<user-centric-rules>
  <sip-rules><request-uri><match>^sip:([a-z0-9]+)@</match></request-uri></sip-rules>
  <http-rules><request-uri><match>[?]key=([a-z0-9]+)</match></request-uri></http-rules>
</user-centric-rules>`;

export function range(length: number, prefix = ''): string[] {
  return Array.from({ length }, (_, at) => `${prefix}${at}`);
}

/** The handlers that a test adds to the module. Each also gets the name of its instance. */
export type RoomHandlers = Partial<
  Record<'resumed' | 'alarm' | 'ended', (session: Session, instance: string) => void>
>;

async function* silence(signal: AbortSignal): AsyncGenerator<Uint8Array> {
  yield Buffer.from(':\n\n');
  await new Promise((resolve) => signal.addEventListener('abort', resolve));
}

/** Stores a value for each POST, WebSocket and initial SIP request. */
function roomModule(handlers: RoomHandlers): CreateApplication {
  return ({ instance }): EmbeddedApplication => ({
    http(request) {
      const { pathname, searchParams } = new URL(request.target, 'http://example.com');
      if (pathname === '/untouched') return { status: 204 };
      const { session, method, isWebSocket, signal } = request;
      const { size = 10_000, alarm, caught } = Object.fromEntries(searchParams);
      try {
        if (method === 'POST' || isWebSocket) session.set('value', 'x'.repeat(Number(size)));
      } catch (error) {
        if (caught === undefined) throw error;
        return { status: Number(caught) };
      }
      if (alarm !== undefined) session.setAlarm('due', Date.now() + Number(alarm));
      if (isWebSocket) return { status: 101, webSocket: () => undefined };
      if (pathname === '/events')
        return {
          status: 200,
          headers: [['Content-Type', 'text/event-stream']],
          body: silence(signal),
        };
      const has = (session.get('value') ?? session.get('caller')) !== undefined;
      return { status: 200, body: JSON.stringify({ instance, has, key: session.key }) };
    },
    sip(request) {
      if (request.method === 'ACK' || request.dialog) return;
      request.session.set('caller', 'x'.repeat(1_000));
      if (request.method === 'INVITE') request.accept();
      else request.respond({ status: 200 });
    },
    resumed: (session) => handlers.resumed?.(session, instance),
    alarm: (session) => handlers.alarm?.(session, instance),
    ended: ({ session }) => handlers.ended?.(session, instance),
  });
}

/** Peers with a module whose rooms are reached as `/?key=NAME` and `sip:NAME@example.com`. */
export class RoomSite {
  readonly cluster: SimulatedCluster<HostedModule>;
  readonly time: VirtualTime;
  /** A client that stores no cookies. */
  readonly browser: SimulatedBrowser;
  readonly warnings: string[] = [];
  readonly #phone: SimulatedPhone;

  constructor(handlers: RoomHandlers, peers: number) {
    const loaded = readRulesText(rules, 'rules', { uris: uriReader, numbers: { resolve: String } });
    assert.ok(loaded.ok);
    const host = hostModule(roomModule(handlers), () => undefined);
    const cluster = new SimulatedCluster<HostedModule>(
      { seed: 1, sprayer: 'per-packet', peers, config: moduleConfig, rules: loaded.rules },
      (peer) => {
        Object.assign(peer.core.world.log, {
          warn: (_: object, message: string) => this.warnings.push(message),
        });
        return host(peer);
      },
    );
    this.cluster = cluster;
    this.time = new VirtualTime(cluster.clock);
    this.browser = new SimulatedBrowser(cluster, this.time, false);
    this.#phone = new SimulatedPhone(
      'sip:ann@192.0.2.1',
      this.time,
      (it) => cluster.phone(it),
      () => false,
    );
  }

  static async start(handlers: RoomHandlers = {}, peers = 3): Promise<RoomSite> {
    const site = new RoomSite(handlers, peers);
    await site.time.run(100);
    return site;
  }

  get stores(): ReplicatedStore[] {
    return this.cluster.running.map(({ application }) => application.sessions);
  }

  store(name: string): ReplicatedStore {
    return this.cluster.peer(name).application.sessions;
  }

  count(reason: string): number {
    return this.cluster.running.reduce((sum, it) => sum + it.counters.get('sessions', reason), 0);
  }

  async write(room: string, size = 10_000): Promise<number> {
    return (await this.browser.fetch(`/?key=${room}&size=${size}`, { method: 'POST' })).status;
  }

  async read(room: string, query = ''): Promise<{ instance: string; has: boolean; key: string }> {
    const response = await this.browser.fetch(`/?key=${room}${query}`);
    assert.equal(response.status, 200);
    return (await response.json()) as { instance: string; has: boolean; key: string };
  }

  async primaryOf(room: string): Promise<string> {
    return (await this.read(room)).instance;
  }

  /** Returns those rooms that have no value. */
  async missing(rooms: readonly string[]): Promise<string[]> {
    const missing: string[] = [];
    for (const room of rooms) if (!(await this.read(room)).has) missing.push(room);
    return missing;
  }

  async call(room: string): Promise<Call> {
    const call = this.#phone.call(`sip:${room}@example.com`);
    await this.time.run(100);
    assert.equal(call.state, 'established', room);
    return call;
  }

  async message(room: string): Promise<number> {
    return (await this.#phone.send({ method: 'MESSAGE', uri: `sip:${room}@example.com` })).status;
  }

  /** Kills a peer, and waits until the others have taken its sessions over. */
  async crash(name: string): Promise<void> {
    this.cluster.kill(name, 'process', 3_000);
    await this.time.run(8_000);
  }

  async overview(): Promise<Overview> {
    const { world, monitor } = this.cluster.running[0]!.core;
    const { clock, counters, links } = world;
    const gathered = overviewSource({ clock, counters, links, monitor })({ hasHistory: false });
    await this.time.run(overviewLimits.reportTimeoutMs);
    return shape.parse(await gathered);
  }

  async problems(): Promise<string> {
    const { problems } = await this.overview();
    return problems.map(({ severity, text }) => `${severity}: ${text}`).join('\n');
  }
}
