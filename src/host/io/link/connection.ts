import type { Buffer } from 'node:buffer';
import { Client, Metadata, status } from '@grpc/grpc-js';
import type { ChannelCredentials, ClientDuplexStream, StatusObject } from '@grpc/grpc-js';
import { OutboundExchanges } from './exchanges.ts';
import { type HelloFrame, type LaneKind, laneKinds } from './frame.ts';
import { checkHello } from './hello.ts';
import { Lane, type Greeting, type LaneContext } from './lane.ts';
import type { LinkPeer } from './link.ts';
import { clientOptions, relayMethod } from './service.ts';

/** The reason why a connection ended. */
export type ConnectionEnd =
  /** The connection attempt failed, or the established connection broke. */
  | 'unreachable'
  /** The connection attempt timed out: the remote peer neither sent its hello frame nor refused the connection. */
  | 'silent'
  /**
   * The remote peer rejected this peer's hello frame, for example because gossip has not yet reported this peer to it.
   */
  | 'refused'
  /** One end does not accept the other's certificate, or only one end uses TLS. */
  | 'distrusted'
  /** The hello frame that the remote end sent does not identify the peer that this connection was meant to reach. */
  | 'wrong_peer'
  | 'violation'
  /** The remote peer closed the lanes gracefully. */
  | 'left'
  /** This peer closed the connection. */
  | 'closed';

export interface ConnectionEvents {
  /** Called when hello frames have been exchanged on both the SIP lane and the HTTP lane. */
  up(): void;
  goodbye(): void;
  /**
   * Called once when the connection ends, at the latest during `close`.
   *
   * @param details the error text from gRPC or the peer, often empty
   */
  ended(reason: ConnectionEnd, wasUp: boolean, details: string): void;
}

type Call = ClientDuplexStream<Buffer, Buffer>;

/**
 * One outbound connection to a peer, from the attempt to its end: a SIP lane and an HTTP lane that come up and end
 * together. Each lane has its own TCP connection, because the streams of an HTTP/2 connection share its flow-control
 * window (RFC 9113 section 5.2.1), and SIP would wait behind uploads.
 */
export class Connection {
  readonly #context: LaneContext;
  readonly #peer: LinkPeer;
  readonly #events: ConnectionEvents;
  readonly #clients: Client[] = [];
  readonly #calls: Call[] = [];
  readonly #lanes = new Map<LaneKind, Lane>();
  /**
   * The timer that ends the connection if the remote peer's hello frames do not arrive in time. It also ends the
   * connection if one lane has closed and the other does not follow in time.
   */
  #timer: NodeJS.Timeout;
  readonly #onExchangeClosed: () => void;
  #exchanges: OutboundExchanges | undefined;
  #epoch = 0;
  #isUp = false;
  #isLeaving = false;
  #isEnded = false;

  constructor(
    context: LaneContext,
    peer: LinkPeer,
    credentials: ChannelCredentials,
    events: ConnectionEvents,
    onExchangeClosed: () => void,
  ) {
    this.#context = context;
    this.#peer = peer;
    this.#events = events;
    this.#onExchangeClosed = onExchangeClosed;
    for (const kind of laneKinds) this.#openLane(kind, credentials);
    this.#timer = setTimeout(() => this.#end('silent'), context.limits.helloTimeoutMs);
  }

  get isUp(): boolean {
    return this.#isUp && !this.#isLeaving;
  }

  /**
   * The start epoch of the remote peer's process, which identifies one run of it; 0 until its hello frame has arrived.
   */
  get epoch(): number {
    return this.#epoch;
  }

  get sip(): Lane | undefined {
    return this.#isUp ? this.#lanes.get('sip') : undefined;
  }

  get exchanges(): OutboundExchanges | undefined {
    return this.#isUp ? this.#exchanges : undefined;
  }

