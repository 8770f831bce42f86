/** Plays a workload in an open loop: each request starts at its time, whatever has become of the earlier ones. */
import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import { request as httpRequest } from 'node:http';
import type { TestContext } from 'node:test';
import { setTimeout as pause } from 'node:timers/promises';
import { request, type RequestOptions } from '../../support/sip-text.ts';
import type { Balancer, Pool } from './balancers.ts';

export interface Arrival {
  readonly atMs: number;
  /** The path and query of an HTTP request, or the number that a call dials. */
  readonly target: string;
  /** HTTP requests of the same user share their cookies. */
  readonly user?: number;
  /** Default: POST or INVITE. */
  readonly method?: 'GET' | 'REGISTER';
  /** Takes precedence over the patience of the workload. */
  readonly patienceMs?: number;
}

export interface Load {
  readonly arrivals: readonly Arrival[];
  /** The time after which a client gives up. */
  readonly patienceMs: number;
}

export interface Outcome extends Arrival {
  /** The final status, or 0 if the client got none. */
  readonly status: number;
  readonly endedMs: number;
  /** The address of the SIP server that answered the call. */
  readonly server?: string | undefined;
  /** The number of requests that were waiting for a response when this one started. */
  readonly waiting: number;
}

type Response = Pick<Outcome, 'status' | 'server'>;
type Client = (
  arrival: Arrival & { id: number; address: string },
  giveUp: AbortSignal,
) => Promise<Response>;

export async function play(
  t: TestContext,
  balancer: Balancer,
  { name, protocol, arrivals, patienceMs }: Pool & Load,
): Promise<Outcome[]> {
  const send = protocol === 'sip' ? await sipClient(t, name) : httpClient(name);
  const addresses = balancer[protocol];
  const startMs = performance.now();
  let open = 0;
  return Promise.all(
    arrivals.map(async (arrival, id) => {
      await pause(arrival.atMs);
      const waiting = open++;
      const address = addresses[id % addresses.length]!;
      const giveUp = AbortSignal.timeout(arrival.patienceMs ?? patienceMs);
      const response = await send({ ...arrival, id, address }, giveUp);
      open--;
      return { ...arrival, ...response, waiting, endedMs: performance.now() - startMs };
    }),
  );
}

/** Sends each request on a connection of its own, which it closes when it gives up. */
function httpClient(host: string): Client {
  const cookies = new Map<number, string>();
  return ({ address, target, user = -1, method = 'POST' }, signal) =>
    new Promise((resolve) => {
      const cookie = cookies.get(user);
      const headers = cookie === undefined ? { host } : { host, cookie };
      httpRequest(`http://${address}${target}`, { method, agent: false, headers, signal })
        .on('error', () => resolve({ status: 0 }))
        .on('response', (response) => {
          const pairs = response.headers['set-cookie']?.map((line) => line.split(';')[0]);
          if (target === '/login' && pairs) cookies.set(user, pairs.join('; '));
          response.on('error', () => undefined).resume();
          resolve({ status: response.statusCode! });
        })
        .end(method === 'POST' ? '{}' : undefined);
    });
}

/** Calls over UDP, and hangs up as soon as a call is answered. */
async function sipClient(t: TestContext, domain: string): Promise<Client> {
  const socket = createSocket('udp4').bind(0, '127.0.0.1');
  await once(socket, 'listening');
  t.after(() => socket.close());
  const calls = new Map<string, (response: string) => void>();
  socket.on('message', (message) => {
    const text = message.toString();
    if (/^CSeq: 1 (INVITE|REGISTER)/m.test(text))
      calls.get(/^Call-ID: (\S+)/m.exec(text)![1]!)?.(text);
  });
  const local = `127.0.0.1:${socket.address().port}`;

  return ({ id, address, target, method: first = 'INVITE' }, giveUp) =>
    new Promise((resolve) => {
      const callId = `${domain}-${id}`;
      const send = (method: string, branch: string, options: RequestOptions = {}): void => {
        const via = [`SIP/2.0/UDP ${local};branch=z9hG4bK${callId}-${branch};rport`];
        const message = request({
          method,
          uri: `sip:${target}@${domain}`,
          callId,
          via,
          ...options,
        });
        socket.send(message, Number(address.split(':')[1]), '127.0.0.1');
      };
      // Timer A doubles from 500 ms until any response arrives (RFC 3261 section 17.1.1.2).
      let timerA: NodeJS.Timeout;
      const invite = (intervalMs: number): void => {
        send(first, 'invite', { extra: [`Contact: <sip:${local}>`] });
        timerA = setTimeout(invite, intervalMs, 2 * intervalMs);
      };
      let lastStatus = 0;
      giveUp.addEventListener('abort', () => {
        clearTimeout(timerA);
        // A CANCEL needs a provisional response (RFC 3261 section 9.1).
        if (lastStatus >= 100 && lastStatus < 200) send('CANCEL', 'invite');
        resolve({ status: 0 });
      });
      calls.set(callId, (text) => {
        clearTimeout(timerA);
        const status = Number(text.split(' ')[1]);
        lastStatus = Math.max(lastStatus, status);
        if (status < 200) return;
        const toTag = /^To:.*;tag=(\S+)/m.exec(text)?.[1] ?? '';
        const server = /^Contact: <sip:(.*)>/m.exec(text)?.[1];
        resolve({ status, server });
        if (first !== 'INVITE') return;
        if (status >= 300) return send('ACK', 'invite', { toTag });
        const extra = [...text.matchAll(/^Record-(Route: .*)/gm)].map((match) => match[1]!);
        const dialog = { uri: `sip:${server}`, toTag, extra: extra.toReversed() };
        send('ACK', 'ack', dialog);
        send('BYE', 'bye', { ...dialog, cseq: 2 });
      });
      invite(500);
    });
}
