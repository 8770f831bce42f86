import { constants, fstatSync, openSync, write, writeSync } from 'node:fs';
import type { Counters } from '../base/counters.ts';
import {
  hasNonBlockingMode,
  setNonBlocking,
  type StandardStream,
} from '../host/io/node-internals/non-blocking.ts';
import { WriteFailure } from '../host/io/write-failure.ts';
import { outputLimits } from './limits.ts';
import { append, type LogFile } from './log-file.ts';

const newline = 0x0a;

/**
 * Writes lines to a descriptor or a file without blocking and without throwing. Lines that the descriptor does not accept
 * yet wait in a buffer of fixed size. Lines that do not fit, or whose write fails, are dropped and counted.
 *
 * Pipes, sockets and terminals are written at once in non-blocking mode. Regular files have no non-blocking mode, so
 * they are written through Node's thread pool.
 */
export class BufferedOutput {
  /** Called with the number of dropped lines once the file descriptor has accepted the buffered output again. */
  onRecovered: ((droppedLines: number) => void) | undefined;
  /** Called for the first line that is dropped, and again only after a recovery. */
  onFailing: ((cause: string) => void) | undefined;
  /** The reason why lines are being dropped, if they are. */
  readonly failure: WriteFailure;
  readonly #stream: StandardStream | LogFile;
  /** A descriptor of the same pipe whose mode no other process can change. */
  readonly #ownPipe: number | undefined;
  readonly #counters: Counters;
  readonly #buffer = Buffer.allocUnsafeSlow(outputLimits.bufferBytesMax);
  #bufferedBytes = 0;
  #unreportedLines = 0;
  /** Whether a line is partly written: the last byte written to the file descriptor was not a newline. */
  #isMidLine = false;
  /** A failed write cut a line short, so the next line needs a line end in front of it. */
  #isLineCut = false;
  #retry: NodeJS.Timeout | undefined;
  #fileWrite: { readonly bytes: number; readonly startedMs: number } | undefined;

  constructor(stream: StandardStream | LogFile, counters: Counters) {
    this.#stream = stream;
    this.failure = new WriteFailure('path' in stream ? stream.path : `/dev/fd/${stream.fd}`);
    this.#ownPipe =
      'fd' in stream && hasNonBlockingMode(stream) ? reopenPipe(stream.fd) : undefined;
    this.#counters = counters;
  }

  get isFlushed(): boolean {
    return this.#bufferedBytes === 0;
  }

