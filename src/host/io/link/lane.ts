import type { Buffer } from 'node:buffer';
import type { Envelope } from '../../../cluster/routing/envelope.ts';
import type { SipTarget } from '../../../proxy/sip-proxy/sip-target.ts';
import type { Assignment } from '../../../protocol/sip/index.ts';
import type { Queries } from '../../../cluster/queries.ts';
import { BatchDecoder } from './batch-decoder.ts';
import type { OutboundExchanges, InboundExchanges } from './exchanges.ts';
import type { FrameSink, HelloFrame, LaneKind, ReceivedHttpFrame } from './frame.ts';
import { helloProof } from './hello.ts';
import { protocolVersion } from './frame.ts';
import type { LinkOptions, LinkLimits } from './options.ts';
import { Outbox, type BatchStream } from './outbox.ts';

/** The options and state that all lanes of this peer share. */
export interface LaneContext extends LinkOptions {
  readonly limits: LinkLimits;
  readonly queries: Queries;
}

export interface LaneEvents {
  /** Called with the remote peer's hello. Returns undefined if the hello was rejected and the call has been ended. */
  hello(hello: HelloFrame): Greeting | undefined;
  /** Called when the remote peer announces that it is leaving. */
  goodbye(): void;
  /** Called after a protocol violation by the remote peer has been counted. The callback must end the gRPC call. */
  violated(): void;
}

/** The result of accepting a hello frame: whether the lane carries SIP or HTTP and, for HTTP, its exchanges. */
export type Greeting =
  | { readonly kind: 'sip' }
  | { readonly kind: 'http'; readonly exchanges: OutboundExchanges | InboundExchanges };

/**
 * One bidirectional gRPC stream between two peers, at either end. It sends batches and dispatches the received frames.
 */
export class Lane implements FrameSink {
  readonly outbox: Outbox;
  readonly #context: LaneContext;
  readonly #events: LaneEvents;
  readonly #decoder: BatchDecoder;
  #greeting: Greeting | undefined;
  #isClosed = false;

