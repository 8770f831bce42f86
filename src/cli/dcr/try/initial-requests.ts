import { hash } from 'node:crypto';
import { OldestFirstMap } from '../../../base/oldest-first-map.ts';
import { parseRequestHead } from '../../../protocol/http/index.ts';
import { httpSubject } from '../../../cluster/routing/rule-subjects.ts';
import { parseSipMessage, type SipMessage } from '../../../protocol/sip/index.ts';
import type { ExplainedRequest } from '../../explain/request-file.ts';
import { Causes } from './causes.ts';
import { tryLimits } from './limits.ts';
import { RecordedHttp, RecordedSip } from './recorded-subjects.ts';
import type { Place, Recorded, Skipped, TrafficSink } from './recorded.ts';

export type InitialRequest = ExplainedRequest & {
  readonly subject: RecordedSip | RecordedHttp;
  readonly place: Place;
};

/** Parses recorded requests, passes on those that rules route, and counts all other input. */
export class InitialRequests implements TrafficSink {
  readonly skipped = { responses: 0, inDialog: 0, ackOrCancel: 0, retransmissions: 0, outgoing: 0 };
  readonly errors = new Causes();
  readonly #recent = new OldestFirstMap<string, true>(tryLimits.recentRequestsMax);
  readonly #take: (request: InitialRequest) => void;
  readonly #listener: string | undefined;

  constructor(take: (request: InitialRequest) => void, listener?: string) {
    this.#listener = listener;
    this.#take = take;
  }

  request(input: Recorded, place: Place): void {
    const recorded = this.#listener === undefined ? input : { ...input, listener: this.#listener };
    if (recorded.protocol === 'sip') this.#sip(recorded, place);
    else this.#http(recorded, place);
  }

  skip(kind: Skipped): void {
    this.skipped[kind] += 1;
  }

  unreadable(cause: string, place: Place, count?: number): void {
    this.errors.add(cause, place, count);
  }

  #http(recorded: Recorded, place: Place): void {
    const parsed = parseRequestHead(recorded.bytes);
    if (parsed.kind !== 'head') {
      const cause = parsed.kind === 'more' ? 'its headers are incomplete' : parsed.code;
      return this.unreadable(`cannot parse the HTTP request: ${cause}`, place);
    }
    const subject = new RecordedHttp(httpSubject(parsed.head), recorded);
    this.#take({ kind: 'http', subject, place });
  }

  #sip(recorded: Recorded, place: Place): void {
    const parsed = parseSipMessage(recorded.bytes);
    if (!parsed.ok) return this.unreadable(`cannot parse the SIP message: ${parsed.fault}`, place);
    const { message } = parsed;
    const isCaptured = recorded.knownHeaders === undefined;
    if (message.lineCount === 0) this.unreadable('the SIP request has no headers', place);
    else if (message.method === 'ACK' || message.method === 'CANCEL') this.skipped.ackOrCancel += 1;
    else if (message.toTag !== undefined) this.skipped.inDialog += 1;
    else if (isCaptured && this.#isRetransmission(message)) this.skipped.retransmissions += 1;
    else {
      const subject = new RecordedSip(message, recorded);
      const callId = recorded.knownHeaders?.includes('call-id') === false ? '' : message.callId;
      this.#take({ kind: 'sip', subject, place, callId, isInDialog: false });
    }
  }

  /** A retransmission repeats the request line and all headers of its original. */
  #isRetransmission(message: SipMessage): boolean {
    if (message.header('Via') === undefined) return false;
    // The reader shortens Content-Length if the capture has lost a part of the body.
    const head = message.bytes.toString('latin1', 0, message.bodyStart);
    const digest = hash('sha256', head.replace(/^Content-Length:.*/mu, ''), 'binary');
    if (this.#recent.has(digest)) return true;
    this.#recent.set(digest, true);
    return false;
  }
}
