import { type BodySink, ChunkedReader } from './chunked.ts';
import type { HttpFault } from './fault.ts';
import type { ReceivedFraming } from './framing.ts';

/** Reads one body, however the connection's bytes are divided into chunks. */
export interface BodyReader {
  readonly isDone: boolean;
  /** The parse error that stopped the reading of the body, if any. */
  readonly fault: HttpFault | undefined;
  /** Consumes bytes starting at `from`. Returns the offset after the last byte that belongs to the body. */
  feed(bytes: Buffer, from: number, sink: BodySink): number;
  /** Handles the end of the connection. Returns true if that completes the body, and false if it truncates it. */
  close(sink: BodySink): boolean;
}

/**
 * @param allowsPadding see {@link ChunkedReader}
 * @returns undefined if the message has no body or an empty one
 */
export function createBodyReader(
  framing: ReceivedFraming,
  bodyBytesMax: number = Number.MAX_SAFE_INTEGER,
  allowsPadding = false,
): BodyReader | undefined {
  switch (framing.kind) {
    case 'none':
      return undefined;
    case 'length':
      return framing.bytes === 0 ? undefined : new LengthReader(framing.bytes);
    case 'chunked':
      return new ChunkedBody(bodyBytesMax, allowsPadding);
    case 'close':
    case 'tunnel':
      return new UntilCloseReader();
  }
}

class ChunkedBody extends ChunkedReader implements BodyReader {
  close(): boolean {
    return false;
  }
}

class LengthReader implements BodyReader {
  readonly fault = undefined;
  #left: number;

  constructor(bytes: number) {
    this.#left = bytes;
  }

  get isDone(): boolean {
    return this.#left === 0;
  }

  feed(bytes: Buffer, from: number, sink: BodySink): number {
    const end = Math.min(bytes.length, from + this.#left);
    if (end === from) return from;
    this.#left -= end - from;
    sink.data(from === 0 && end === bytes.length ? bytes : bytes.subarray(from, end));
    if (this.#left === 0) sink.end([]);
    return end;
  }

  close(): boolean {
    return false;
  }
}

class UntilCloseReader implements BodyReader {
  readonly fault = undefined;
  isDone = false;

  feed(bytes: Buffer, from: number, sink: BodySink): number {
    if (from < bytes.length) sink.data(from === 0 ? bytes : bytes.subarray(from));
    return bytes.length;
  }

  close(sink: BodySink): boolean {
    this.isDone = true;
    sink.end([]);
    return true;
  }
}
