import { CapturedMessage, messageStartIn } from './captured-message.ts';
import { tryLimits } from './limits.ts';
import { listedRequest, loggedRequest } from './one-line-requests.ts';
import { ownLogEntry } from './own-log.ts';
import type { Place, Recorded, TrafficSink } from './recorded.ts';

const unindentedAddress = /^(?:sips?|tel|https?|wss?):\S/u;
const emptyOrComment = /^\s*(?:#|$)/u;

/**
 * Divides the lines of one file into requests. Each line is recognized by itself, so formats may be mixed. Captures
 * have banners and log lines around their messages, which are ignored. Anywhere else, an unknown line is unreadable.
 */
export class TrafficReader {
  readonly #file: string;
  readonly #sink: TrafficSink;
  #line = 0;
  #followsEntry = false;
  #message: CapturedMessage | undefined;
  #banner: string[] = [];
  /** The lines that are unreadable unless they turn out to be the start of a capture. */
  #unknown: { readonly first: Place; count: number } | undefined;

  constructor(file: string, sink: TrafficSink) {
    this.#file = file;
    this.#sink = sink;
  }

  add(text: string): void {
    this.#line += 1;
    if (text.length > tryLimits.lineCharactersMax) return this.#addOverlong(text);
    const entry = ownLogEntry(text) ?? loggedRequest(text) ?? this.#listed(text);
    if (entry === undefined) return this.#addCaptured(text);
    this.end();
    this.#followsEntry = true;
    if (typeof entry === 'string') this.#sink.unreadable(entry, this.#place);
    else if ('skipped' in entry) this.#sink.skip(entry.skipped);
    else this.#sink.request(entry, this.#place);
  }

  /** Passes on the lines that are still held. */
  end(): void {
    this.#message?.end('');
    this.#reportUnknown();
    this.#message = undefined;
    this.#unknown = undefined;
    this.#banner = [];
  }

  get #place(): Place {
    return { file: this.#file, line: this.#line };
  }

  #reportUnknown(): void {
    if (this.#unknown === undefined) return;
    const cause =
      'the line is not a request, a URL, or a log entry in common, combined, HAProxy or Sailring format';
    this.#sink.unreadable(cause, this.#unknown.first, this.#unknown.count);
  }

  #addOverlong(text: string): void {
    this.#message?.add(text, this.#line);
    const cause = `the line is longer than ${tryLimits.lineCharactersMax} characters`;
    this.#sink.unreadable(cause, this.#place);
  }

  /** An address in a folded header, a body or a truncated request line is not a request of its own. */
  #listed(text: string): Recorded | undefined {
    const message = this.#message;
    const isInMessage = message && (message.hasFreeBody || !unindentedAddress.test(text));
    return isInMessage === true ? undefined : listedRequest(text);
  }

  #addCaptured(text: string): void {
    const kind = messageStartIn(text);
    if (kind !== undefined) {
      this.#message?.end(text);
      if (this.#followsEntry) this.#reportUnknown();
      this.#message = new CapturedMessage(kind, this.#place, this.#banner, this.#sink);
      this.#banner = [];
      this.#unknown = undefined;
    }
    this.#banner.push(text.slice(0, tryLimits.bannerCharactersMax));
    if (this.#banner.length > tryLimits.bannerLinesMax) this.#banner.shift();
    if (this.#message !== undefined) this.#message.add(text, this.#line);
    else if (!emptyOrComment.test(text)) {
      this.#unknown ??= { first: this.#place, count: 0 };
      this.#unknown.count += 1;
    }
  }
}
