import type { LiveSipSubject } from '../../protocol/dcr/index.ts';
import { bodyText } from '../../cluster/routing/rule-subjects.ts';
import { Edits, messageOf, type SipMessage } from '../../protocol/sip/index.ts';
import type { SipRequest } from './request.ts';

/**
 * A request as the rules read it. Its headers are those that the server will receive, so a caller cannot select a pool
 * with a header that the peer removes, such as its own `X-Client-Certificate`.
 */
export class RuleSubject implements LiveSipSubject {
  readonly clientHost: string;
  readonly request: SipRequest;
  /** The request after the edits of the stages. It is built only if a rule reads a header. */
  #edited: SipMessage | undefined;
  /** The decoded body, or null until a rule reads it. */
  #body: string | undefined | null = null;

  constructor(request: SipRequest) {
    this.request = request;
    this.clientHost = request.arrival.address;
  }

  get listener(): string | undefined {
    return this.request.arrival.listener.name;
  }

  get method(): string {
    return this.request.message.method;
  }

  get requestUri(): string {
    return this.request.message.requestUri;
  }

  get body(): string | undefined {
    if (this.#body === null) this.#body = bodyText(this.request.message);
    return this.#body;
  }

  get isBodyRead(): boolean {
    return this.#body !== null;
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
