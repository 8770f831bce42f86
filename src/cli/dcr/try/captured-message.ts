import {
  hasRequestLine,
  savedRequestAt,
} from '../../../observability/diagnostics/explain/index.ts';
import { tryLimits } from './limits.ts';
import type { Place, TrafficSink } from './recorded.ts';

type MessageKind = 'request' | 'response';

const version = /(?:SIP|HTTP)\/\d/u;
const statusLine = /(?:SIP\/2\.0|HTTP\/\d(?:\.\d)?) [1-6]\d\d(?: |$)/u;
/** Matches a header whose value may quote a start line, and the text in which curl names its HTTP version. */
const quotation = /^[\s>|]*(?:X-[\w-]+|Subject|Reason|Warning):|^\* /u;
/** Matches the notes and fields in which Wireshark repeats a part of a start line. */
const decodedField = /^\s+(?:\[.*\\r\\n\]$|(?:Request|Response) Version:)/u;
/** Matches the summary in which tcpdump shows a start line before it prints the packet. */
const summary = / > \S+: (?:.*: )?(?:SIP|HTTP): /u;
const cseq = /^[\s>|]*CSeq: *\d/iu;
const freeBodyType = /^[\s>|]*(?:content-type|c) *:(?!.*\bsdp\b)/iu;

/** Returns the kind of message that starts in a line of a capture, if any. */
export function messageStartIn(line: string): MessageKind | undefined {
  if (!version.test(line) || quotation.test(line) || decodedField.test(line)) return undefined;
  if (hasRequestLine(line)) return 'request';
  return statusLine.test(line) ? 'response' : undefined;
}

/** Before the bytes of a packet, tcpdump prints its start line in a summary, or with `-v` all its lines after tabs. */
function isRepeatedByTcpdump(start: string, next: string): boolean {
  const prefix = start.startsWith('\t') ? /^\t/u : summary;
  const found = prefix.exec(start);
  if (found === null || prefix.test(next)) return false;
  return next.includes(start.slice(found.index + found[0].length));
}

/** Collects the lines of a capture from the start of one message to the start of the next. */
export class CapturedMessage {
  readonly #kind: MessageKind;
  readonly #place: Place;
  readonly #lines: string[];
  readonly #startAt: number;
  readonly #sink: TrafficSink;
  #characters = 0;
  #hasCSeq = false;
  #hasFreeBody = false;

  /** @param banner the lines above the message, which may show its source address */
  constructor(kind: MessageKind, place: Place, banner: string[], sink: TrafficSink) {
    this.#kind = kind;
    this.#place = place;
    this.#lines = banner;
    this.#startAt = banner.length;
    this.#sink = sink;
  }

  /** Whether the message has a body other than SDP, whose lines may look like anything. */
  get hasFreeBody(): boolean {
    return this.#hasFreeBody;
  }

  add(text: string, line: number): void {
    this.#characters += text.length + 1;
    if (!this.#isCut || line === this.#place.line) this.#lines.push(text);
    this.#hasFreeBody ||= freeBodyType.test(text);
    if (this.#hasFreeBody || !cseq.test(text)) return;
    // A SIP message has one CSeq, so a second one belongs to a message whose start was not recognized.
    if (this.#hasCSeq)
      this.#sink.unreadable('SIP headers without a valid start line', { ...this.#place, line });
    this.#hasCSeq = true;
  }

  /**
   * Passes the message to the sink.
   * @param next the line that ends the message, or an empty text at the end of the file
   */
  end(next: string): void {
    const start = this.#lines[this.#startAt]!;
    if (isRepeatedByTcpdump(start, next)) return;
    if (this.#kind === 'request') this.#endRequest();
    // A SIP status line without headers is a mention in a log, or the body of a NOTIFY (RFC 3515 section 2.4.5).
    else if (start.includes('HTTP/') || this.#has(/CSeq *:/iu)) this.#sink.skip('responses');
  }

  get #isCut(): boolean {
    return this.#characters > tryLimits.messageCharactersMax;
  }

  #has(pattern: RegExp): boolean {
    return this.#lines.slice(this.#startAt).some((line) => pattern.test(line));
  }

  #endRequest(): void {
    if (this.#isCut && !this.#has(/^\W*$|Content-Length *:/iu)) {
      const cause = `the message is longer than ${tryLimits.messageCharactersMax} characters`;
      return this.#sink.unreadable(cause, this.#place);
    }
    const saved = savedRequestAt(this.#lines, this.#startAt);
    if (typeof saved === 'object') {
      const { protocol, bytes, source } = saved;
      return this.#sink.request({ protocol, bytes, clientHost: source?.address }, this.#place);
    }
    const [label, number] = /^line (\d+)/u.exec(saved)!;
    const line = this.#place.line + Number(number) - 1 - this.#startAt;
    this.#sink.unreadable(saved.replace(label, 'the line'), { ...this.#place, line });
  }
}
