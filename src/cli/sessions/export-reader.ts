import { createReadStream } from 'node:fs';
import { stat } from 'node:fs/promises';
import { fileDecoder } from '../../base/file-text.ts';
import { isRecord } from '../../base/is-record.ts';
import { catalogLimits } from '../../sessions/catalog/limits.ts';
import { importErrorOf, type SessionData } from '../../sessions/catalog/session-data.ts';
import { sessionShape, shapeErrorText } from '../../sessions/catalog/shape.ts';
import { header } from './export-file.ts';
import { jsonText, parseExactly } from './json-text.ts';

/* Reads and validates the file that `export-file.ts` writes. */

/** Sessions of a file, with the number of the line that has each. */
export interface Batch {
  readonly sessions: SessionData[];
  readonly lines: number[];
}

/** Throws at the first line that cannot be imported, and at the end of a file that is cut. */
export async function* readExport(path: string): AsyncGenerator<Batch> {
  const stats = await stat(path).catch((error: unknown) => {
    throw new Error(`cannot read the export file: ${(error as Error).message}`);
  });
  if (!stats.isFile())
    throw new Error(`${path} is not a regular file, which an import must read twice`);
  const reader = new ExportReader();
  let batch: Batch = { sessions: [], lines: [] };
  let [line, characters] = [1, 0];
  try {
    for await (const texts of linesOf(path))
      for (const text of texts) {
        const session = text.trim() === '' ? undefined : reader.read(text);
        if (session !== undefined) {
          batch.sessions.push(session);
          batch.lines.push(line);
          characters += text.length;
        }
        line++;
        const { pageSessions, pageCharacters } = catalogLimits;
        if (batch.lines.length < pageSessions && characters < pageCharacters) continue;
        yield batch;
        [batch, characters] = [{ sessions: [], lines: [] }, 0];
      }
  } catch (error) {
    throw new Error(`${path}:${line}: ${(error as Error).message}`, { cause: error });
  }
  if (!reader.hasEnded)
    throw new Error(`${path} has no end mark, so it is incomplete; copy or export it again`);
  if (batch.lines.length > 0) yield batch;
}

class ExportReader {
  hasEnded = false;
  /** The number of sessions so far; undefined before the header. */
  #count: number | undefined;

  /** Returns the session in a line, or undefined for the header and the end mark. */
  read(text: string): SessionData | undefined {
    if (this.hasEnded) throw new Error('text follows the end mark; import one export at a time');
    if (this.#count === undefined) {
      this.#begin(text);
      return undefined;
    }
    const value = parseExactly(text, 'the file is cut or damaged, so copy or export it again');
    if (isRecord(value) && 'end' in value) {
      this.#end(value['sessions']);
      return undefined;
    }
    const { data, error } = sessionShape.safeParse(value);
    const problem = error === undefined ? importErrorOf(data) : shapeErrorText(error);
    if (problem !== undefined) throw new Error(problem);
    this.#count++;
    return data;
  }

  #begin(text: string): void {
    const problem = 'a file of "sailring sessions export" starts with a header on one line';
    const value = parseExactly(text, problem);
    if (!isRecord(value) || value['sailring'] !== header.sailring) throw new Error(problem);
    if (value['format'] !== header.format)
      throw new Error(
        `the file has format ${jsonText(value['format'] ?? null)}, but this release reads format ${header.format}; import it with the release that wrote it`,
      );
    this.#count = 0;
  }

  #end(count: unknown): void {
    if (count !== this.#count)
      throw new Error(
        `the end mark counts ${jsonText(count ?? null)} sessions, but the file has ${this.#count}; correct the number if you have edited the file`,
      );
    this.hasEnded = true;
  }
}

/** Yields the lines of each chunk together. `readline` has no limit, and also ends a line at U+2028 within a value. */
async function* linesOf(path: string): AsyncGenerator<readonly string[]> {
  let decoder: ReturnType<typeof fileDecoder> | undefined;
  let rest = '';
  for await (const chunk of createReadStream(path)) {
    decoder ??= fileDecoder(chunk as Buffer, 'utf-8', true);
    const lines = decoded(decoder, chunk as Buffer).split('\n');
    lines[0] = rest + lines[0]!;
    rest = lines.pop()!;
    yield lines;
    if (rest.length > catalogLimits.messageBytesMax)
      throw new Error(
        `the line is longer than ${catalogLimits.messageBytesMax} characters, which no session is`,
      );
  }
  yield [rest];
}

function decoded(decoder: ReturnType<typeof fileDecoder>, chunk: Buffer): string {
  try {
    return decoder.decode(chunk, { stream: true });
  } catch {
    throw new Error('this line or a later one is not UTF-8; unpack the file, or save it as UTF-8');
  }
}
