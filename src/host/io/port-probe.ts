import { randomBytes, randomUUID } from 'node:crypto';
import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import { connect, isIPv6 } from 'node:net';
import { SipProbe } from '../../cluster/availability/sip-probe.ts';
import { formatHostPort } from '../../base/network.ts';
import { pathLimits } from '../../observability/diagnostics/paths/limits.ts';
import type { ProbedPort } from '../../observability/diagnostics/paths/ports.ts';
import { stunRequest } from '../../protocol/sip/index.ts';

/*
 * Probes a port of another host. A TCP port gets a connection without data, and a peer's UDP port a STUN request (RFC
 * 5626 section 4.4.2), so no probe appears among the requests in the metrics, logs or traces. A SIP server gets the
 * OPTIONS of a health check, and any response counts.
 */

const causes: Readonly<Record<string, string>> = {
  ABORT_ERR: 'no response',
  ECONNREFUSED: 'connection refused',
  ECONNRESET: 'connection reset',
  EHOSTUNREACH: 'no route to host',
  ENETUNREACH: 'no route to network',
};

/** Returns undefined if a probe gets through, and otherwise the cause. The promise never rejects. */
export async function probePort(target: ProbedPort): Promise<string | undefined> {
  const signal = AbortSignal.timeout(pathLimits.timeoutMs);
  try {
    await (target.transport === 'udp' ? overUdp(target, signal) : overTcp(target, signal));
    return undefined;
  } catch (error) {
    const { code = 'unknown error' } = error as NodeJS.ErrnoException;
    return causes[code] ?? code;
  }
}

async function overTcp({ address: host, port }: ProbedPort, signal: AbortSignal): Promise<void> {
  const socket = connect({ host, port }).on('error', () => undefined);
  socket.unref();
  await once(socket, 'connect', { signal }).finally(() => socket.destroy());
}

async function overUdp(target: ProbedPort, signal: AbortSignal): Promise<void> {
  const { role, address, port } = target;
  const socket = createSocket(isIPv6(address) ? 'udp6' : 'udp4').on('error', () => undefined);
  socket.unref();
  // A connected socket reports a closed port, and ignores a response from another address, as a phone's NAT does.
  // The proxy's socket may respond from any address of its host.
  const isConnected = role !== 'proxy';
  let timer: NodeJS.Timeout | undefined;
  try {
    if (isConnected) socket.connect(port, address);
    else socket.bind();
    await once(socket, isConnected ? 'connect' : 'listening', { signal });
    const bytes =
      role === 'server' ? options(target, socket.address()) : stunRequest(randomBytes(12));
    const send = (): void => (isConnected ? socket.send(bytes) : socket.send(bytes, port, address));
    timer = setInterval(send, pathLimits.retransmitMs).unref();
    send();
    await once(socket, 'message', { signal });
  } finally {
    clearInterval(timer);
    socket.close();
  }
}

function options({ address, port }: ProbedPort, local: { address: string; port: number }): Buffer {
  const hostPort = formatHostPort(address, port);
  const localAddress = (): string => formatHostPort(local.address, local.port);
  return new SipProbe({ hostPort, token: randomUUID(), transport: 'UDP', localAddress }).next();
}
