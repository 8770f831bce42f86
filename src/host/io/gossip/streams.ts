import { connect, type Socket } from 'node:net';
import type { Counters } from '../../../base/counters.ts';
import { NetworkSet } from '../../../base/network.ts';
import { gossipLimits } from '../../../protocol/gossip/limits.ts';
import type {
  Endpoint,
  StreamDecoder,
  StreamId,
  UnknownSources,
  SwimInput,
} from '../../../protocol/gossip/index.ts';
import { SourceConnectionLimit } from '../accept/index.ts';
import type { PacketFilter } from './packet-filter.ts';

export interface GossipStreamsOptions {
  readonly filter: PacketFilter;
  /** The time in ms after which an unfinished stream is closed. */
  readonly timeoutMs: number;
  readonly counters: Counters;
  /** Returns whether a live member has this address, given in the form that a socket reports. */
  readonly isMember: (address: string) => boolean;
  /** Receives decoded messages and notifications of closed streams. */
  readonly onInput: (input: SwimInput) => void;
  readonly unknownSources: UnknownSources;
}

/**
 * The resources in use by the streams of one direction. Separate quotas keep incoming streams from blocking outgoing
 * ones.
 */
interface DirectionUsage {
  count: number;
  /** The bytes that are buffered for incomplete messages and for responses that the other side has not read. */
  waitingBytes: number;
}

interface OpenStream {
  readonly id: StreamId;
  readonly side: DirectionUsage;
  readonly socket: Socket;
  /** The endpoint that this peer connected to, or the source address of an incoming stream. */
  readonly other: Endpoint | string;
  /** The decoder of the stream's incoming message. It is dropped once the message is delivered, to free the memory. */
  decoder: StreamDecoder | undefined;
  readonly deadline: NodeJS.Timeout;
  bytes: number;
  /**
   * The bytes that are buffered for this stream. They count towards the quota of all incoming or all outgoing streams.
   */
  waitingBytes: number;
  isDelivered: boolean;
}

/**
 * The TCP transport of gossip. Each stream carries one message in each direction, and streams are limited in number,
 * size and duration.
 */
