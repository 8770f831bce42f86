/** Follows the messages in a response stream, so that a proxy can end the stream between two of them. */
export interface MessageBoundaries {
  /** Whether the bytes so far end with a complete message. */
  readonly isBetween: boolean;
  /** Reads from `at` to the end of the current message or of the chunk, and returns the offset that it reached. */
  read(chunk: Uint8Array, at: number): number;
}

/** The boundaries of messages that consist of a header and a payload whose length the header states. */
abstract class LengthPrefixed implements MessageBoundaries {
  readonly #header = Buffer.alloc(14);
  #headerBytes = 0;
  #payloadBytesLeft = 0;

  get isBetween(): boolean {
    return this.#headerBytes === 0 && this.#payloadBytesLeft === 0;
  }

  read(chunk: Uint8Array, from: number): number {
    let at = from;
    while (this.#payloadBytesLeft === 0 && at < chunk.length) {
      this.#header[this.#headerBytes++] = chunk[at++]!;
      const payloadBytes = this.payloadBytes(this.#header, this.#headerBytes);
      if (payloadBytes === undefined) continue;
      this.#headerBytes = 0;
      this.#payloadBytesLeft = payloadBytes;
      break;
    }
    const taken = Math.min(this.#payloadBytesLeft, chunk.length - at);
    this.#payloadBytesLeft -= taken;
    return at + taken;
  }

  /** Returns the length of the payload, or undefined if the first `bytes` of `header` are not yet a whole header. */
  protected abstract payloadBytes(header: Buffer, bytes: number): number | undefined;
}

/** WebSocket frames (RFC 6455 section 5.2). A Close frame may be sent between the fragments of a message. */
export class WebSocketFrames extends LengthPrefixed {
  /** Whether the stream contains a Close frame. */
  hasClosed = false;

  protected payloadBytes(header: Buffer, bytes: number): number | undefined {
    if (bytes < 2) return undefined;
    const length = header[1]! & 0x7f;
    const lengthBytes = length === 127 ? 8 : length === 126 ? 2 : 0;
    if (bytes < 2 + lengthBytes + (header[1]! < 0x80 ? 0 : 4)) return undefined;
    if ((header[0]! & 0x0f) === 8) this.hasClosed = true;
    if (lengthBytes === 0) return length;
    return lengthBytes === 2 ? header.readUInt16BE(2) : Number(header.readBigUInt64BE(2));
  }
}

/** gRPC messages, which begin with a flag byte and a length of four bytes. */
export class GrpcMessages extends LengthPrefixed {
  protected payloadBytes(header: Buffer, bytes: number): number | undefined {
    return bytes < 5 ? undefined : header.readUInt32BE(1);
  }
}

/** The events of a `text/event-stream`, each of which ends with an empty line. Lines end with CRLF, LF or CR. */
export class StreamEvents implements MessageBoundaries {
  isBetween = true;
  #isLineEmpty = true;
  #isComment = false;
  #isAfterCr = false;

  read(chunk: Uint8Array, from: number): number {
    for (let at = from; at < chunk.length; at++) {
      const byte = chunk[at]!;
      const isSecondHalf = byte === 0x0a && this.#isAfterCr;
      this.#isAfterCr = byte === 0x0d;
      if (byte !== 0x0a && byte !== 0x0d) this.#readText(byte);
      else if (!isSecondHalf) this.#endLine();
      if (this.isBetween && !(this.#isAfterCr && chunk[at + 1] === 0x0a)) return at + 1;
    }
    return chunk.length;
  }

  #readText(byte: number): void {
    // Servers send a comment line between events as a keep-alive, often without an empty line after it.
    if (this.isBetween) this.#isComment = byte === 0x3a;
    this.isBetween = false;
    this.#isLineEmpty = false;
  }

  #endLine(): void {
    this.isBetween = this.#isLineEmpty || this.#isComment;
    this.#isLineEmpty = true;
  }
}
