import type { SipTransport } from '../../../src/proxy/sip-proxy/arrival.ts';
import { serialize, type TextMessage } from './text-message.ts';
import { ChannelPool, splitAddress, type Channel, type Endpoint, type Transports } from './wire.ts';

const t1Ms = 500;
const t2Ms = 4_000;
export const timeoutMs = 64 * t1Ms;

/** Virtual or real time. */
export interface Timers {
  readonly nowMs: number;
  after(delayMs: number, action: () => void): unknown;
}

/** An endpoint that may be paused, and then runs its actions later. */
interface Process extends Endpoint {
  run(action: () => void): void;
}

/** A request before it gets its Via. */
export interface Request {
  readonly method: string;
  readonly uri: string;
  readonly cseq: number;
  readonly to: string;
  /** The headers other than Via, To, CSeq and Max-Forwards. */
  readonly headers: readonly string[];
  /** The offer of an INVITE, which its CANCEL and ACK leave out. */
  readonly sdp?: string | undefined;
  /** The body of a request other than INVITE. */
  readonly body?: string;
  readonly destination: readonly [SipTransport, string];
  /** The local address, if the user agent has two. */
  readonly source?: string;
}

export interface ServerTransaction {
  readonly request: TextMessage;
  readonly channel: Channel;
  status: number;
  response?: Buffer;
  isAcknowledged: boolean;
}

/** Receives each response, or only a status for a timeout (408) or a transport error (503). */
export type Responded = (status: number, response?: TextMessage) => void;

/** The transaction and transport layers of the strict user agent (RFC 3261 sections 17 and 18). */
export class StrictTransactions {
  readonly pool: ChannelPool;
  /** Further header lines for every request, including CANCEL and ACK. */
  headers: readonly string[] = [];
  /** Called for every message that is sent, including retransmissions. */
  onSend: ((bytes: Buffer) => void) | undefined;
  /** Whether a 100 Trying has only the top Via. */
  hasShortTrying = false;
  secondPort: { readonly address: string; readonly pool: ChannelPool } | undefined;
  readonly #owner: Process;
  readonly #address: string;
  readonly #clock: Timers;
  readonly #clients = new Map<string, (response: TextMessage) => void>();
  readonly #servers = new Map<string, ServerTransaction>();
  #branchCount = 0;
  #crashCount = 0;

  constructor(owner: Process, address: string, wire: Transports, clock: Timers) {
    this.#owner = owner;
    this.#address = address;
    this.#clock = clock;
    this.pool = new ChannelPool(wire, owner, address);
  }

