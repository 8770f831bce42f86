import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import type { TestContext } from 'node:test';
import { buildResponse, parseSipMessage, type SipMessage } from '../../src/protocol/sip/index.ts';

const host = '127.0.0.1';
/** T1 of RFC 3261 section 17.1.1.1: what has no answer is sent again. */
const repeatMs = 500;

/** A SIP server that lets all calls ring until it is told to answer them, and hangs up when it is told to. */
export class RingingServer {
  readonly #socket = createSocket('udp4');
  /** INVITEs by Call-ID, with the address that each came from. */
  readonly #invites = new Map<string, { readonly invite: SipMessage; readonly from: number }>();
  /** What is sent again until somebody answers it, by Call-ID. */
  readonly #repeated = new Map<string, NodeJS.Timeout>();
  readonly #acknowledged = new Set<string>();

  static async open(t: TestContext): Promise<RingingServer> {
    const server = new RingingServer();
    server.#socket.on('message', (bytes, { port }) => {
      const parsed = parseSipMessage(bytes);
      if (parsed.ok) server.#take(parsed.message, port);
    });
    server.#socket.bind(0, host);
    await once(server.#socket, 'listening');
    t.after(() => {
      for (const timer of server.#repeated.values()) clearInterval(timer);
      server.#socket.close();
    });
    return server;
  }

  get port(): number {
    return this.#socket.address().port;
  }

  /** Ports of the peers that gave it its calls. */
  get givers(): readonly number[] {
    return [...this.#invites.values()].map(({ from }) => from);
  }

  /** Calls whose answer was acknowledged. */
  get talking(): number {
    return this.#acknowledged.size;
  }

  answer(): void {
    const contact = ['Contact', `<sip:desk@${host}:${this.port}>`] as const;
    for (const [callId, { invite, from }] of this.#invites)
      this.#repeat(
        callId,
        buildResponse(invite, { status: 200, toTag: 'desk', headers: [contact] }),
        from,
      );
  }

  hangUp(): void {
    for (const [callId, { invite, from }] of this.#invites) {
      const routes = invite.headers('record-route').map((route) => `Route: ${route}`);
      const lines = [
        `BYE ${/<([^>]+)>/.exec(invite.header('contact') ?? '')?.[1]} SIP/2.0`,
        `Via: SIP/2.0/UDP ${host}:${this.port};branch=z9hG4bK${callId}`,
        ...routes,
        `From: ${invite.header('to')};tag=desk`,
        `To: ${invite.header('from')}`,
        `Call-ID: ${callId}`,
        'CSeq: 1 BYE',
        'Max-Forwards: 70',
        'Content-Length: 0\r\n\r\n',
      ];
      this.#repeat(callId, Buffer.from(lines.join('\r\n')), from);
    }
  }

  #take(message: SipMessage, from: number): void {
    const { callId, method } = message;
    if (method === 'INVITE' && !this.#invites.has(callId)) {
      this.#invites.set(callId, { invite: message, from });
      this.#socket.send(buildResponse(message, { status: 180, toTag: 'desk' }), from, host);
    } else if (method === 'OPTIONS') {
      this.#socket.send(buildResponse(message, { status: 200, toTag: 'desk' }), from, host);
    } else if (method === 'ACK' || !message.isRequest) {
      clearInterval(this.#repeated.get(callId));
      this.#acknowledged.add(callId);
    }
  }

  #repeat(callId: string, message: Buffer, to: number): void {
    const send = (): void => this.#socket.send(message, to, host);
    send();
    this.#repeated.set(callId, setInterval(send, repeatMs));
  }
}