  /** Flushes the queued frames, then closes the lanes and the connection. */
  close(): void {
    for (const lane of this.#lanes.values()) lane.outbox.flush();
    this.#end('closed');
  }

  #openLane(kind: LaneKind, credentials: ChannelCredentials): void {
    const { address, name } = this.#peer;
    // Give the scheme explicitly, so that gRPC does not take a host named "unix" for a scheme.
    const target = `dns:${address}`;
    const client = new Client(target, credentials, clientOptions(this.#context.limits, name));
    this.#clients.push(client);
    const { path, requestSerialize, responseDeserialize } = relayMethod;
    const call: Call = client.makeBidiStreamRequest(
      path,
      requestSerialize,
      responseDeserialize,
      new Metadata(),
    );
    const lane: Lane = new Lane(
      { write: (batch, done) => call.write(batch, done) },
      this.#context,
      {
        hello: (hello) => this.#greeted(kind, lane, hello),
        goodbye: () => this.#events.goodbye(),
        violated: () => this.#end('violation'),
      },
    );
    this.#calls.push(call);
    this.#lanes.set(kind, lane);
    call.on('data', (batch: Buffer) => lane.receive(batch));
    this.#watchEnd(call, kind);
    lane.sendHello(kind, this.#peer);
  }

  /**
   * Watches for the end of a lane's gRPC call. A failure is handled immediately, but a graceful end only after all
   * earlier batches have been read.
   */
  #watchEnd(call: Call, kind: LaneKind): void {
    call.on('status', (callStatus: StatusObject) => {
      if (callStatus.code === status.OK) call.once('end', () => this.#left(kind));
      else this.#end(endOf(callStatus), callStatus.details.replace(grpcErrorWrapper, '$1'));
    });
    // The status event reports the same error. Without a listener, the error event would throw.
    call.on('error', () => undefined);
  }

  /** Handles the graceful end of one lane. The other lane may still have frames to read. */
  #left(kind: LaneKind): void {
    if (this.#isEnded) return;
    // The exchanges that the lane resets must find the link down, or they would blame the server.
    this.#isLeaving = true;
    this.#lanes.get(kind)?.close(true);
    this.#lanes.delete(kind);
    if (this.#lanes.size === 0) return this.#end('left');
    clearTimeout(this.#timer);
    this.#timer = setTimeout(() => this.#end('left'), this.#context.limits.helloTimeoutMs);
  }

  #greeted(kind: LaneKind, lane: Lane, hello: HelloFrame): Greeting | undefined {
    const fault = checkHello(hello, this.#context, this.#peer, () => true);
    if (fault !== undefined || hello.lane !== kind) {
      this.#context.counters.count('link_refusals', fault ?? 'bad_hello');
      this.#end('wrong_peer', fault);
      return undefined;
    }
    this.#epoch = hello.epoch;
    const greeting = this.#greeting(kind, lane, hello);
    const waiting = [...this.#lanes.values()].some(
      (other) => other !== lane && other.greeting === undefined,
    );
    // Defer reporting that the connection is up, because the lane stores the result of this method only after it
    // returns.
    if (!waiting) queueMicrotask(() => this.#cameUp());
    return greeting;
  }

  #greeting(kind: LaneKind, lane: Lane, hello: HelloFrame): Greeting {
    if (kind === 'sip') return { kind };
    const { limits, counters, log, raisedExchangesMax } = this.#context;
    this.#exchanges = new OutboundExchanges({
      outbox: lane.outbox,
      limits,
      counters,
      log,
      raisedExchangesMax,
      peerWindowBytes: hello.windowBytes,
      onClosed: this.#onExchangeClosed,
    });
    return { kind, exchanges: this.#exchanges };
  }

  #cameUp(): void {
    if (this.#isEnded || this.#isLeaving) return;
    clearTimeout(this.#timer);
    this.#isUp = true;
    this.#events.up();
  }

  #end(reason: ConnectionEnd, details = ''): void {
    if (this.#isEnded) return;
    this.#isEnded = true;
    const wasUp = this.#isUp;
    this.#isUp = false;
    clearTimeout(this.#timer);
    this.#events.ended(reason, wasUp, details);
    for (const lane of this.#lanes.values()) lane.close();
    for (const call of this.#calls) {
      if (reason === 'closed') call.end();
      else call.cancel();
    }
    for (const client of this.#clients) client.close();
  }
}

/** Matches the boilerplate that gRPC puts around the cause of a connection error. */
const grpcErrorWrapper = /^.*Last error: (?:Error: )?(.*?)\s*\.? Resolution note: .*$/s;
/** Matches the TLS handshake errors of OpenSSL and Node, and the `certificate` reason of a rejected hello. */
const distrust = /certificate|SSL routines/i;

function endOf({ code, details }: StatusObject): ConnectionEnd {
  if (distrust.test(details)) return 'distrusted';
  switch (code) {
    case status.PERMISSION_DENIED:
    case status.RESOURCE_EXHAUSTED:
      return 'refused';
    default:
      return 'unreachable';
  }
}