  /** Runs an action later, unless the user agent has died by then. */
  after(delayMs: number, action: () => void): void {
    const crashCount = this.#crashCount;
    this.#clock.after(delayMs, () => {
      if (crashCount === this.#crashCount) this.#owner.run(action);
    });
  }

  /** Forgets all transactions and timers. */
  crash(): void {
    this.#crashCount++;
    this.#clients.clear();
    this.#servers.clear();
  }

  branchStart = 'z9hG4bK';

  newBranch(): string {
    return `${this.branchStart}-${this.#owner.name}-${++this.#branchCount}`;
  }

  /** Sends a request once, without a transaction. */
  transmit(request: Request, branch: string, failed?: () => void): void {
    const { method, uri, cseq, to, headers, destination, source = this.#address } = request;
    const bytes = serialize(
      [
        `${method} ${uri} SIP/2.0`,
        `Via: SIP/2.0/${destination[0]} ${source};branch=${branch}`,
        'Max-Forwards: 70',
        `To: ${to}`,
        `CSeq: ${cseq} ${method}`,
        ...headers,
        ...this.headers,
      ],
      method === 'INVITE' ? request.sdp : request.body,
    );
    this.onSend?.(bytes);
    const { pool } = source === this.secondPort?.address ? this.secondPort : this;
    pool.to(...destination).send(bytes, failed);
  }

  /** Starts a client transaction. It passes on every 2xx to an INVITE, and acknowledges failures itself. */
  request(request: Request, branch: string, responded: Responded): void {
    const isInvite = request.method === 'INVITE';
    let status = 0;
    const isWaiting = (): boolean => (isInvite ? status === 0 : status < 200);
    const fail = (local: number): void => {
      if (isWaiting()) responded((status = local));
    };
    this.#clients.set(`${branch} ${request.method}`, (response) => {
      if (isInvite && response.status >= 300) {
        this.transmit({ ...request, method: 'ACK', to: response.first('to') }, branch);
      }
      const isAnswer = isInvite && response.status >= 200 && response.status < 300;
      if (status < 200 || isAnswer) responded((status = response.status), response);
    });
    const send = (): void => this.transmit(request, branch, () => fail(503));
    send();
    if (request.destination[0] === 'UDP') this.#repeat(send, isWaiting, isInvite ? Infinity : t2Ms);
    this.after(timeoutMs, () => fail(408));
  }

  /** Passes a response to its transaction, unless its Via is not ours alone (RFC 3261 sections 8.1.3.3 and 18.1.2). */
  receiveResponse(response: TextMessage, local = this.#address): void {
    const { sentBy, branch } = response.via;
    if (sentBy !== local || response.all('via').length > 1) return;
    this.#clients.get(`${branch} ${response.method}`)?.(response);
  }

  /** Finds a server transaction by branch, sent-by and transport (RFC 3261 section 17.2.3). */
  match(request: TextMessage, method: string): ServerTransaction | undefined {
    return this.#servers.get(keyOf(request, method));
  }

  accept(request: TextMessage, channel: Channel): ServerTransaction {
    const transaction = { request, channel, status: 0, isAcknowledged: false };
    this.#servers.set(keyOf(request, request.method), transaction);
    return transaction;
  }

  respond(
    transaction: ServerTransaction,
    status: number,
    tag: string,
    headers: readonly string[] = [],
    sdp?: string,
  ): void {
    const { request, channel } = transaction;
    const isTagged = status === 100 || request.tag('to') !== undefined;
    transaction.status = status;
    transaction.response = serialize(
      [
        `SIP/2.0 ${status} Status`,
        ...request
          .all('via')
          .slice(0, status === 100 && this.hasShortTrying ? 1 : undefined)
          .map((via) => `Via: ${via}`),
        ...['From', 'Call-ID', 'CSeq'].map(
          (name) => `${name}: ${request.first(name.toLowerCase())}`,
        ),
        `To: ${request.first('to')}${isTagged ? '' : `;tag=${tag}`}`,
        ...headers,
      ],
      sdp,
    );
    this.resend(transaction);
    if (status < 200) return;
    this.after(timeoutMs, () => this.#servers.delete(keyOf(request, request.method)));
    // A 2xx is retransmitted over every transport, because a later hop may use UDP (RFC 3261 section 13.3.1.4).
    if (request.method === 'INVITE' && (channel.transport === 'UDP' || status < 300)) {
      this.#repeat(
        () => this.resend(transaction),
        () => !transaction.isAcknowledged,
        t2Ms,
      );
    }
  }

  /** Sends the last response to where the first copy of the request asked for it (RFC 3261 section 18.2.2). */
  resend({ request, channel, response }: ServerTransaction): void {
    if (response === undefined) return;
    this.onSend?.(response);
    const { transport, sentBy, hasRport } = request.via;
    if (channel.transport === 'UDP' ? hasRport : channel.isOpen) return channel.send(response);
    if (transport === 'WS') return;
    const target = `${splitAddress(channel.remote).address}:${splitAddress(sentBy).port}`;
    this.pool.to(transport, target).send(response);
  }

  #repeat(send: () => void, isWaiting: () => boolean, intervalMsMax: number): void {
    const endMs = this.#clock.nowMs + timeoutMs;
    const wait = (intervalMs: number): void =>
      this.after(intervalMs, () => {
        if (!isWaiting() || this.#clock.nowMs >= endMs) return;
        send();
        wait(Math.min(2 * intervalMs, intervalMsMax));
      });
    wait(t1Ms);
  }
}

function keyOf({ via }: TextMessage, method: string): string {
  return `${via.branch} ${via.sentBy} ${via.transport} ${method}`;
}
