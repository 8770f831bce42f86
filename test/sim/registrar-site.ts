import type { Rules } from '../../src/protocol/dcr/index.ts';
import { parseSipMessage, type SipMessage } from '../../src/protocol/sip/index.ts';
import { publicAddress, type ConfigKeys } from '../../src/testing/configs.ts';
import type { SimulatedPeer } from '../../src/testing/peer.ts';
import { SimulatedCluster } from '../../src/testing/simulated-cluster.ts';

/** Where the servers are: beside each peer on the host's address or on 127.0.0.1, or without a peer. */
export type Mode = 'sidecar' | 'loopback' | 'remote';

const phoneAddress = '198.51.100.1:5062';

function userOf(to = ''): string {
  return /sip:([^@]+)@/.exec(to)?.[1] ?? '';
}

const byCallee: Rules = {
  kind: 'rule',
  sipKey: (subject) => userOf(subject.header('To')),
  httpKey: () => null,
};

function configOf(mode: Mode, peer: string): ConfigKeys {
  const common = { drainQuietMs: 1_000, rampUp: { loadIncreaseFactor: 0.1, periodMs: 1_000 } };
  const list = [1, 2, 3].map((at) => ({ name: `s${at}`, sip: `10.0.2.${at}:5080` }));
  if (mode === 'remote') return { ...common, application: undefined, instances: { list } };
  const host = mode === 'loopback' ? '127.0.0.1' : `10.0.1.${peer.slice(1)}`;
  const sip = { internal: { address: host, port: 5070 } };
  return { ...common, sip, application: { kind: 'upstream', sip: { host, port: 5080 } } };
}

/** Three peers and three registrars that outlive the peers and do not share their bindings. */
export class RegistrarSite {
  readonly cluster: SimulatedCluster<undefined>;
  /** The lifetime of each binding in seconds, by server and user, and then by Contact. */
  readonly #bindings = new Map<string, Map<string, string>>();
  /** The server that last accepted a REGISTER of each user. Bindings elsewhere may have expired by now. */
  readonly #registeredAt = new Map<string, string>();
  /** The server that got the latest INVITE for each user. */
  readonly #calledAt = new Map<string, string>();
  #requestCount = 0;

  constructor(mode: Mode, seed: number, keys: ConfigKeys = {}, rules: Rules = byCallee) {
    this.cluster = new SimulatedCluster(
      {
        seed,
        peers: 3,
        sprayer: 'per-packet',
        rules,
        config: (name) => ({ ...configOf(mode, name), ...keys }),
      },
      (peer) => ({
        application: undefined,
        take: (message, _hop, instance) => this.#serve(peer, message, instance),
        probe: (instance) => (mode === 'loopback' && instance !== peer.name ? 'refused' : 200),
        stop: () => undefined,
      }),
    );
  }

  register(users: readonly string[], expiresSeconds = 3_600, device = 'desk'): void {
    for (const user of users) {
      const headers = [`Contact: <sip:${device}@${phoneAddress}>`, `Expires: ${expiresSeconds}`];
      this.#send('REGISTER', user, `${user}-${device}`, headers);
    }
    this.cluster.clock.run(100);
  }

  /** Calls each user, and returns the servers that got the calls. */
  serversOf(users: readonly string[]): string[] {
    this.#calledAt.clear();
    for (const user of users) this.#send('INVITE', user, `call-${this.#requestCount}`, []);
    this.cluster.clock.run(150);
    return users.map((user) => this.#calledAt.get(user) ?? 'no server');
  }

  /** Calls each user, and returns those whose call did not reach the server that has their registration. */
  unreachable(users: readonly string[]): string[] {
    const servers = this.serversOf(users);
    return users.filter((user, at) => servers[at] !== this.#registeredAt.get(user));
  }

  #send(method: string, user: string, callId: string, headers: readonly string[]): void {
    const number = ++this.#requestCount;
    const lines = [
      `${method} sip:${method === 'REGISTER' ? '' : `${user}@`}example.com SIP/2.0`,
      `Via: SIP/2.0/UDP ${phoneAddress};branch=z9hG4bK${number}`,
      'Max-Forwards: 70',
      `From: <sip:${user}@example.com>;tag=${number}`,
      `To: <sip:${user}@example.com>`,
      `Call-ID: ${callId}`,
      `CSeq: ${number} ${method}`,
      ...headers,
    ];
    this.cluster.network.send(phoneAddress, publicAddress, bytesOf(lines), 'phone');
  }

  #serve(peer: SimulatedPeer<undefined>, bytes: Buffer, server: string): boolean {
    const parsed = parseSipMessage(Buffer.from(bytes));
    if (!parsed.ok) throw new Error(`${server} received a malformed message`);
    const { message } = parsed;
    const isRegister = message.method === 'REGISTER';
    if (!isRegister && message.method !== 'INVITE') return true;
    const user = userOf(message.header('to'));
    (isRegister ? this.#registeredAt : this.#calledAt).set(user, server);
    const response = bytesOf([
      isRegister ? 'SIP/2.0 200 OK' : 'SIP/2.0 486 Busy Here',
      ...['Via', 'From', 'Call-ID', 'CSeq'].flatMap((name) =>
        message.headers(name.toLowerCase()).map((value) => `${name}: ${value}`),
      ),
      `To: ${message.header('to')!};tag=${server}`,
      ...(isRegister ? this.#bind(`${server} ${user}`, message) : []),
    ]);
    this.cluster.clock.after(1, () =>
      peer.run(() => peer.serverSockets.receiveResponse(response, server)),
    );
    return true;
  }

  /** Applies a REGISTER, and returns the Contact headers of its response. */
  #bind(name: string, request: SipMessage): string[] {
    const bindings = this.#bindings.get(name) ?? new Map<string, string>();
    this.#bindings.set(name, bindings);
    const [contact, seconds] = [request.header('contact')!, request.header('expires')!];
    if (seconds === '0') bindings.delete(contact);
    else bindings.set(contact, seconds);
    return [...bindings].map(([uri, expires]) => `Contact: ${uri};expires=${expires}`);
  }
}

function bytesOf(lines: readonly string[]): Buffer {
  return Buffer.from([...lines, 'Content-Length: 0', '', ''].join('\r\n'));
}
