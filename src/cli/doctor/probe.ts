import { randomUUID, type X509Certificate } from 'node:crypto';
import { createSocket } from 'node:dgram';
import { on, once, type EventEmitter } from 'node:events';
import type { IncomingMessage } from 'node:http';
import { connect, isIP, isIPv6, type Socket } from 'node:net';
import { connect as connectTls } from 'node:tls';
import { WebSocket } from 'ws';
import { SipProbe, type SipProbeOptions } from '../../cluster/availability/sip-probe.ts';
import { formatHostPort } from '../../base/network.ts';
import { viaTransports } from '../../host/io/sip/listener-names.ts';
import { cliLimits } from '../limits.ts';
import { certificateRestriction, type Target } from './targets.ts';

const { request } = process.getBuiltinModule('node:http');

/*
 * Every probe is an OPTIONS request with `Max-Forwards: 0`, to which the first peer responds itself (RFC 3261 section
 * 11, RFC 9110 section 7.6.2). It reaches no server, so it is neither a call nor a failed login.
 */

export interface Served {
  readonly certificate: X509Certificate;
  /** The code with which the verification against the CAs of Node.js failed. */
  readonly chainError: string | undefined;
}

export interface Outcome {
  /** The status of the response. It is absent after an error, and if the probe has only connected. */
  status?: number;
  /** An error code such as `ECONNREFUSED`, or `timeout`. */
  error?: string;
  served?: Served;
}

/** Sends one probe. The promise settles within `timeoutMs`, and never rejects. */
export async function probe(target: Target, timeoutMs: number): Promise<Outcome> {
  const outcome: Outcome = {};
  const signal = AbortSignal.timeout(timeoutMs);
  try {
    if (target.transport === 'udp') outcome.status = await overUdp(target, signal);
    else await overTcp(target, signal, outcome);
  } catch (error) {
    const { code, message } = error as NodeJS.ErrnoException;
    outcome.error = signal.aborted ? 'timeout' : (code ?? message);
  }
  return outcome;
}

async function overUdp(target: Target, signal: AbortSignal): Promise<number> {
  const socket = createSocket(isIPv6(target.address) ? 'udp6' : 'udp4');
  let timer: NodeJS.Timeout | undefined;
  try {
    // A connected socket reports a closed port, and ignores a response from another address, as a phone's NAT does.
    socket.connect(target.port, target.address);
    await once(socket, 'connect', { signal });
    const { address, port } = socket.address();
    const sip = sipProbe(target, 'UDP', formatHostPort(address, port));
    const bytes = sip.next();
    timer = setInterval(() => socket.send(bytes), cliLimits.doctorRetransmitMs);
    socket.send(bytes);
    return await sipStatus(socket, 'message', signal);
  } finally {
    clearInterval(timer);
    socket.close();
  }
}

async function overTcp(target: Target, signal: AbortSignal, outcome: Outcome): Promise<void> {
  const { transport, address, port, host = address, restriction } = target;
  let socket = connect({ host: address, port }).on('error', () => undefined);
  try {
    await once(socket, 'connect', { signal });
    if (restriction !== undefined && restriction !== certificateRestriction) return;
    if (['tls', 'wss', 'https'].includes(transport)) {
      // The certificate is judged afterwards, so that the finding can say what is wrong with it.
      const secured = connectTls({
        socket,
        rejectUnauthorized: false,
        checkServerIdentity: () => undefined,
        ...(isIP(host) === 0 ? { servername: host } : {}),
      });
      socket = secured.on('error', () => undefined);
      await once(secured, 'secureConnect', { signal });
      const certificate = secured.getPeerX509Certificate();
      const chainError = secured.authorized ? undefined : String(secured.authorizationError);
      if (certificate !== undefined) outcome.served = { certificate, chainError };
    }
    if (restriction === undefined) outcome.status = await statusOn(socket, target, signal);
  } finally {
    socket.destroy();
  }
}

async function statusOn(socket: Socket, target: Target, signal: AbortSignal): Promise<number> {
  const { transport, address, port, host = address } = target;
  const authority = formatHostPort(host, port);
  const createConnection = (): Socket => socket;
  if (transport === 'http' || transport === 'https') {
    const headers = { host: authority, 'max-forwards': '0', 'user-agent': 'sailring-doctor' };
    const sent = request({ method: 'OPTIONS', headers, createConnection });
    sent.on('error', () => undefined).end();
    const [response] = (await once(sent, 'response', { signal })) as [IncomingMessage];
    return response.statusCode!;
  }
  const local = formatHostPort(socket.localAddress ?? address, socket.localPort ?? 0);
  const bytes = sipProbe(target, viaTransports[transport], local).next();
  if (transport === 'tcp' || transport === 'tls') {
    socket.write(bytes);
    return sipStatus(socket, 'data', signal);
  }
  const webSocket = new WebSocket(`ws://${authority}/`, 'sip', { createConnection });
  webSocket.on('error', () => undefined);
  await once(webSocket, 'open', { signal });
  webSocket.send(bytes, { binary: false });
  return sipStatus(webSocket, 'message', signal);
}

function sipProbe(
  { address, port, host = address }: Target,
  transport: SipProbeOptions['transport'],
  local: string,
): SipProbe {
  const hostPort = formatHostPort(host, port);
  return new SipProbe({ hostPort, token: randomUUID(), transport, localAddress: () => local });
}

/** Waits for a final response. The socket carries only one request, so every response belongs to it. */
async function sipStatus(from: EventEmitter, event: string, signal: AbortSignal): Promise<number> {
  for await (const [bytes] of on(from, event, { signal, close: ['close'] })) {
    const status = /^SIP\/2\.0 ([2-6]\d\d) /mu.exec(String(bytes))?.[1];
    if (status !== undefined) return Number(status);
  }
  throw new Error('the connection was closed without a SIP response');
}
