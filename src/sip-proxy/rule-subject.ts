import type { SipSubject } from '../dcr/index.ts';
import { Edits, type SipMessage } from '../sip/index.ts';
import type { SipRequest } from './request.ts';
import { messageOf } from './transactions/transaction.ts';

/**
 * A request as the rules read it. Its headers are those that the server will receive, so a caller cannot select a pool
 * with a header that the peer removes, such as its own `X-Client-Certificate`.
 */
export class RuleSubject implements SipSubject {
  readonly clientHost: string;
  readonly request: SipRequest;
  /** The request after the edits of the stages. It is built only if a rule reads a header. */
  #edited: SipMessage | undefined;

  constructor(request: SipRequest) {
    this.request = request;
    this.clientHost = request.arrival.address;
  }

  get method(): string {
    return this.request.message.method;
  }

  get requestUri(): string {
    return this.request.message.requestUri;
  }

  header(name: string): string | undefined {
    return (this.#edited ??= edited(this.request)).header(name);
  }

  headers(name: string): readonly string[] {
    return (this.#edited ??= edited(this.request)).headers(name);
  }
}

function edited(request: SipRequest): SipMessage {
  const edits = new Edits(request.message);
  for (const edit of request.editors) edit(edits, request);
  return edits.isEmpty ? request.message : messageOf(edits.toBuffer());
}
