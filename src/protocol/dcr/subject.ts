/** A parsed URI (RFC 3261 section 19.1, RFC 3966). Absent parts are undefined. */
export interface UriParts {
  /** The scheme in lower case, such as `sip`, `sips`, `tel` or `http`. */
  readonly scheme: string;
  /** Unescaped user part; the whole number for `tel:`. */
  readonly user: string | undefined;
  readonly host: string | undefined;
  readonly port: string | undefined;
  /** URI parameters in order; a parameter without value has an empty one. */
  readonly parameters: readonly (readonly [name: string, value: string])[];
}

/** A header value of name-addr or addr-spec form (RFC 3261 section 20.10). */
export interface NameAddr {
  readonly displayName: string | undefined;
  /** The URI's text, without angle brackets. */
  readonly uri: string;
  /** Header parameters after the URI. */
  readonly parameters: readonly (readonly [name: string, value: string])[];
}

/** Parses URIs for rules. The SIP parser implements it, for HTTP rules too. */
export interface UriReader {
  uri(text: string): UriParts | undefined;
  nameAddr(text: string): NameAddr | undefined;
}

/** The view that rules have of a SIP request. Header names match in any case and in compact form. */
export interface SipSubject {
  /** The source IP address, or undefined for a request read from a file. */
  readonly clientHost?: string | undefined;
  /** The `name` of the listener at which the request has arrived, or undefined if it has none. */
  readonly listener?: string | undefined;
  readonly method: string;
  readonly requestUri: string;
  /** If set, the prefix table selects a pool only by a prefix of at least this many digits. */
  readonly prefixDigitsMin?: number;
  /**
   * The whole message body as UTF-8 text, in which invalid bytes appear as U+FFFD, or undefined if there is none. It is
   * decoded when it is first read.
   */
  readonly body?: string | undefined;
  /** First value of the header (a comma list is split where the header's grammar allows one). */
  header(name: string): string | undefined;
  /** All values of the header in order. */
  headers(name: string): readonly string[];
}

/** The view that rules have of an HTTP request. The body is never read. */
export interface HttpSubject {
  /** The client's IP address, taking trusted proxies into account, or undefined for a request read from a file. */
  readonly clientHost?: string | undefined;
  /** The `name` of the listener at which the request has arrived, or undefined if it has none. */
  readonly listener?: string | undefined;
  readonly method: string;
  /** The request target as received. */
  readonly target: string;
  /** Returns the first value of a header. Names are case-insensitive. */
  header(name: string): string | undefined;
  /** The values of all lines of that name in order. */
  headers(name: string): readonly string[];
  /** Percent-decoded first query parameter of that name (case-sensitive); undefined when absent. */
  parameter(name: string): string | undefined;
  /** Returns a cookie's value as received, without quotes. Names are case-sensitive. */
  cookie(name: string): string | undefined;
}
