import { httpFault } from './fault.ts';
import { createResponseHeadParser, type HeadProgress } from './head-parser.ts';
import type { ReceivedResponse } from './head.ts';
import { httpLimits } from './limits.ts';
import { LineReader } from './line-reader.ts';

type Progress = HeadProgress<ReceivedResponse>;

/**
 * Parses the response heads of one connection, and repairs the errors that a recipient may accept from a server. The
 * strict parser reads the repaired head, so clients and other peers only ever get valid syntax.
 */
export class LenientResponseParser {
  #strict = createResponseHeadParser();
  #repair: HeadRepair | undefined;

  feed(bytes: Buffer, from: number): Progress {
    if (this.#repair === undefined) {
      const progress = this.#strict.feed(bytes, from);
      if (progress.kind === 'head') return progress;
      this.#strict = createResponseHeadParser();
      this.#repair = new HeadRepair();
    }
    const progress = this.#repair.feed(bytes, from);
    if (progress.kind === 'head') this.#repair = undefined;
    return progress;
  }
}

/** Reads one head that is invalid or incomplete, line by line. */
class HeadRepair {
  readonly #lines = new LineReader();
  readonly #strict = createResponseHeadParser();
  readonly #fields: string[] = [];
  #statusLine = '';
  #received = '';

  feed(bytes: Buffer, from: number): Progress {
    const lines = this.#lines;
    for (let at = from; ;) {
      at = lines.next(bytes, at);
      const raw = at < 0 ? '' : lines.source.toString('latin1', lines.start, lines.end);
      this.#received += raw;
      if (this.#received.length + lines.pendingBytes > httpLimits.headBytesMax)
        return httpFault('HTTP_HEAD_TOO_LARGE');
      if (at < 0) return { kind: 'more' };
      // A bare LF ends a line (RFC 9112 section 2.2), and control characters become spaces (RFC 9110 section 5.5).
      const line = raw.replace(/\r?\n$/, '').replace(/[^\t -~\x80-\xff]/g, ' ');
      if (this.#statusLine !== '') {
        if (line === '') return this.#finish(at);
        this.#addField(line);
      } else if (line !== '') {
        const progress = this.#begin(line);
        if (progress.kind === 'fault') return progress;
      }
    }
  }

  /** Any blanks separate the status (RFC 9112 section 4), and a higher minor version counts as 1.1 (RFC 9110 section 2.5). */
  #begin(line: string): Progress {
    const spaced = line.replace(/^(\S+)[ \t]+/, '$1 ');
    this.#statusLine = `${spaced.replace(/^HTTP\/1\.[2-9]/, 'HTTP/1.1')}\r\n`;
    return this.#strict.feed(Buffer.from(this.#statusLine, 'latin1'), 0);
  }

  /** Unfolds a line, or removes the blanks before its colon (RFC 9112 sections 5.1 and 5.2). */
  #addField(line: string): void {
    const isFold = /^[ \t]/.test(line);
    if (isFold) this.#fields.push((this.#fields.pop() ?? '') + line.replace(/^[ \t]+/, ' '));
    else this.#fields.push(line.replace(/^([^ \t:]+)[ \t]+:/, '$1:'));
  }

  #finish(next: number): Progress {
    const rest = [...this.#fields, '', ''].join('\r\n');
    const progress = this.#strict.feed(Buffer.from(rest, 'latin1'), 0);
    if (progress.kind !== 'head') return progress;
    // The server may have meant another framing than the repair has, so its connection must carry no further request.
    const isPersistent = progress.head.isPersistent && this.#statusLine + rest === this.#received;
    return { kind: 'head', head: { ...progress.head, isPersistent }, next };
  }
}
