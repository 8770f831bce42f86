import type { Buffer } from 'node:buffer';
import type { Counters } from '../../../base/counters.ts';
import type { Envelope } from '../../../cluster/routing/envelope.ts';
import type { SipTarget } from '../../../proxy/sip-proxy/sip-target.ts';
import type { Assignment } from '../../../protocol/sip/index.ts';
import { setOwnTimeout } from '../node-internals/timer-watch.ts';
import { withinTurn } from '../turn.ts';
import { BatchEncoder } from './batch-encoder.ts';
import type { HttpFrame, NoticeFrame } from './frame.ts';
import type { LinkLimits } from './options.ts';

/** The writable side of a gRPC call, at the client or the server. */
export interface BatchStream {
  /** Writes a batch, and calls `done` when the underlying connection has accepted it. The batch may then be overwritten. */
  write(batch: Buffer, done: () => void): unknown;
}

/**
 * The sending half of a lane. The frames queued in one turn of the event loop are sent as one batch, or as several if
 * there are many. `Note` frames wait briefly for other traffic, so that they share the cost of a batch.
 */
export class Outbox {
  readonly #stream: BatchStream;
  readonly #limits: LinkLimits;
  readonly #counters: Counters;
  readonly #onWritable: () => void;
  readonly #encoder: BatchEncoder;
  #frames: (HttpFrame | NoticeFrame)[] = [];
  /** The number of body bytes in `#frames`. */
  #frameBytes = 0;
  /** The number of bytes written to the stream that the connection has not accepted yet. */
  #unsentBytes = 0;
  #wasCongested = false;
  #isScheduled = false;
  /**
   * The queued `Note` frames, which are one-way messages such as directory entries. They are encoded together, because
   * the encoder's buffer would drop out of the CPU cache if each were encoded on arrival.
   */
  #notes: { readonly transaction: string; readonly assignment: Assignment }[] = [];
  /** The timers that flush queued `Note` frames if no other frame is sent first. */
  #noteTimer: NodeJS.Timeout | undefined;
  #sharedNoteTimer: NodeJS.Timeout | undefined;
  #isClosed = false;
  #whenSent: (() => void) | undefined;
  #turn = 0;

  constructor(
    stream: BatchStream,
    limits: LinkLimits,
    counters: Counters,
    /** Called when the send queue, after being full, has room for HTTP body data again. */
    onWritable: () => void,
  ) {
    this.#stream = stream;
    this.#limits = limits;
    this.#counters = counters;
    this.#onWritable = onWritable;
    this.#encoder = new BatchEncoder(limits, (batch, frames) => this.#write(batch, frames));
  }

  /**
   * A counter that increases whenever the queued frames are encoded. Until it changes, a frame queued by {@link post}
   * may be modified.
   */
  get turn(): number {
    return this.#turn;
  }

  get queuedBytes(): number {
    return this.#unsentBytes + this.#frameBytes + this.#encoder.pendingBytes;
  }

  /** Whether the lane has begun to shed load. `Note` frames are dropped first, and SIP messages last. */
  get isCongested(): boolean {
    return this.queuedBytes >= this.#limits.laneQueueNoteBytesMax;
  }

  /** Returns false if the connection is congested. The caller must then send no body data until `onWritable`. */
  takesBodies(): boolean {
    return this.#isBelow(this.queuedBytes);
  }