  constructor(stream: BatchStream, context: LaneContext, events: LaneEvents) {
    this.#context = context;
    this.#events = events;
    this.#decoder = new BatchDecoder(this, context.limits.framesPerBatchAccepted);
    this.outbox = new Outbox(stream, context.limits, context.counters, () => {
      if (this.#greeting?.kind === 'http') this.#greeting.exchanges.resume();
    });
  }

  /** Whether the lane carries SIP or HTTP; undefined until the remote peer's hello frame has been accepted. */
  get greeting(): Greeting | undefined {
    return this.#greeting;
  }

  /** Sends the hello that identifies this peer. It must be the first frame on the lane. */
  sendHello(lane: LaneKind, receiver: LinkOptions['self']): void {
    const { self, cluster, limits, secret } = this.#context;
    this.outbox.post({
      kind: 'hello',
      cluster,
      peer: self.name,
      epoch: self.epoch,
      protocol: protocolVersion,
      lane,
      windowBytes: limits.exchangeWindowBytes,
      clockMs: Date.now(),
      ...(secret !== undefined && { proof: helloProof(secret, self, receiver) }),
    });
    this.outbox.flush();
  }

  sendGoodbye(): void {
    this.outbox.post({ kind: 'goodbye' });
    this.outbox.flush();
  }

  /** Decodes a received batch and dispatches its frames. */
  receive(batch: Buffer): void {
    if (this.#isClosed) return;
    const outcome = this.#decoder.decode(batch);
    this.#context.counters.count('link_batches', 'received');
    if (typeof outcome === 'number') {
      this.#context.counters.count('link_frames', 'received', outcome);
    } else {
      this.#violation(outcome);
    }
  }

  /**
   * Closes the lane after its gRPC call has ended. Its exchanges are reset, and no more frames are sent or delivered.
   *
   * @param isGraceful true if the remote peer closed gracefully ({@link leave}) and all its frames have been read
   */
  close(isGraceful = false): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    if (this.#greeting?.kind === 'http') this.#greeting.exchanges.fail(isGraceful);
    this.outbox.close();
    if (this.#greeting?.kind === 'sip') this.#context.queries.laneGone(this);
  }

  /**
   * Closes the lane gracefully. Open exchanges are reset explicitly, so that the remote peer knows that any other
   * exchange it opened was never processed. Calls `sent` once the queue has been written, and the caller then ends the
   * gRPC call.
   */
  leave(sent: () => void): void {
    if (this.#isClosed) return sent();
    if (this.#greeting?.kind === 'http') this.#greeting.exchanges.abort();
    this.#isClosed = true;
    if (this.#greeting?.kind === 'sip') this.#context.queries.laneGone(this);
    this.outbox.finish(sent);
  }

  // --- FrameSink, called by the decoder

  sipRequest(message: Buffer, envelope: Envelope): void {
    if (!this.#isLive('sip')) return;
    try {
      this.#context.handler.sipRequest(message, envelope);
    } catch (error) {
      this.#handlerFailed(error);
    }
  }

  sipResponse(message: Buffer): void {
    if (!this.#isLive('sip')) return;
    try {
      this.#context.handler.sipResponse(message);
    } catch (error) {
      this.#handlerFailed(error);
    }
  }

  toApplication(message: Buffer): void {
    if (!this.#isLive('sip')) return;
    try {
      this.#context.handler.toApplication(message);
    } catch (error) {
      this.#handlerFailed(error);
    }
  }

  toFlow(message: Buffer, flow: string, target: SipTarget | undefined): void {
    if (!this.#isLive('sip')) return;
    try {
      this.#context.handler.toFlow(message, flow, target);
    } catch (error) {
      this.#handlerFailed(error);
    }
  }

  note(transaction: string, assignment: Assignment): void {
    if (!this.#isLive('sip')) return;
    try {
      this.#context.handler.note(transaction, assignment);
    } catch (error) {
      this.#handlerFailed(error);
    }
  }

  tables(json: Buffer): void {
    if (!this.#isLive('sip')) return;
    try {
      this.#context.handler.tables(json);
    } catch (error) {
      this.#handlerFailed(error);
    }
  }

  /** Replies to a query immediately on the same lane. If the handler throws, the reply is "not found". */
  ask(id: number, transaction: string, proposal: Assignment | undefined): void {
    if (!this.#isLive('sip')) return;
    let known: Assignment | undefined;
    try {
      known = this.#context.handler.ask(transaction, proposal);
    } catch (error) {
      this.#handlerFailed(error);
    }
    this.outbox.answer(id, known);
  }

  answer(id: number, assignment: Assignment | undefined): void {
    if (!this.#isLive('sip')) return;
    if (!this.#context.queries.answer(this, id, assignment)) this.#violation('answer');
  }

  unknown(): void {
    this.#context.counters.count('link_frames', 'unknown');
  }

  http(frame: ReceivedHttpFrame): void {
    if (!this.#isLive('http')) return;
    const greeting = this.#greeting;
    if (greeting?.kind === 'http' && !greeting.exchanges.receive(frame)) {
      this.#violation('exchange');
    }
  }

  hello(frame: HelloFrame): void {
    if (this.#isClosed) return;
    if (this.#greeting !== undefined) this.#violation('second_hello');
    else this.#greeting = this.#events.hello(frame);
  }

  goodbye(): void {
    if (this.#greeting === undefined) this.#violation('no_hello');
    else if (!this.#isClosed) this.#events.goodbye();
  }

  clientGone(client: string): void {
    if (this.#isLive('http')) this.#context.handler.clientGone(client);
  }

  #isLive(kind: LaneKind): boolean {
    if (this.#isClosed) return false;
    if (this.#greeting?.kind === kind) return true;
    this.#violation(this.#greeting === undefined ? 'no_hello' : 'wrong_lane');
    return false;
  }

  #violation(reason: string): void {
    if (this.#isClosed) return;
    this.#context.counters.count('link_violations', reason);
    this.#events.violated();
    this.close();
  }

  #handlerFailed(error: unknown): void {
    this.#context.counters.count('link_sip_drops', 'handler_failed');
    this.#context.log.error({ err: error }, 'handler of a SIP message failed');
  }
}