export class GossipStreams {
  readonly #options: GossipStreamsOptions;
  readonly #sourceLimit = new SourceConnectionLimit(
    gossipLimits.streamsPerSourceMax,
    new NetworkSet([]),
  );
  readonly #streams = new Map<StreamId, OpenStream>();
  #nextAccepted = 1;
  readonly #opened: DirectionUsage = { count: 0, waitingBytes: 0 };
  readonly #accepted: DirectionUsage = { count: 0, waitingBytes: 0 };

  constructor(options: GossipStreamsOptions) {
    this.#options = options;
  }

  /** Connects, writes `bytes` and reads one message. A failure is reported as a `streamClosed` input. */
  open(id: StreamId, to: Endpoint, bytes: Uint8Array): void {
    if (this.#opened.count >= gossipLimits.streamsMax) {
      this.#drop('streams-full');
      this.#options.onInput({ kind: 'streamClosed', stream: id });
      return;
    }
    const socket = connect({ host: to.address, port: to.port, noDelay: true });
    this.#watch(id, socket, to);
    socket.write(this.#seal(bytes, 'opened'));
  }

  /** Handles an incoming connection. */
  accept(socket: Socket): void {
    if (!this.#admits(socket)) {
      socket.destroy();
      return;
    }
    const id = this.#nextAccepted;
    this.#nextAccepted += 2;
    this.#watch(id, socket, socket.remoteAddress ?? '');
  }

  /** Writes the response and ends the stream. */
  answer(id: StreamId, bytes: Uint8Array): void {
    const stream = this.#streams.get(id);
    if (stream === undefined) return;
    const sealed = this.#seal(bytes, 'accepted');
    if (this.#waitsFor(stream, sealed.length)) stream.socket.end(sealed);
  }

  close(id: StreamId): void {
    const stream = this.#streams.get(id);
    if (stream === undefined) return;
    this.#forget(stream);
    stream.socket.destroy();
  }

  closeAll(): void {
    for (const id of [...this.#streams.keys()]) this.close(id);
  }

  #seal(bytes: Uint8Array, side: 'opened' | 'accepted'): Uint8Array {
    const sealed = this.#options.filter.sealStream(bytes, side);
    this.#options.counters.count('gossip_bytes_out', 'stream', sealed.length);
    return sealed;
  }

  #admits(socket: Socket): boolean {
    const { remoteAddress } = socket;
    if (remoteAddress === undefined) {
      // The connection closed before it could be checked.
      this.#drop('stream-ended');
      return false;
    }
    const { filter, isMember } = this.#options;
    if (!filter.admitsStream(remoteAddress, isMember)) return false;
    if (this.#accepted.count >= gossipLimits.streamsMax) {
      this.#drop('streams-full');
      return false;
    }
    if (this.#sourceLimit.admit(socket, remoteAddress)) return true;
    this.#drop('source-streams-full');
    return false;
  }

  #watch(id: StreamId, socket: Socket, other: Endpoint | string): void {
    const side = typeof other === 'string' ? 'accepted' : 'opened';
    const stream: OpenStream = {
      id,
      side: side === 'accepted' ? this.#accepted : this.#opened,
      socket,
      other,
      decoder: this.#options.filter.streamDecoder(side),
      deadline: setTimeout(() => {
        this.#judge(stream, 'unreachable');
        this.#fail(stream, 'stream-timeout');
      }, this.#options.timeoutMs),
      bytes: 0,
      waitingBytes: 0,
      isDelivered: false,
    };
    this.#streams.set(id, stream);
    stream.side.count++;
    socket.on('data', (chunk: Buffer) => this.#read(stream, chunk));
    socket.on('end', () => {
      // After a complete message, a half-close is normal: the stream stays open until the response is written.
      if (stream.isDelivered) return;
      this.#judge(stream, 'stream-ended');
      this.#fail(stream, 'stream-ended');
    });
    socket.on('error', ({ code }: NodeJS.ErrnoException) => {
      const wasTaken = code === 'ECONNRESET' || code === 'EPIPE';
      this.#judge(stream, wasTaken ? 'stream-ended' : 'unreachable');
      this.#fail(stream, 'stream-error');
    });
    socket.on('close', () => this.#end(stream));
  }

  #read(stream: OpenStream, chunk: Buffer): void {
    if (!this.#streams.has(stream.id)) return;
    stream.bytes += chunk.length;
    this.#options.counters.count('gossip_bytes_in', 'stream', chunk.length);
    if (stream.bytes > gossipLimits.streamBytesMax) return this.#fail(stream, 'stream-bytes');
    if (stream.decoder === undefined) return;
    if (!this.#waitsFor(stream, chunk.length)) return;
    const result = stream.decoder.push(chunk);
    if (!result.ok) {
      this.#judge(stream, result.errorCode);
      this.#fail(stream, result.errorCode);
      return;
    }
    if (result.value === undefined) return;
    this.#judge(stream, undefined);
    stream.isDelivered = true;
    stream.decoder = undefined;
    this.#release(stream);
    this.#options.onInput({ kind: 'streamMessage', stream: stream.id, message: result.value });
  }

  /**
   * Reports a stream's outcome to `UnknownSources`, which tracks gossip nodes that cannot become members. `fault` is
   * undefined if the stream's message was decoded.
   */
  #judge({ id, other, isDelivered }: OpenStream, errorCode: string | undefined): void {
    if (isDelivered || !this.#streams.has(id)) return;
    const { unknownSources } = this.#options;
    const nowMs = performance.now();
    if (typeof other !== 'string') unknownSources.outgoingEnded(other, errorCode, nowMs);
    else if (errorCode !== undefined) unknownSources.incomingFailed(other, errorCode, nowMs);
  }

  /** Accounts for buffered bytes. If they exceed the quota, closes the stream and returns false. */
  #waitsFor(stream: OpenStream, bytes: number): boolean {
    stream.waitingBytes += bytes;
    stream.side.waitingBytes += bytes;
    if (stream.side.waitingBytes <= gossipLimits.streamsBytesMax) return true;
    this.#fail(stream, 'streams-bytes');
    return false;
  }

  #fail(stream: OpenStream, reason: string): void {
    if (!this.#streams.has(stream.id)) return;
    this.#drop(reason);
    this.#end(stream);
    stream.socket.destroy();
  }

  /** Removes a stream and notifies the state machine, unless the stream has already delivered its message. */
  #end(stream: OpenStream): void {
    if (!this.#forget(stream)) return;
    if (!stream.isDelivered) this.#options.onInput({ kind: 'streamClosed', stream: stream.id });
  }

  #forget(stream: OpenStream): boolean {
    clearTimeout(stream.deadline);
    this.#release(stream);
    if (!this.#streams.delete(stream.id)) return false;
    stream.side.count--;
    return true;
  }

  #release(stream: OpenStream): void {
    stream.side.waitingBytes -= stream.waitingBytes;
    stream.waitingBytes = 0;
  }

  #drop(reason: string): void {
    this.#options.counters.count('gossip_drops', reason);
  }
}
