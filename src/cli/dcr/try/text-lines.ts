import { pipeline, Readable } from 'node:stream';
import { createGunzip } from 'node:zlib';
import { fileDecoder } from '../../../base/file-text.ts';
import { tryLimits } from './limits.ts';

export type Chunks = AsyncIterable<Buffer>;

/** The first bytes of binary formats, in hexadecimal. */
const gzipStart = '1f8b';
const pcapStart = /^(?:a1b2c3d4|d4c3b2a1|a1b23c4d|4d3cb2a1|0a0d0d0a)/u;
const archiveStart = /^(?:504b0304|425a683|fd377a58|28b52ffd)/u;
const startBytes = 4;

/** A text-mode copy on Windows turns CRLF into CR CR LF. */
const lineEnd = /\r{0,3}\n|\r/u;

/**
 * Yields the lines of a file in batches. A line that exceeds `lineCharactersMax` may lose its middle, but still exceeds
 * that limit.
 */
export async function* textLines(bytes: Chunks): AsyncGenerator<readonly string[]> {
  let unfinished = '';
  let returns = '';
  for await (const chunk of decoded(bytes)) {
    const text = returns + chunk;
    // The line feed that belongs to a final carriage return may be in the next chunk.
    returns = /\r*$/u.exec(text.slice(-3))![0];
    const lines = text.slice(0, text.length - returns.length).split(lineEnd);
    lines[0] =
      unfinished.length > tryLimits.lineCharactersMax ? unfinished : unfinished + lines[0]!;
    unfinished = lines.pop()!;
    yield lines;
  }
  yield [unfinished];
}

async function* decoded(bytes: Chunks): AsyncGenerator<string> {
  let { start, all } = await peek(bytes);
  if (start.toString('hex').startsWith(gzipStart)) {
    // An error of either stream is thrown where the result is iterated.
    ({ start, all } = await peek(pipeline(Readable.from(all), createGunzip(), () => undefined)));
  }
  if (pcapStart.test(start.toString('hex')))
    throw new Error(
      'it is a binary packet capture; convert it to text, as in "tcpdump -nAr FILE | sailring dcr try RULES -"',
    );
  if (archiveStart.test(start.toString('hex')))
    throw new Error('it is compressed in another format than gzip; unpack it first');
  const decoder = fileDecoder(start);
  for await (const chunk of all) yield decoder.decode(chunk, { stream: true });
  yield decoder.decode();
}

/** Returns the first bytes of a stream, and the whole stream. */
async function peek(bytes: Chunks): Promise<{ start: Buffer; all: Chunks }> {
  const iterator = bytes[Symbol.asyncIterator]();
  let first = Buffer.alloc(0);
  while (first.length < startBytes) {
    const next = await iterator.next();
    if (next.done === true) break;
    first = Buffer.concat([first, next.value]);
  }
  async function* all(): Chunks {
    yield first;
    yield* { [Symbol.asyncIterator]: () => iterator };
  }
  return { start: first.subarray(0, startBytes), all: all() };
}
