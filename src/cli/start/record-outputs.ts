import { fstatSync } from 'node:fs';
import { Socket } from 'node:net';
import { isatty, WriteStream } from 'node:tty';
import type { Counters } from '../../base/counters.ts';
import type { Log } from '../../base/log.ts';
import type { Config } from '../../host/config/index.ts';
import type { RecordOutputs, WriteRecord } from '../../observability/diagnostics/logs/line.ts';
import type { Notice } from '../../observability/status/notice.ts';
import type { StandardStream } from '../../host/io/node-internals/non-blocking.ts';
import { BufferedOutput } from '../buffered-output.ts';
import { inert } from '../log-text.ts';
import { parentOutput } from './peer-process.ts';
import { flushedAtExit } from './process-output.ts';

/**
 * Opens the destinations of `log.access` and `log.calls`. Logs with the same destination share one buffer.
 *
 * @param stdout the buffer of this process's standard output
 */
export function openRecordOutputs(
  { access, calls }: Config['log'],
  stdout: BufferedOutput,
  { log, counters }: { readonly log: Log<'warn'>; readonly counters: Counters },
): RecordOutputs & { notices(): Notice[] } {
  const outputs = new Map<string, BufferedOutput>();
  const bufferFor = (destination: string): BufferedOutput => {
    const isStdout = destination === 'stdout';
    if (isStdout && process.env[parentOutput.variable] === undefined) return stdout;
    const target = isStdout ? inheritedStream(parentOutput.fd) : { path: destination };
    return flushedAtExit(new BufferedOutput(target, counters));
  };
  const open = (destination: string | undefined): WriteRecord | undefined => {
    if (destination === undefined) return undefined;
    const output = bufferFor(destination);
    outputs.set(destination, output);
    output.onFailing = (cause) =>
      log.warn(
        { destination, cause },
        'access log lines or call records are being dropped; check that the folder exists and is writable, that the disk has space, and that the reader keeps up',
      );
    output.onRecovered = (dropped) =>
      log.warn({ destination, dropped }, 'access log lines or call records are written again');
    return (record) => output.write(Buffer.from(`${inert(JSON.stringify(record))}\n`));
  };
  const writeAccess = open(access);
  const notices = (): Notice[] =>
    [...outputs].flatMap(([destination, { failure }]) => {
      const lost = destination === calls ? 'Call records' : 'Access log lines';
      return failure.notices(`${lost} are being lost.`, destination);
    });
  return { access: writeAccess, calls: calls === access ? writeAccess : open(calls), notices };
}

/** Gives an inherited pipe, socket or terminal the handle through which it can be made non-blocking. */
function inheritedStream(fd: number): StandardStream {
  if (isatty(fd)) return Object.assign(new WriteStream(fd).unref(), { fd });
  const stats = fstatSync(fd);
  if (!stats.isFIFO() && !stats.isSocket()) return { fd };
  return Object.assign(new Socket({ fd, readable: false }).unref(), { fd });
}
