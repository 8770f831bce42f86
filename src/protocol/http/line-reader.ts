/**
 * Splits a byte stream into lines, however it is divided into chunks. A line within one chunk is not copied. An
 * unfinished line goes into a buffer that grows by doubling, so tiny chunks still cost linear time.
 */
export class LineReader {
  /** The buffer that holds the last complete line from {@link start} to {@link end}, including its line feed. */
  source: Buffer = Buffer.alloc(0);
  start = 0;
  end = 0;
  #buffered: Buffer = Buffer.alloc(0);
  #bufferedBytes = 0;

  /** Bytes of the unfinished line held so far. */
  get pendingBytes(): number {
    return this.#bufferedBytes;
  }

  /**
   * Reads the next line from offset `at`.
   * @returns the offset after the line feed, with the line in `source`; or -1 if there is no line feed and all bytes
   *   were buffered
   */
  next(bytes: Buffer, at: number): number {
    const feed = bytes.indexOf(0x0a, at);
    if (feed < 0) {
      this.#append(bytes, at, bytes.length);
      return -1;
    }
    if (this.#bufferedBytes === 0) {
      this.source = bytes;
      this.start = at;
      this.end = feed + 1;
      return feed + 1;
    }
    this.#append(bytes, at, feed + 1);
    this.source = this.#buffered;
    this.start = 0;
    this.end = this.#bufferedBytes;
    this.#bufferedBytes = 0;
    return feed + 1;
  }

  /** Whether the last line ended with CRLF and held no other CR. */
  get isClean(): boolean {
    const length = this.end - this.start;
    if (length < 2 || this.source[this.end - 2] !== 0x0d) return false;
    return this.source.indexOf(0x0d, this.start) === this.end - 2;
  }

  #append(bytes: Buffer, start: number, end: number): void {
    const wanted = this.#bufferedBytes + end - start;
    if (wanted > this.#buffered.length) {
      const larger = Buffer.allocUnsafeSlow(Math.max(256, 2 * this.#buffered.length, wanted));
      this.#buffered.copy(larger, 0, 0, this.#bufferedBytes);
      this.#buffered = larger;
    }
    bytes.copy(this.#buffered, this.#bufferedBytes, start, end);
    this.#bufferedBytes = wanted;
  }
}
