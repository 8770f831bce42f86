import { connect as connectTcp, isIP, type Socket } from 'node:net';
import { connect as connectTls, type TLSSocket } from 'node:tls';
import type { SipTarget } from '../../../proxy/sip-proxy/sip-target.ts';
import type { TlsCredentials } from '../accept/index.ts';
import { rejectSelfConnection } from '../self-connection.ts';
import type { ConnectionTable } from './connection-table.ts';
import type { SipConnection } from './connection.ts';
import { BoundedCache } from '../../../base/bounded-cache.ts';
import { numericLookup } from '../address.ts';
import { checkSipServer } from '../sip-server-identity.ts';
import type { StreamListener } from './stream-listener.ts';
import { detectDeadConnection } from './tcp-liveness.ts';
import { certificateAlert, TlsFailureLog } from './tls-failure-log.ts';
import type { TransportContext } from './transport-context.ts';
import { TrunkCredentials } from './trunk-credentials.ts';
import { UnconfirmedRequests, type PendingMessage } from './unconfirmed-requests.ts';

/**
 * The destination of an outgoing connection. The listener determines the local addresses in Via and Record-Route, and
 * whether TLS is used.
 */
export type ConnectTarget = Omit<SipTarget, 'transport'>;

interface TlsPlan {
  readonly credentials: TlsCredentials;
  readonly acceptsWildcards: boolean;
  /** Identifies the server name and the trust settings. Requests share a connection only if it is equal. */
  readonly name: string;
  /** Whether the certificate is left out, and whether the server has rejected it. */
  isAnonymous?: boolean;
  isRejected?: boolean;
}

interface ConnectPlan {
  readonly listener: StreamListener;
  readonly target: ConnectTarget;
  readonly tls?: TlsPlan;
  /** Whether the connection replaces a client's closed one, to carry a response. */
  readonly isReconnect?: true;
}

interface OpenConnection {
  readonly connection: SipConnection;
  readonly unconfirmed: UnconfirmedRequests;
}

/** Takes over a connected socket, and returns the function that sends the waiting messages on it. */
type Connected = (socket: Socket, tcp: Socket) => (waiting: PendingMessage) => void;

interface ConnectAttempt {
  readonly socket: Socket;
  readonly plan: ConnectPlan;
  readonly waiting: PendingMessage[];
  readonly timer: NodeJS.Timeout;
  isTimedOut: boolean;
  /** The first error that the socket or TLS reported. */
  fault: NodeJS.ErrnoException | undefined;
}

/**
 * Opens outgoing SIP connections: to the targets of requests, and to clients whose connection closed before their
 * response arrived.
 *
 * A request reuses only a connection that this peer opened to the same address and, for TLS, the same server name and
 * trust settings. An incoming connection from the target's address is never reused.
 *
 * An RFC 5923 alias proves nothing over TCP: a client that put `alias` in its Via could receive the requests of a
 * neighbour behind the same NAT. Over TLS, an alias is safe only between servers with client certificates. Clients that
 * cannot accept connections are reached through signed flow tokens (RFC 5626), which identify the connection itself.
 */
export class Connector {
  readonly #context: TransportContext;
  readonly #table: ConnectionTable;
  /** The pending connection attempts for requests, indexed by target. */
  readonly #attempts = new Map<string, ConnectAttempt>();
  /**
   * The pending attempts for responses, indexed by the flow name of the closed connection. Any client can cause them, so
   * they are limited separately and cannot keep requests from their targets.
   */
  readonly #reconnects = new Map<string, ConnectAttempt>();
  /** The open connections for requests, indexed by target. */
  readonly #open = new Map<string, OpenConnection>();
  /**
   * The targets to which a connection attempt failed while UDP was available as a fallback. Each value is the time
   * until which no new connection to that target is attempted.
   */
  readonly #unreached: BoundedCache<number>;
  readonly #trunks: TrunkCredentials;
  readonly #tlsFailures: TlsFailureLog;
  #isStopped = false;

  constructor(context: TransportContext, table: ConnectionTable) {
    this.#context = context;
    this.#table = table;
    this.#trunks = new TrunkCredentials(context);
    this.#tlsFailures = new TlsFailureLog(context);
    this.#unreached = new BoundedCache(context.limits.optionalFailuresRemembered);
  }

  /**
   * Sends a request. If the connection breaks before the request is known to have arrived, the request is sent once
   * more on a new connection. If the target is unreachable, `failed` is called asynchronously.
   */
  send(listener: StreamListener, target: ConnectTarget, message: Buffer, failed: () => void): void {
    this.#send(listener, target, { message, failed });
  }

  /** Reloads the TLS files of trunks that have changed. Never rejects. */
  async reloadCertificates(): Promise<void> {
    await this.#trunks.reload();
  }