  /**
   * Queues a copy of a SIP request. Returns false, and counts the drop, if it is too large or the lane is congested.
   */
  sipRequest(message: Uint8Array, envelope: Envelope): boolean {
    const limit = continues(envelope)
      ? this.#limits.laneQueueBytesMax
      : this.#limits.laneQueueInitialBytesMax;
    if (!this.#takes(message, limit)) return false;
    this.#encoder.sipRequest(message, envelope);
    this.#schedule();
    return true;
  }

  /** Queues a copy of a SIP response. Returns false if it was dropped. */
  sipResponse(message: Uint8Array): boolean {
    if (!this.#takes(message, this.#limits.laneQueueBytesMax)) return false;
    this.#encoder.sipResponse(message);
    this.#schedule();
    return true;
  }

  /** Queues a copy of a response for the other peer's application. Returns false if it was dropped. */
  toApplication(message: Uint8Array): boolean {
    if (!this.#takes(message, this.#limits.laneQueueBytesMax)) return false;
    this.#encoder.toApplication(message);
    this.#schedule();
    return true;
  }

  /** Queues a copy of a request for a client flow. Returns false if it was dropped. */
  toFlow(message: Uint8Array, flow: string, target: SipTarget | undefined): boolean {
    if (!this.#takes(message, this.#limits.laneQueueBytesMax)) return false;
    this.#encoder.toFlow(message, flow, target);
    this.#schedule();
    return true;
  }

  /**
   * Queues a `Note` frame. Returns false, and counts the drop, if the lane is congested or closed.
   * @param isShared true if every peer would make the same routing decision without this frame, so that the frame can
   *   wait longer to be batched
   */
  note(transaction: string, assignment: Assignment, isShared = false): boolean {
    if (!this.#takesSmall('link_note_drops', this.#limits.laneQueueNoteBytesMax)) return false;
    const { noteDelayMs, sharedNoteDelayMs, framesPerBatch } = this.#limits;
    if (this.#notes.push({ transaction, assignment }) >= framesPerBatch) this.flush();
    else if (isShared) this.#sharedNoteTimer ??= setOwnTimeout(this.#endTurn, sharedNoteDelayMs);
    else this.#noteTimer ??= setOwnTimeout(this.#endTurn, noteDelayMs);
    return true;
  }

  /** Queues a `Tables` frame, which is dropped as early as a `Note`. Returns false if it was dropped. */
  tables(json: Uint8Array): boolean {
    if (!this.#takesSmall('link_note_drops', this.#limits.laneQueueNoteBytesMax)) return false;
    this.#encoder.tables(json);
    this.#schedule();
    return true;
  }

  /** Queues a query. Returns false if it was dropped. */
  ask(id: number, transaction: string, proposal: Assignment | undefined): boolean {
    if (!this.#takesSmall('link_ask_drops', this.#limits.laneQueueAskBytesMax)) return false;
    this.#encoder.ask(id, transaction, proposal);
    this.#schedule();
    return true;
  }

  /** Queues the reply to a query. Returns false if it was dropped. */
  answer(id: number, assignment: Assignment | undefined): boolean {
    if (!this.#takesSmall('link_ask_drops', this.#limits.laneQueueAskBytesMax)) return false;
    this.#encoder.answer(id, assignment);
    this.#schedule();
    return true;
  }

  /**
   * Queues a frame. Its body bytes are not copied until the frame is encoded, and must not change before then.
   * @returns the frame's position for {@link queued}, or -1 if the lane is closing
   */
  post(frame: HttpFrame | NoticeFrame, bodyBytes = 0): number {
    if (this.#isClosed || this.#whenSent !== undefined) return -1;
    const position = this.#frames.push(frame) - 1;
    this.grow(bodyBytes);
    return position;
  }

  /** Returns a frame that was posted in the given {@link turn}, unless it has been encoded since. */
  queued(turn: number, position: number): HttpFrame | NoticeFrame | undefined {
    return turn === this.#turn ? this.#frames[position] : undefined;
  }

  /** Accounts for body bytes that were added to a queued frame. */
  grow(bodyBytes: number): void {
    this.#frameBytes += bodyBytes;
    if (this.#frames.length >= this.#limits.framesPerBatch) this.flush();
    else this.#schedule();
  }

  /** Writes the queued frames. HTTP and control frames stay queued while the connection is congested. */
  flush(): void {
    this.#stopTimers();
    if (this.#isClosed) return;
    if (this.#notes.length > 0) {
      const notes = this.#notes;
      this.#notes = [];
      for (const { transaction, assignment } of notes) this.#encoder.note(transaction, assignment);
    }
    if (this.#frames.length > 0 && this.#isBelow(this.#unsentBytes)) {
      const frames = this.#frames;
      this.#frames = [];
      this.#frameBytes = 0;
      this.#turn += 1;
      for (const frame of frames) this.#encoder.frame(frame);
    }
    this.#encoder.flush();
  }

  close(): void {
    this.#stopTimers();
    this.#isClosed = true;
    this.#notes = [];
    this.#frames = [];
  }

  /**
   * Makes {@link post} accept no more frames. Once the queue has been written to the gRPC call, it closes the outbox
   * and calls `sent`.
   */
  finish(sent: () => void): void {
    this.#whenSent = sent;
    this.flush();
    this.#closeWhenSent();
  }

  #closeWhenSent(): void {
    const sent = this.#whenSent;
    if (sent === undefined || this.#isClosed || this.#frames.length > 0) return;
    this.close();
    sent();
  }

  #isBelow(bytes: number): boolean {
    if (bytes < this.#limits.laneQueueBytesMax) return true;
    this.#wasCongested = true;
    return false;
  }

  #takes(message: Uint8Array, limit: number): boolean {
    if (message.length > this.#limits.sipMessageBytesMax) {
      this.#counters.count('link_sip_drops', 'too_large');
      return false;
    }
    if (this.queuedBytes + message.length > limit) {
      this.#counters.count('link_sip_drops', 'congested');
      return false;
    }
    return !this.#isClosed;
  }

  /** Checks the queue limit for a small frame, whose own size is not worth computing. */
  #takesSmall(name: string, limit: number): boolean {
    if (!this.#isClosed && this.queuedBytes < limit) return true;
    this.#counters.count(name, this.#isClosed ? 'not_up' : 'congested');
    return false;
  }

  #schedule(): void {
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    withinTurn(this.#endTurn);
  }

  readonly #endTurn = (): void => {
    this.#isScheduled = false;
    this.flush();
  };

  #stopTimers(): void {
    clearTimeout(this.#noteTimer);
    clearTimeout(this.#sharedNoteTimer);
    this.#noteTimer = undefined;
    this.#sharedNoteTimer = undefined;
  }

  #write(batch: Buffer, frames: number): void {
    this.#counters.count('link_batches', 'sent');
    this.#counters.count('link_frames', 'sent', frames);
    this.#unsentBytes += batch.length;
    this.#stream.write(batch, () => {
      this.#unsentBytes -= batch.length;
      if (this.#unsentBytes === 0) this.#encoder.release();
      if (this.#wasCongested && this.queuedBytes < this.#limits.laneQueueBytesMax / 2) {
        this.#wasCongested = false;
        this.flush();
        this.#onWritable();
      } else if (this.#wasCongested && this.#unsentBytes === 0) {
        this.flush();
      }
      this.#closeWhenSent();
    });
  }
}

/**
 * Returns whether a request belongs to an existing dialog or transaction. Under congestion, initial requests are
 * dropped first.
 */
function continues(envelope: Envelope): boolean {
  switch (envelope.reason) {
    case 'flow':
    case 'stamp':
    case 'stamp-key':
    case 'memory':
      return true;
    case 'addressed':
    case 'claim':
    case 'rule':
    case 'plugin':
    case 'fallback':
    case 'round-robin':
    case 'least-calls':
      return false;
  }
}
