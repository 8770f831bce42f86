import { randomUUID } from 'node:crypto';
import type { RemoteInfo, Socket } from 'node:dgram';
import {
  buildRequest,
  buildResponse,
  messageOf,
  type RequestParts,
  type SipMessage,
} from '../../../../src/protocol/sip/index.ts';
import { Waiting } from '../../../support/waiting.ts';
import { bind, Stream, type StreamOptions } from './stream.ts';

type Headers = readonly (readonly [string, string])[];

/** The values that the requests of one party in one dialog share. */
export type Leg = Pick<RequestParts, 'uri' | 'from' | 'to' | 'callId' | 'routes'>;

export const bodyOf = (message: SipMessage): string => message.body.toString('latin1');

/** A user agent that sends exactly the messages that a test asks for, each request to the next peer. */
export class Party {
  readonly #socket: Socket;
  readonly #peerPorts: readonly number[];
  readonly #inbox: SipMessage[] = [];
  readonly #sources = new WeakMap<SipMessage, RemoteInfo>();
  readonly #waiting = new Waiting();
  #sent = 0;
  #sequence = 0;

  constructor(socket: Socket, peerPorts: readonly number[]) {
    this.#socket = socket;
    this.#peerPorts = peerPorts;
    socket.on('message', (bytes, source) => {
      if (bytes.toString().trim() === '') return;
      const message = messageOf(bytes);
      this.#sources.set(message, source);
      if (message.method === 'OPTIONS') return this.respond(message, 200);
      this.#inbox.push(message);
      this.#waiting.look();
    });
  }

  get address(): string {
    const { address, port } = this.#socket.address();
    return `${address}:${port}`;
  }

  async stream(options: StreamOptions = {}): Promise<Stream> {
    return new Stream(await bind(this.#socket.address().address), options);
  }

  sdp(...streams: Stream[]): string {
    const address = `IN IP4 ${this.#socket.address().address}`;
    return [
      'v=0',
      `o=- 1 5 ${address}`,
      's=-',
      `c=${address}`,
      't=0 0',
      ...streams.flatMap(({ lines }) => lines),
      '',
    ].join('\r\n');
  }

  newLeg(uri: string): Leg {
    return {
      uri,
      from: `<sip:party@${this.address}>;tag=caller`,
      to: `<${uri}>`,
      callId: randomUUID(),
      routes: [],
    };
  }

  /** @param more replaces parts of the request */
  request(leg: Leg, method: string, body = '', more: Partial<RequestParts> = {}): SipMessage {
    const sequence = method === 'ACK' ? this.#sequence : ++this.#sequence;
    const parts = {
      ...leg,
      method,
      sequence,
      sentBy: this.address,
      branch: `z9hG4bK${randomUUID()}`,
      ...more,
    };
    const request = messageOf(buildRequest({ ...parts, ...this.#content(body, more.headers) }));
    this.repeat(request);
    return request;
  }

  repeat(request: SipMessage): void {
    this.#socket.send(
      request.bytes,
      this.#peerPorts[this.#sent++ % this.#peerPorts.length],
      '127.0.0.1',
    );
  }

  respond(
    request: SipMessage,
    status: number,
    body = '',
    toTag = 'callee',
    headers: Headers = [],
  ): void {
    const { port, address } = this.#sources.get(request)!;
    this.#socket.send(
      buildResponse(request, { status, toTag, ...this.#content(body, headers) }),
      port,
      address,
    );
  }

  /** Waits for the forwarded copy of a request, or for its response with this status. */
  async take(request: SipMessage, status = 0): Promise<SipMessage> {
    const keyOf = (it: SipMessage): string => `${it.callId} ${it.header('cseq')}`;
    const find = (): number =>
      this.#inbox.findIndex((it) => it.status === status && keyOf(it) === keyOf(request));
    await this.#waiting.until(
      () => find() >= 0,
      20_000,
      `${status || ''} ${keyOf(request)}`,
      () => this.#inbox.at(-1)?.text ?? '',
    );
    return this.#inbox.splice(find(), 1)[0]!;
  }

  #content(body: string, headers: Headers = []): { headers: Headers; body: Buffer } {
    const type = body.startsWith('--') ? 'multipart/mixed;boundary=b' : 'application/sdp';
    const typed = body === '' ? [] : [['Content-Type', type] as const];
    return {
      headers: [['Contact', `<sip:party@${this.address}>`], ...typed, ...headers],
      body: Buffer.from(body, 'latin1'),
    };
  }
}

/** Returns the leg of the party that has received an INVITE, or a response to its own. */
export function legOf(message: SipMessage, toTag = 'callee'): Leg {
  const [from, to, routes] = [
    message.header('from')!,
    message.header('to')!,
    message.headers('record-route'),
  ];
  const common = { uri: message.header('contact')!.slice(1, -1), callId: message.callId };
  return message.isRequest
    ? { ...common, from: `${to};tag=${toTag}`, to: from, routes }
    : { ...common, from, to, routes: routes.toReversed() };
}
