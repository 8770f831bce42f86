import { isIP, type Socket, connect } from 'node:net';
import { formatHostPort, plainAddress } from '../../../base/network.ts';
import { parseHostPort } from '../../config/address.ts';
import { sprayerLimits } from './limits.ts';
import { rejectSelfConnection } from '../self-connection.ts';
import type { Candidate } from './rotation.ts';

/** An address that connections and datagrams go to. */
export interface Endpoint {
  readonly host: string;
  readonly port: number;
  /** The `host:port` form, which can be compared with the formatted source of a datagram. */
  readonly text: string;
}

/** @throws TypeError when the text is not ip:port */
export function parseEndpoint(text: string): Endpoint {
  const parsed = parseHostPort(text);
  if (parsed === undefined || isIP(parsed.host) === 0) throw new TypeError(`not ip:port: ${text}`);
  return { ...parsed, text: formatHostPort(parsed.host, parsed.port) };
}

/**
 * Returns the address from which the sprayer must send for a client, or undefined if the kernel may choose. On loopback
 * the sprayer can use the client's own address, so that a peer tells a stand-in for a carrier from a phone.
 */
export function sourceFor(client: string | undefined, { host }: Endpoint): string | undefined {
  const isOtherLoopback = client?.startsWith('127.') === true && client !== '127.0.0.1';
  return isOtherLoopback && host.startsWith('127.') ? client : undefined;
}

/**
 * One peer behind the sprayer. Its health check is an idle TCP connection to its SIP port: the kernel closes the
 * connection as soon as the process dies, and the reconnect is then refused. It carries no data but a PROXY header.
 */
export class Target implements Candidate {
  readonly sip: Endpoint;
  readonly http: Endpoint;
  readonly #expectsProxyHeader: boolean;
  #isAlive = true;
  #isRefusing = false;
  #returnedAtMs = -Infinity;
  #watch: Socket | undefined;
  #retry: NodeJS.Timeout | undefined;
  #isStopped = false;

  constructor(sip: string, http: string, expectsProxyHeader = false) {
    this.#expectsProxyHeader = expectsProxyHeader;
    this.sip = parseEndpoint(sip);
    this.http = parseEndpoint(http);
  }

  /** Whether the peer is alive: false after a connection attempt fails, and true again when one succeeds. */
  get isAlive(): boolean {
    return this.#isAlive;
  }

  get isRefusing(): boolean {
    return this.#isRefusing;
  }

  get mayBeJoining(): boolean {
    return performance.now() - this.#returnedAtMs < sprayerLimits.joinMs;
  }

  /** Returns the source address of a client's connection. A peer accepts a PROXY header only from the sprayer's own. */
  sourceFor(client: Socket): string | undefined {
    return this.#expectsProxyHeader ? undefined : sourceFor(client.remoteAddress, this.sip);
  }

  /** Begins a connection to the peer with a header of PROXY protocol version 1, if the peer expects one. */
  introduce(upstream: Socket, client?: Socket): void {
    if (this.#expectsProxyHeader) upstream.write(`PROXY ${endpointsOf(client)}\r\n`);
  }

  start(): void {
    this.#isStopped = false;
    this.#connect(false);
  }

  stop(): void {
    this.#isStopped = true;
    clearTimeout(this.#retry);
    this.#watch?.destroy();
  }

  /** @param wasShort whether the previous connection closed soon after it opened */
  #connect(wasShort: boolean): void {
    const startedAtMs = performance.now();
    const socket = connect({ host: this.sip.host, port: this.sip.port });
    let isConnected = false;
    let isRefused = false;
    this.#watch = socket;
    socket.setTimeout(sprayerLimits.connectTimeoutMs, () => socket.destroy());
    socket.on('connect', () => {
      if (rejectSelfConnection(socket)) return;
      isConnected = true;
      this.introduce(socket);
      if (!this.#isAlive) this.#returnedAtMs = performance.now();
      this.#isAlive = true;
      socket.setTimeout(sprayerLimits.recheckMs);
    });
    socket.resume();
    socket.on('error', ({ code }: NodeJS.ErrnoException) => {
      // The 'close' event follows and handles the failure.
      isRefused = code === 'ECONNREFUSED';
    });
    socket.on('close', () => {
      if (this.#isStopped) return;
      if (!isConnected) this.#isAlive = false;
      this.#isRefusing = isRefused;
      // Reconnect at once, so that a dead peer is detected within a millisecond. After two short-lived connections in a
      // row, wait first, to avoid a busy loop against a peer that accepts and immediately closes.
      const isShort = performance.now() - startedAtMs < sprayerLimits.watchIntervalMs;
      if (isConnected && !(isShort && wasShort)) this.#connect(isShort);
      else this.#retry = setTimeout(() => this.#connect(false), sprayerLimits.watchIntervalMs);
    });
  }
}

/** The sprayer's own connection has no client, and one that the client has closed has lost its addresses. */
function endpointsOf(client: Socket | undefined): string {
  const { remoteAddress, localAddress, remotePort, localPort } = client ?? {};
  if (remoteAddress === undefined || localAddress === undefined) return 'UNKNOWN';
  const [from, to] = [remoteAddress, localAddress].map((it) => plainAddress(it).split('%')[0]!);
  return `TCP${isIP(from!)} ${from} ${to} ${remotePort} ${localPort}`;
}
