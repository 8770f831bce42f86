import type { HttpSubject, SipSubject, UriReader } from '../../protocol/dcr/index.ts';
import type { HeaderBlock, RequestHead } from '../../protocol/http/index.ts';
import { parseNameAddress, parseUri, type SipMessage } from '../../protocol/sip/index.ts';
import { queryParameter } from './query-string.ts';

/** The SIP URI parser, which the rules use for both SIP and HTTP requests. */
export const uriReader: UriReader = { uri: parseUri, nameAddr: parseNameAddress };

/**
 * Adapts a SIP request to the interface that the rules read.
 * @param clientHost {@link SipSubject.clientHost}
 * @param listener {@link SipSubject.listener}
 */
export function sipSubject(
  message: SipMessage,
  clientHost?: string,
  listener?: string,
): SipSubject {
  return {
    method: message.method,
    requestUri: message.requestUri,
    clientHost,
    listener,
    header: (name) => message.header(name),
    headers: (name) => message.headers(name),
    get body() {
      return bodyText(message);
    },
  };
}

/** Returns {@link SipSubject.body}. */
export function bodyText({ body }: SipMessage): string | undefined {
  return body.length === 0 ? undefined : body.toString('utf8');
}

type HttpHead = Omit<RequestHead, 'framing'>;

/**
 * Adapts an HTTP request to the interface that the rules read.
 *
 * @param clientHost computes {@link HttpSubject.clientHost}, only if a rule reads it
 * @param listener {@link HttpSubject.listener}
 */
export function httpSubject(
  head: HttpHead,
  clientHost?: () => string | undefined,
  listener?: string,
): HttpSubject {
  return new ReceivedHttp(head, clientHost, listener);
}

/**
 * An HTTP request as the rules read it. `header`, `parameter` and `cookie` are bound functions, because plug-ins
 * may destructure them.
 */
class ReceivedHttp implements HttpSubject {
  readonly method: string;
  readonly target: string;
  readonly listener: string | undefined;
  readonly header: HttpSubject['header'];
  readonly parameter: HttpSubject['parameter'];
  readonly cookie: HttpSubject['cookie'];
  readonly #headers: HeaderBlock;
  readonly #clientHost: (() => string | undefined) | undefined;

  constructor(
    { method, target, headers }: HttpHead,
    clientHost?: () => string | undefined,
    listener?: string,
  ) {
    this.listener = listener;
    this.method = method;
    this.target = target;
    this.header = (name) => headerOf(headers, name);
    this.parameter = (name) => queryParameter(target, name);
    this.cookie = (name) => cookieIn(headers, name);
    this.#headers = headers;
    this.#clientHost = clientHost;
  }

  get clientHost(): string | undefined {
    return this.#clientHost?.();
  }

  headers(name: string): readonly string[] {
    return this.#headers.all(name.toLowerCase()).map(headerText);
  }
}

function headerOf(headers: HeaderBlock, name: string): string | undefined {
  const value = headers.get(name.toLowerCase());
  return value === undefined ? undefined : headerText(value);
}

/** Decodes a header value, stored as one character per byte, as UTF-8, so that rules can compare it with SIP text. */
export function headerText(value: string): string {
  return Buffer.from(value, 'latin1').toString('utf8');
}

/** Returns the raw value of a cookie without its quotes. Malformed pairs are skipped. */
export function cookieIn(headers: HeaderBlock, name: string): string | undefined {
  for (const line of headers.all('cookie')) {
    for (const pair of line.split(';')) {
      const equals = pair.indexOf('=');
      if (equals < 0 || pair.slice(0, equals).trim() !== name) continue;
      const value = pair.slice(equals + 1).trim();
      return /^".*"$/.test(value) ? value.slice(1, -1) : value;
    }
  }
  return undefined;
}
