import { createSocket, type RemoteInfo } from 'node:dgram';
import { once } from 'node:events';
import type { TestContext } from 'node:test';

/** T1 and T2 of RFC 3261 section 17. */
const [firstCopyMs, copiesMs] = [500, 4_000];

interface Call {
  readonly accepted: string;
  copy: NodeJS.Timeout | undefined;
  isAcknowledged: boolean;
}

/**
 * A SIP server by UDP that takes every call until it is hung up. It answers copies, by whichever peer they come, and
 * repeats its 200 until the ACK comes (RFC 3261 section 13.3.1.4).
 */
export class CallServer {
  readonly #socket = createSocket('udp4');
  readonly #calls = new Map<string, Call>();
  /** Requests inside calls that began at another server. */
  readonly strays: string[] = [];
  /** The Call-ID of each BYE, in the order of arrival. */
  readonly ended: string[] = [];

  /** Calls that began here. */
  get calls(): number {
    return this.#calls.size;
  }

  get callIds(): string[] {
    return [...this.#calls.keys()];
  }

  /** The number of calls whose answer has reached the caller. */
  get acknowledged(): number {
    return [...this.#calls.values()].filter(({ isAcknowledged }) => isAcknowledged).length;
  }

  async start(t: TestContext): Promise<number> {
    this.#socket.on('message', (message, source) => this.#receive(message.toString(), source));
    this.#socket.bind(0, '127.0.0.1');
    await once(this.#socket, 'listening');
    t.after(() => {
      for (const { copy } of this.#calls.values()) clearTimeout(copy);
      this.#socket.close();
    });
    return this.#socket.address().port;
  }

  #receive(request: string, source: RemoteInfo): void {
    // A peer sends a double CRLF as a keep-alive (RFC 5626 section 3.5.1).
    if (request.trim() === '') return;
    const [method] = request.split(' ', 1);
    const id = headers(request, 'Call-ID').join('');
    const call = this.#calls.get(id);
    if (method === 'INVITE') return this.#invited(request, id, source);
    const isProbe = method === 'OPTIONS' || request.includes('sip:dialog-probe@');
    if (!isProbe && call === undefined) this.strays.push(request);
    if (method === 'ACK' && call !== undefined) call.isAcknowledged = true;
    if (method === 'BYE') this.ended.push(id);
    if (method === 'ACK' || method === 'BYE') clearTimeout(call?.copy);
    if (method !== 'ACK') this.#send(this.#answer(request), source);
  }

  #invited(request: string, id: string, source: RemoteInfo): void {
    const known = this.#calls.get(id);
    const call = known ?? {
      accepted: this.#answer(request),
      copy: undefined,
      isAcknowledged: false,
    };
    this.#calls.set(id, call);
    this.#send(call.accepted, source);
    if (known === undefined) this.#repeat(call, firstCopyMs, source);
  }

  #repeat(call: Call, pauseMs: number, source: RemoteInfo): void {
    call.copy = setTimeout(() => {
      this.#send(call.accepted, source);
      this.#repeat(call, Math.min(2 * pauseMs, copiesMs), source);
    }, pauseMs);
  }

  #answer(request: string): string {
    const to = headers(request, 'To').join('');
    const same = ['Via', 'Record-Route', 'From', 'Call-ID', 'CSeq'].flatMap((name) =>
      headers(request, name).map((value) => `${name}: ${value}`),
    );
    return [
      'SIP/2.0 200 OK',
      ...same,
      `To: ${to}${to.includes(';tag=') ? '' : ';tag=server'}`,
      `Contact: <sip:server@127.0.0.1:${this.#socket.address().port}>`,
      'Content-Length: 0\r\n\r\n',
    ].join('\r\n');
  }

  #send(message: string, { port, address }: RemoteInfo): void {
    this.#socket.send(message, port, address);
  }
}

function headers(message: string, name: string): string[] {
  const prefix = `${name}: `;
  return message
    .split('\r\n')
    .flatMap((line) => (line.startsWith(prefix) ? [line.slice(prefix.length)] : []));
}