  write(bytes: Buffer): void {
    if (bytes.length === 0) return;
    if (this.#bufferedBytes + Number(this.#isLineCut) + bytes.length > this.#buffer.length) {
      this.failure.set({ message: 'the disk or the reader does not keep up' });
      this.#countDropped(bytes, 'buffer-full');
      return;
    }
    if (this.#isLineCut) this.#buffer[this.#bufferedBytes++] = newline;
    this.#isLineCut = false;
    this.#bufferedBytes += bytes.copy(this.#buffer, this.#bufferedBytes);
    if (this.#retry === undefined && this.#fileWrite === undefined) this.#flush();
  }

  /** Makes a last attempt to write the buffered lines while the process exits, when no callback runs any more. */
  flushAtExit(): void {
    if (this.#fileWrite === undefined) return this.#flush();
    // A log file may not be open yet, and the process has already waited for it.
    if ('path' in this.#stream) return;
    const { bytes, startedMs } = this.#fileWrite;
    // A synchronous write to a disk that hangs would keep the process from exiting.
    if (performance.now() - startedMs >= outputLimits.flushTimeoutMs / 2) return;
    try {
      writeSync(this.#stream.fd, this.#buffer.subarray(bytes, this.#bufferedBytes));
    } catch {
      // A failed write of the log cannot be reported anywhere else, so it is ignored.
    }
  }

  #flush(): void {
    clearTimeout(this.#retry);
    this.#retry = undefined;
    if (this.isFlushed) return;
    const stream = this.#stream;
    if ('fd' in stream && hasNonBlockingMode(stream)) this.#flushToStream(stream);
    else this.#flushToFile();
  }

  #flushToStream(stream: StandardStream): void {
    const pending = this.#buffer.subarray(0, this.#bufferedBytes);
    let written = 0;
    try {
      // Write each line separately. A pipe never splits a write of up to PIPE_BUF bytes, so the lines of worker
      // processes that share the pipe do not get mixed.
      while (written < pending.length) {
        const lineEnd = pending.indexOf(newline, written) + 1 || pending.length;
        // Set O_NONBLOCK again before each write. All processes that inherited the descriptor share the flag, and Node
        // clears it whenever one of those processes starts or exits.
        setNonBlocking(stream);
        written += writeSync(this.#ownPipe ?? stream.fd, pending, written, lineEnd - written);
      }
    } catch (error) {
      this.#remove(written);
      return this.#failed(error as NodeJS.ErrnoException);
    }
    this.#remove(written);
    this.#reportRecovery();
  }

  #flushToFile(): void {
    const bytes = this.#bufferedBytes;
    this.#fileWrite = { bytes, startedMs: performance.now() };
    const done = (error: NodeJS.ErrnoException | null, written: number): void => {
      this.#fileWrite = undefined;
      if (error !== null) return this.#failed(error);
      this.#remove(written);
      this.#flush();
      if (written === bytes) this.#reportRecovery();
    };
    if ('path' in this.#stream) append(this.#stream, this.#buffer.subarray(0, bytes), done);
    else write(this.#stream.fd, this.#buffer, 0, bytes, null, done);
  }

  #failed(error: NodeJS.ErrnoException): void {
    const { code, message } = error;
    if (code === 'EAGAIN') {
      this.#retry = setTimeout(() => this.#flush(), outputLimits.retryMs).unref();
      return;
    }
    this.failure.set(error);
    this.#dropBuffered(message);
  }

  #remove(writtenBytes: number): void {
    if (writtenBytes === 0) return;
    this.#isMidLine = this.#buffer[writtenBytes - 1] !== newline;
    this.#buffer.copyWithin(0, writtenBytes, this.#bufferedBytes);
    this.#bufferedBytes -= writtenBytes;
  }

  #dropBuffered(cause: string): void {
    // If the buffer starts with the newline of a line whose text was already written, do not count that newline as a
    // dropped line.
    const start = this.#isMidLine && this.#buffer[0] === newline ? 1 : 0;
    this.#countDropped(this.#buffer.subarray(start, this.#bufferedBytes), 'write-failed', cause);
    this.#bufferedBytes = 0;
    this.#isLineCut = this.#isMidLine;
  }

  #countDropped(
    bytes: Buffer,
    reason: 'buffer-full' | 'write-failed',
    cause: string = reason,
  ): void {
    let lines = 0;
    for (let at = 0; at < bytes.length; at = bytes.indexOf(newline, at) + 1 || bytes.length)
      lines++;
    this.#counters.count('log_drops', reason, lines);
    if (this.#unreportedLines === 0) this.onFailing?.(cause);
    this.#unreportedLines += lines;
  }

  #reportRecovery(): void {
    this.failure.clear();
    const lines = this.#unreportedLines;
    if (lines === 0 || this.onRecovered === undefined) return;
    this.#unreportedLines = 0;
    this.onRecovered(lines);
  }
}

/**
 * Opens a pipe again in non-blocking mode. The inherited descriptor shares its mode with other processes, and one that
 * exits can make it blocking in the instant before a write. Returns undefined for a socket or a terminal, without
 * Linux's /proc, and if the pipe belongs to another user.
 */
function reopenPipe(fd: number): number | undefined {
  try {
    if (!fstatSync(fd).isFIFO()) return undefined;
    return openSync(`/proc/self/fd/${fd}`, constants.O_WRONLY | constants.O_NONBLOCK);
  } catch {
    return undefined;
  }
}
