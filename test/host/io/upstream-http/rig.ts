import assert from 'node:assert/strict';
import { randomUUID } from 'node:crypto';
import { createSocket, type Socket as UdpSocket } from 'node:dgram';
import { once } from 'node:events';
import { connect, createServer, type AddressInfo, type Server, type Socket } from 'node:net';
import type { TestContext } from 'node:test';
import { Counters } from '../../../../src/base/counters.ts';
import { healthDefaults } from '../../config/defaults.ts';
import { healthLimits } from '../../../../src/cluster/availability/limits.ts';
import {
  MonitoredSipServers,
  type SipServersOptions,
} from '../../../../src/host/core/sip-servers.ts';
import type { SipServer } from '../../../../src/host/io/upstream-sip/server.ts';
import {
  UpstreamSip,
  type UpstreamSipOptions,
} from '../../../../src/host/io/upstream-sip/upstream-sip.ts';
import type { Arrival } from '../../../../src/proxy/sip-proxy/arrival.ts';
import { buildResponse, parseSipMessage } from '../../../../src/protocol/sip/index.ts';
import { Clock } from '../../../../src/testing/clock.ts';
import { Inbox, RecordingMirror } from '../sip/sip-rig.ts';

/** Counters that tell a test what they count, so that it can wait for it. */
export class WatchedCounters extends Counters {
  readonly counted: Inbox<string> = new Inbox<string>();

  override count(name: string, reason: string, by = 1): void {
    super.count(name, reason, by);
    this.counted.put(`${name} ${reason}`);
  }
}

/** Options, and those of the only server. */
export type RigOptions = Partial<
  UpstreamSipOptions & Pick<SipServersOptions, 'healthChanged'> & Omit<SipServer, 'port'>
> & {
  readonly port: number;
};

/** Name of its instance. */
export const instance = 'peer-1';

interface Received {
  readonly text: string;
  readonly arrival: Arrival;
}

/** The SIP sockets of an upstream application at 127.0.0.1, with what came in on them. */
export class UpstreamRig {
  readonly counters: WatchedCounters = new WatchedCounters();
  readonly mirror: RecordingMirror = new RecordingMirror();
  readonly requests: Inbox<Received> = new Inbox<Received>();
  readonly responses: Inbox<string> = new Inbox<string>();
  readonly refused: Inbox<string> = new Inbox<string>();
  readonly logged: object[] = [];
  readonly sockets: UpstreamSip;
  readonly sip: MonitoredSipServers;
  /** Instances of whose servers the responses are. */
  readonly responders: unknown[] = [];
  /** What became of the server, each time. */
  readonly health: unknown[] = [];
  readonly clock: Clock = new Clock();

  constructor(options: RigOptions) {
    const { port, host = '127.0.0.1', transport = 'udp', extraServerNodes = [] } = options;
    const common = {
      counters: this.counters,
      log: { info: () => undefined, warn: (details: object) => this.logged.push(details) },
    };
    this.sockets = new UpstreamSip({
      ...common,
      local: { address: '127.0.0.1', port: 0 },
      mirror: this.mirror,
      now: this.clock.now,
      request: (message, arrival) =>
        this.requests.put({ text: message.toString('latin1'), arrival }),
      response: (message, from) => {
        this.responders.push(from);
        this.responses.put(message.toString('latin1'));
      },
      refused: (message) => this.refused.put(message.toString('latin1')),
      ...options,
    });
    this.sip = new MonitoredSipServers({
      ...common,
      sockets: this.sockets,
      own: { instance, host, port, transport, extraServerNodes },
      withSettings: (server) => server,
      health: options.health ?? healthDefaults,
      healthChanged: options.healthChanged ?? ((name) => this.health.push(this.sip.healthOf(name))),
      clock: this.clock,
      newToken: randomUUID,
    });
  }

  /** Port of both sockets. */
  get port(): number {
    return Number(this.sip.localAddress.split(':').at(-1));
  }

  /** Lets time pass by so much; `setInterval` must be mocked. */
  pass(t: TestContext, ms: number): void {
    for (const endMs = this.clock.nowMs + ms; this.clock.nowMs < endMs;) {
      this.clock.run(healthLimits.tickMs);
      t.mock.timers.tick(healthLimits.tickMs);
    }
  }

  /** Waits until this has been counted. */
  async counted(what: string): Promise<void> {
    while ((await this.counters.counted.take()) !== what);
  }
}

export async function started(t: TestContext, options: RigOptions): Promise<UpstreamRig> {
  const rig = new UpstreamRig(options);
  await rig.sip.start();
  t.after(() => rig.sip.stop());
  return rig;
}

/** A response of the application to a request that it got. */
export function answerTo(text: string, status: number): Buffer {
  const parsed = parseSipMessage(Buffer.from(text, 'latin1'));
  assert.ok(parsed.ok);
  return buildResponse(parsed.message, { status, toTag: 'to1' });
}

/** A UDP socket of the application. */
export async function udpNode(t: TestContext, address: string, port = 0): Promise<UdpSocket> {
  const socket = createSocket(address.includes(':') ? 'udp6' : 'udp4');
  t.after(() => socket.close());
  socket.bind(port, address);
  await once(socket, 'listening');
  return socket;
}

/** A TCP port of the application, with the connections that it accepted. */
export async function tcpNode(
  t: TestContext,
  port = 0,
): Promise<{ server: Server; port: number; accepted: Inbox<Socket> }> {
  const accepted = new Inbox<Socket>();
  const server = createServer((socket) => {
    t.after(() => socket.destroy());
    socket.on('error', () => undefined);
    accepted.put(socket);
  });
  t.after(() => server.close());
  server.listen(port, '127.0.0.1');
  await once(server, 'listening');
  return { server, port: (server.address() as AddressInfo).port, accepted };
}

/** The next datagram, as text. */
export async function datagram(socket: UdpSocket): Promise<string> {
  const [bytes] = (await once(socket, 'message')) as [Buffer];
  return bytes.toString('latin1');
}

/** A connection from the application to its peer. */
export async function dial(t: TestContext, port: number): Promise<Socket> {
  const socket = connect({ host: '127.0.0.1', port });
  t.after(() => socket.destroy());
  socket.on('error', () => undefined);
  await once(socket, 'connect');
  return socket;
}