  #send(listener: StreamListener, target: ConnectTarget, request: PendingMessage): void {
    if (this.#isStopped) return queueMicrotask(request.failed);
    const plan = this.#plan(listener, target);
    if (plan instanceof Promise) {
      return void plan.then((isUsable) => {
        if (isUsable) return this.#send(listener, target, request);
        this.#context.counters.count('sip_dials', 'certificate');
        request.failed();
      });
    }
    if (plan.tls !== undefined) plan.tls.isAnonymous = request.isAnonymous === true;
    // A host that has gained a floating address must not reuse a connection from its own address.
    const source = listener.sourceFor(target.address) ?? '';
    const key = `${listener.flow} ${source} ${target.address} ${target.port} ${plan.tls?.name ?? ''}`;
    const open = this.#open.get(key);
    if (open?.connection.isOpen === true) return write(open, request);
    const { now } = this.#context;
    if (target.isOptional === true && (this.#unreached.get(key) ?? 0) > now()) {
      return queueMicrotask(request.failed);
    }
    this.#wait(key, plan, request, (socket, tcp) => {
      detectDeadConnection(tcp, this.#context.limits);
      const opened = this.#keep(key, plan, socket);
      return (waiting) => write(opened, waiting);
    });
  }

  /** Returns how to connect to a target, or a promise while the TLS files of its trunk are being read. */
  #plan(listener: StreamListener, target: ConnectTarget): ConnectPlan | Promise<boolean> {
    const { flow, credentials } = listener;
    if (credentials === undefined) return { listener, target };
    const { trunk = '' } = target;
    const settings = this.#trunks.settingsOf(target.trunk);
    if (settings === undefined) return this.#planWithoutTrunk(listener, target);
    const own = this.#trunks.get(trunk, settings, { flow, credentials });
    if (own instanceof Promise) return own;
    const serverName = settings.serverName ?? target.serverName;
    const acceptsWildcards =
      settings.wildcardCertificates ?? this.#context.connections.wildcardCertificates === true;
    const name = `${serverName.toLowerCase()} ${JSON.stringify(settings)}`;
    const tls = { credentials: own, acceptsWildcards, name };
    return { listener, target: { ...target, serverName }, tls };
  }

  #planWithoutTrunk(listener: StreamListener, target: ConnectTarget): ConnectPlan {
    const { credentials } = listener;
    if (credentials === undefined) return { listener, target };
    const acceptsWildcards = this.#context.connections.wildcardCertificates === true;
    const name = target.serverName.toLowerCase();
    return { listener, target, tls: { credentials, acceptsWildcards, name } };
  }

  /** Registers a new connection for requests, and recovers its unconfirmed requests when it closes. */
  #keep(key: string, plan: ConnectPlan, socket: Socket): OpenConnection {
    const { listener, target } = plan;
    const { limits, counters } = this.#context;
    const unconfirmed = new UnconfirmedRequests(this.#context);
    const connection = listener.keep(this.#table.nameFlow(listener.flow), socket, target, {
      outgoing: unconfirmed,
    });
    const open = { connection, unconfirmed };
    this.#open.set(key, open);
    socket.once('close', (hadError) => {
      if (this.#open.get(key) === open) this.#open.delete(key);
      if (this.#isStopped) return;
      // After an orderly close, only a request that crossed the remote end's FIN can be lost.
      const isOrderly = socket.readableEnded && !hadError;
      for (const request of unconfirmed.take(
        isOrderly ? limits.crossingMs : limits.unconfirmedMs,
      )) {
        if (this.#retriesAnonymously(plan, request)) continue;
        counters.count('sip_resends', request.isResent === true ? 'failed' : 'resent');
        if (request.isResent === true) request.failed();
        else this.#send(listener, target, { ...request, isResent: true });
      }
    });
    return open;
  }

  /** Some carriers need a certificate and ignore its key usage, so only a rejection shows that it must be left out. */
  #retriesAnonymously(
    { listener, target, tls, isReconnect }: ConnectPlan,
    request: PendingMessage,
  ): boolean {
    if (!tls?.isRejected || tls.isAnonymous || !tls.credentials.anonymous || isReconnect)
      return false;
    this.#send(listener, target, { ...request, isAnonymous: true });
    return true;
  }

  /**
   * Opens a new connection to a client whose connection has closed, and sends a response on it. The new connection
   * takes over the flow name of the closed one.
   */
  reconnect(listener: StreamListener, flow: string, target: ConnectTarget, message: Buffer): void {
    const { counters } = this.#context;
    const waiting = {
      message,
      failed: () => {
        counters.count('sip_drops', 'flow-lost');
      },
    };
    const plan = { ...this.#planWithoutTrunk(listener, target), isReconnect: true } as const;
    this.#wait(flow, plan, waiting, (socket) => {
      const connection = listener.keep(flow, socket, target);
      return (response) => {
        if (!connection.send(response.message)) response.failed();
      };
    });
  }

  /** Aborts all pending connection attempts without calling their `failed` callbacks. */
  stop(): void {
    this.#isStopped = true;
    for (const { socket } of [...this.#attempts.values(), ...this.#reconnects.values()])
      socket.destroy();
  }

  #wait(key: string, plan: ConnectPlan, waiting: PendingMessage, connected: Connected): void {
    const { limits, counters } = this.#context;
    const attempts = plan.isReconnect === true ? this.#reconnects : this.#attempts;
    const running = attempts.get(key);
    if (running !== undefined && running.waiting.length < limits.messagesPerConnectMax) {
      running.waiting.push(waiting);
      return;
    }
    const attempt =
      running === undefined ? this.#connect(attempts, key, plan, connected) : undefined;
    if (attempt === undefined) {
      counters.count('sip_dials', 'limit');
      queueMicrotask(waiting.failed);
    } else attempt.waiting.push(waiting);
  }

  #connect(
    attempts: Map<string, ConnectAttempt>,
    key: string,
    plan: ConnectPlan,
    connected: Connected,
  ): ConnectAttempt | undefined {
    const { listener, target, tls } = plan;
    const { limits, counters } = this.#context;
    if (this.#isStopped || attempts.size >= limits.dialsMax) return undefined;
    const localAddress = listener.sourceFor(target.address);
    const tcp = connectTcp({
      host: target.address,
      port: target.port,
      // Targets are already resolved at this point, and a host name from a client's Via must not trigger a lookup.
      lookup: numericLookup,
      autoSelectFamily: false,
      ...(localAddress === undefined ? {} : { localAddress }),
    });
    if (!this.#table.connectionLimit.admit(tcp, 'outgoing'))
      return void tcp.on('error', () => undefined).destroy();
    const socket = tls === undefined ? tcp : secure(tls, target.serverName, tcp);
    const timer = setTimeout(
      () => {
        attempt.isTimedOut = true;
        socket.destroy();
      },
      target.isOptional === true ? limits.optionalConnectTimeoutMs : limits.connectTimeoutMs,
    );
    const attempt: ConnectAttempt = {
      socket,
      plan,
      waiting: [],
      timer,
      isTimedOut: false,
      fault: undefined,
    };
    attempts.set(key, attempt);
    const failed = (): void => this.#failed(attempts, key, attempt);
    const recordError = (error: NodeJS.ErrnoException): void => {
      attempt.fault ??= error;
      if (tls !== undefined) tls.isRejected ||= certificateAlert.test(error.code ?? '');
      // With TLS 1.3, a server rejects our certificate only after the handshake has finished on this side.
      if (isTlsFailure(socket, error)) this.#tlsFailures.report(target, error);
    };
    // The established connection counts its own errors, but the TCP socket under TLS has no other error listener.
    for (const part of new Set([tcp, socket])) part.on('error', recordError);
    socket.once('close', failed);
    socket.once(socket === tcp ? 'connect' : 'secureConnect', () => {
      if (rejectSelfConnection(socket)) return;
      socket.off('close', failed);
      clearTimeout(timer);
      attempts.delete(key);
      counters.count('sip_dials', 'opened');
      attempt.waiting.splice(0).forEach(connected(socket, tcp));
    });
    return attempt;
  }

  #failed(attempts: Map<string, ConnectAttempt>, key: string, attempt: ConnectAttempt): void {
    clearTimeout(attempt.timer);
    attempts.delete(key);
    if (this.#isStopped) return;
    const { counters, limits, now } = this.#context;
    counters.count('sip_dials', failureReason(attempt));
    if (attempt.plan.target.isOptional === true)
      this.#unreached.set(key, now() + limits.optionalRetryMs);
    for (const request of attempt.waiting)
      if (!this.#retriesAnonymously(attempt.plan, request)) request.failed();
  }
}

function write({ connection, unconfirmed }: OpenConnection, request: PendingMessage): void {
  if (connection.send(request.message)) unconfirmed.add(request);
  else queueMicrotask(request.failed);
}

function secure(tls: TlsPlan, serverName: string, tcp: Socket): TLSSocket {
  const { outgoing, anonymous = outgoing } = tls.credentials;
  return connectTls({
    socket: tcp,
    secureContext: tls.isAnonymous ? anonymous : outgoing,
    // RFC 6066 section 3 does not allow an IP address as the SNI name.
    servername: isIP(serverName) === 0 ? serverName : '',
    rejectUnauthorized: true,
    checkServerIdentity: (_name, certificate) =>
      checkSipServer(serverName, certificate, tls.acceptsWildcards),
  });
}

function isTlsFailure(socket: Socket, { code = '' }: NodeJS.ErrnoException): boolean {
  return Boolean((socket as Partial<TLSSocket>).authorizationError) || code.startsWith('ERR_SSL_');
}

function failureReason(attempt: ConnectAttempt): string {
  if (attempt.isTimedOut) return 'timeout';
  if (attempt.fault?.code === 'ECONNREFUSED') return 'refused';
  return (attempt.socket as Partial<TLSSocket>).authorizationError ? 'certificate' : 'error';
}
