import { setTimeout as pause } from 'node:timers/promises';
import type { Counters } from '../../base/counters.ts';
import { readBoundedStream } from '../../host/config/bounded-file.ts';
import { cliLimits, outputLimits } from '../limits.ts';
import { BufferedOutput } from '../buffered-output.ts';
import { labelledLines } from './labelled-lines.ts';
import { printError, type CliOutput, type Done } from '../output.ts';

/**
 * Returns the standard streams of this process. If the reader closes an output, as `| head` does, further output is
 * discarded and the command continues with its own exit code. Any other write error, such as a full disk, ends the
 * process with exit code 1, unless the command has called {@link bufferProcessOutput}.
 */
export function processOutput(): CliOutput {
  let isRead = true;
  const out: CliOutput = {
    out: (text) => void process.stdout.write(text),
    err: (text) => void process.stderr.write(text),
    isRead: () => isRead,
    readStdin: () =>
      readBoundedStream(process.stdin, 'standard input', cliLimits.savedRequestBytesMax),
    streamStdin: () => process.stdin,
    exitSoon: () => void setTimeout(exitAfterOutput, outputLimits.flushTimeoutMs).unref(),
    progress: process.stderr.isTTY ? showProgress : undefined,
  };
  for (const stream of [process.stdout, process.stderr])
    stream.on('error', ({ code, message }: NodeJS.ErrnoException) => {
      if (code === 'EPIPE' || (code === 'EIO' && stream.isTTY)) {
        if (stream === process.stdout) isRead = false;
        return;
      }
      printError(out, `cannot write the output: ${message}`);
      process.exit(1);
    });
  return out;
}

/** Cuts the text to the terminal's width, because a line that has wrapped cannot be overwritten. */
function showProgress(text: string): void {
  process.stderr.write(`\r\u001b[K${text.slice(0, (process.stderr.columns || 80) - 1)}`);
}

const bufferedOutputs: BufferedOutput[] = [];

/**
 * Keeps standard output and standard error from blocking or ending a long-running process. The streams themselves are
 * redirected, so this covers the log, Node's warnings and a module's `console.log` alike.
 *
 * @param label precedes each line that is written to the streams, but not those that are written to the buffers
 * @returns the buffers of both streams
 */
export function bufferProcessOutput(
  counters: Counters,
  label?: string,
): Record<'stdout' | 'stderr', BufferedOutput> {
  return {
    stdout: redirect(process.stdout, counters, label),
    stderr: redirect(process.stderr, counters, label),
  };
}

function redirect(
  stream: NodeJS.WriteStream & { fd: number },
  counters: Counters,
  label: string | undefined,
): BufferedOutput {
  const labelled = label === undefined ? (bytes: Buffer): Buffer => bytes : labelledLines(label);
  const output = new BufferedOutput(stream, counters);
  const take = (chunk: Buffer | string, encoding: BufferEncoding): void =>
    output.write(labelled(typeof chunk === 'string' ? Buffer.from(chunk, encoding) : chunk));
  stream._write = (chunk: Buffer | string, encoding, done) => {
    take(chunk, encoding);
    done();
  };
  stream._writev = (chunks, done) => {
    for (const { chunk, encoding } of chunks) take(chunk as Buffer | string, encoding);
    done();
  };
  return flushedAtExit(output);
}

/** The exit waits for a slow reader of standard output. */
function exitAfterOutput(): void {
  process.stdout.write('', () => process.exit());
}

/** Makes {@link exitProcess} wait for the lines in a buffer, and returns that buffer. */
export function flushedAtExit(output: BufferedOutput): BufferedOutput {
  bufferedOutputs.push(output);
  process.on('exit', () => output.flushAtExit());
  return output;
}

/** Exits once the buffered output is written, or after `outputLimits.flushTimeoutMs`. */
export async function exitProcess(exitCode: number): Promise<never> {
  const deadlineMs = performance.now() + outputLimits.flushTimeoutMs;
  while (bufferedOutputs.some(({ isFlushed }) => !isFlushed) && performance.now() < deadlineMs)
    await pause(outputLimits.retryMs);
  process.once('exit', () => abandonThreadPool(exitCode));
  process.exit(exitCode);
}

/**
 * Node joins its thread pool when it exits, so a call to a disk or a name server that hangs would keep the process
 * alive. Replacing the process ends those threads and, unlike SIGKILL, keeps the exit code and works for process 1.
 */
function abandonThreadPool(exitCode: number): void {
  const isBusy = process
    .getActiveResourcesInfo()
    .some((resource) => /^(?:FSReq|CloseReq|GetAddrInfoReq)/u.test(resource));
  if (!isBusy || process.platform === 'win32') return;
  process.execve?.(process.execPath, [process.execPath, '-e', `process.exit(${exitCode})`], {});
}

/** Ends the process after a command whose sockets and signal handlers would keep it alive. */
export async function leave(exitCode: number, done: Done): Promise<void> {
  done(exitCode);
  await exitProcess(exitCode);
}
