import assert from 'node:assert/strict';
import { createSocket, type Socket } from 'node:dgram';
import { once } from 'node:events';
import type { TestContext } from 'node:test';
import { startSipp, type SippOutcome, type SippProcess } from '../../support/sipp-process.ts';
import { asked } from '../../support/waiting.ts';

/**
 * A UDP port on loopback that forwards to port 5060 of a container, like a published port of Docker Desktop or a
 * Kubernetes Service. As with connection tracking, only the current target can send to a client.
 */
export class PublishedPort {
  /** The address of the container that receives datagrams. Without one, they are dropped. */
  target: () => string | undefined = () => undefined;
  readonly #socket: Socket;
  readonly #clients = new Map<number, Socket>();
  /** Whether each call has received a 200, by Call-ID. */
  readonly #isAnswered = new Map<string, boolean>();

  private constructor(socket: Socket) {
    this.#socket = socket;
    socket.on('message', (datagram, { port }) => {
      const callId = callIdOf(datagram, 'INVITE ');
      if (callId !== undefined && !this.#isAnswered.has(callId))
        this.#isAnswered.set(callId, false);
      const target = this.target();
      if (target !== undefined) this.#socketOf(port).send(datagram, 5060, target);
    });
  }

  static async open(t: TestContext): Promise<PublishedPort> {
    const published = new PublishedPort(await boundSocket(t));
    t.after(() => {
      published.target = () => undefined;
      for (const socket of published.#clients.values()) socket.close();
    });
    return published;
  }

  get port(): number {
    return this.#socket.address().port;
  }

  get address(): string {
    return `127.0.0.1:${this.port}`;
  }

  /** The number of source ports that have sent datagrams. */
  get clients(): number {
    return this.#clients.size;
  }

  /** The number of calls whose INVITE has had no 200 yet. */
  get unanswered(): number {
    return [...this.#isAnswered.values()].filter((isAnswered) => !isAnswered).length;
  }

  /** Waits until this many more calls have begun. */
  invites(count: number): Promise<void> {
    const wanted = this.#isAnswered.size + count;
    return asked(() => this.#isAnswered.size >= wanted);
  }

  #socketOf(port: number): Socket {
    const known = this.#clients.get(port);
    if (known !== undefined) return known;
    const socket = createSocket('udp4').on('message', (datagram, { address }) => {
      if (address !== this.target()) return;
      const callId = callIdOf(datagram, 'SIP/2.0 200');
      if (callId !== undefined) this.#isAnswered.set(callId, true);
      this.#socket.send(datagram, port, '127.0.0.1');
    });
    this.#clients.set(port, socket);
    return socket;
  }
}

/** Returns the Call-ID line of a message if the message begins with `start`. */
function callIdOf(datagram: Buffer, start: string): string | undefined {
  const text = datagram.toString('latin1');
  return text.startsWith(start) ? linesOf(text, 'Call-ID')[0] : undefined;
}

async function boundSocket(t: TestContext): Promise<Socket> {
  const socket = createSocket('udp4').bind(0, '127.0.0.1');
  t.after(() => socket.close());
  await once(socket, 'listening');
  return socket;
}

export function startCalls(
  t: TestContext,
  { address }: PublishedPort,
  args: readonly string[],
): Promise<SippProcess> {
  // A 180 may arrive after the 200 if it passes another peer, which does not fail a call.
  const tolerant = ['-default_behaviors', 'all,-abortunexp'];
  return startSipp(t, { scenario: 'call', target: address, args: [...tolerant, ...args] });
}

/** The most calls of {@link callsAround} that a kill may lose, because they were answered but not yet replicated. */
export const unreplicatedCallsMax = 5;

/** Makes 25 calls a second, each 1 s long, before, during and after an event. */
export async function callsAround(
  t: TestContext,
  published: PublishedPort,
  event: () => Promise<unknown>,
): Promise<SippOutcome> {
  const load = ['-r', '25', '-d', '1000', '-l', '50'];
  const sipp = await startCalls(t, published, [...load, '-recv_timeout', '15000']);
  await published.invites(40);
  await event();
  await published.invites(40);
  const outcome = await sipp.finish();
  t.diagnostic(`${outcome.failed} of ${outcome.calls} calls lost`);
  assert.ok(outcome.successful > 40, outcome.complaints);
  return outcome;
}

/**
 * Dials a conference, finds the caller on the conference's web page, and hangs up there. The phone can reach only the
 * published port, so the route set must name it and the BYE must come from it.
 *
 * @param publicAddress the address that the published port stands for
 */
export async function checkConference(
  t: TestContext,
  published: PublishedPort,
  website: string,
  room: number,
  publicAddress = published.address,
): Promise<void> {
  const phone = await boundSocket(t);
  const received: string[] = [];
  phone.on('message', (datagram) => received.push(datagram.toString()));
  const send = (text: string): void => phone.send(text, published.port, '127.0.0.1');
  const next = async (start: string): Promise<string> => {
    await asked(() => received.some((text) => text.startsWith(start)));
    return received.find((text) => text.startsWith(start))!;
  };
  const own = `127.0.0.1:${phone.address().port}`;
  const request = (method: string, uri: string, lines: readonly string[], body = ''): string =>
    [
      `${method} ${uri} SIP/2.0`,
      `Via: SIP/2.0/UDP ${own};branch=z9hG4bK${method}${room}`,
      `From: <sip:ines@phones.example>;tag=f\r\nCall-ID: room-${room}\r\nCSeq: 1 ${method}`,
      `Contact: <sip:ines@${own}>\r\nMax-Forwards: 70`,
      ...lines,
      `Content-Length: ${body.length}\r\n\r\n${body}`,
    ].join('\r\n');
  const offer =
    'v=0\r\no=- 1 1 IN IP4 127.0.0.1\r\ns=-\r\nc=IN IP4 127.0.0.1\r\nt=0 0\r\nm=audio 9 RTP/AVP 0\r\na=inactive\r\n';
  const number = `sip:${room}@${publicAddress}`;
  send(request('INVITE', number, [`To: <${number}>`, 'Content-Type: application/sdp'], offer));
  const ok = await next('SIP/2.0 200');
  assert.match(ok, /^m=audio [1-9]/mu);
  const uris = (name: string): string[] =>
    linesOf(ok, name).flatMap((line) => line.match(/(?<=<)[^>]+/gu) ?? []);
  const routes = uris('Record-Route').reverse();
  assert.equal(/^sip:(?:[^@;]*@)?([^;]+)/u.exec(routes[0] ?? '')?.[1], publicAddress);
  const routeLines = routes.map((route) => `Route: <${route}>`);
  send(request('ACK', uris('Contact')[0]!, [...linesOf(ok, 'To'), ...routeLines]));

  const url = `http://${website}:8080/conference?ConferenceName=${room}`;
  const headers = { accept: 'application/json', connection: 'close' };
  const page = (await (await fetch(url, { headers })).json()) as { participants: { id: string }[] };
  assert.equal(page.participants.length, 1);
  const body = new URLSearchParams({ out: page.participants[0]!.id });
  const hangingUp = fetch(url, { method: 'POST', headers, body });
  const bye = await next('BYE ');
  assert.ok(linesOf(bye, 'Via')[0]?.includes(publicAddress), bye);
  const copied = linesOf(bye, '(?:Via|From|To|Call-ID|CSeq)');
  send(['SIP/2.0 200 OK', ...copied, 'Content-Length: 0\r\n\r\n'].join('\r\n'));
  await (await hangingUp).arrayBuffer();
}

function linesOf(message: string, name: string): string[] {
  return message.match(new RegExp(`^${name}:.*`, 'gmu')) ?? [];
}
