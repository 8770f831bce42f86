/** Shows the rules only what the input has recorded of a request, and notes what else they read. */
import type { HttpSubject, SipSubject } from '../../../protocol/dcr/index.ts';
import { bodyText } from '../../../cluster/routing/rule-subjects.ts';
import type { SipMessage } from '../../../protocol/sip/index.ts';
import type { Recorded } from './recorded.ts';
import { droppedParts } from './shortened-addresses.ts';

/** The methods are bound functions, because plug-ins may destructure them. */
class RecordedSubject {
  /** The parts of the request that the rules have read and that the input does not record. */
  readonly missing = new Set<string>();
  readonly isShortened: boolean;
  readonly method: string;
  readonly header: SipSubject['header'];
  readonly headers: SipSubject['headers'];
  readonly #recorded: Recorded;

  constructor(parsed: SipMessage | HttpSubject, recorded: Recorded) {
    this.#recorded = recorded;
    this.isShortened = recorded.isShortened === true;
    this.method = parsed.method;
    this.header = (name) => (this.#hasHeader(name) ? parsed.header(name) : undefined);
    this.headers = (name) => (this.#hasHeader(name) ? parsed.headers(name) : []);
  }

  get clientHost(): string | undefined {
    if (this.#recorded.clientHost === undefined) this.missing.add('the client address');
    return this.#recorded.clientHost;
  }

  get listener(): string | undefined {
    if (this.#recorded.listener === undefined) this.missing.add('the listener (see --listener)');
    return this.#recorded.listener;
  }

  /** Returns whether the input has a part that only captures record. */
  protected has(part: string): boolean {
    const isCaptured = this.#recorded.knownHeaders === undefined;
    if (!isCaptured) this.missing.add(part);
    return isCaptured;
  }

  #hasHeader(name: string): boolean {
    const lowerName = name.toLowerCase();
    if (this.#recorded.knownHeaders?.includes(lowerName) !== false) return true;
    const usualName = lowerName === name ? name.charAt(0).toUpperCase() + name.slice(1) : name;
    return this.has(`the ${usualName} header`);
  }
}

export class RecordedSip extends RecordedSubject implements SipSubject {
  readonly requestUri: string;
  readonly #parsed: SipMessage;

  constructor(parsed: SipMessage, recorded: Recorded) {
    super(parsed, recorded);
    this.requestUri = parsed.requestUri;
    this.#parsed = parsed;
  }

  /** The same request with a made-up port and parameter in its addresses; undefined if the input records the real ones. */
  get withDetails(): SipSubject | undefined {
    if (!this.isShortened) return undefined;
    const detailed = (text: string): string => text.replace(/sips?:[^>]*/u, '$&:5070;a=1');
    const headers = (name: string): string[] => this.headers(name).map(detailed);
    const listener = (): string | undefined => this.listener;
    return {
      method: this.method,
      requestUri: detailed(this.requestUri),
      header: (name) => headers(name)[0],
      headers,
      clientHost: this.clientHost,
      get listener() {
        return listener();
      },
      body: undefined,
    };
  }

  get body(): string | undefined {
    return this.has('the body') ? bodyText(this.#parsed) : undefined;
  }
}

export class RecordedHttp extends RecordedSubject implements HttpSubject {
  readonly target: string;
  readonly parameter: HttpSubject['parameter'];
  readonly cookie: HttpSubject['cookie'];
  /** The same request with a made-up query string; undefined if the input records the real one. */
  readonly withQuery: RecordedHttp | undefined;

  constructor(parsed: HttpSubject, recorded: Recorded, query = '') {
    super(parsed, recorded);
    this.target = parsed.target + query;
    this.parameter = (name) =>
      !this.isShortened || this.has(droppedParts.http) ? parsed.parameter(name) : undefined;
    this.cookie = (name) => (this.has(`the cookie ${name}`) ? parsed.cookie(name) : undefined);
    this.withQuery =
      this.isShortened && query === '' ? new RecordedHttp(parsed, recorded, '?a=1') : undefined;
  }
}
