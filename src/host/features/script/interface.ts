import type { HttpSubject, SipSubject } from '../../../protocol/dcr/subject.ts';

/* The types of a routing script. `docs/reference/script.md` states the rules behind them. */

/** The exports of a routing script. */
export interface RoutingScript {
  /** Decides about a new SIP request. Without a decision, the request goes on unchanged. */
  sip?(request: SipScriptRequest): SipDecision | undefined | PromiseLike<SipDecision | undefined>;
  /** Decides about an HTTP request. Without a decision, the request goes on unchanged. */
  http?(
    request: HttpScriptRequest,
  ): HttpDecision | undefined | PromiseLike<HttpDecision | undefined>;
  /** Releases connections and timers when a reload has replaced the script, or when the peer stops. */
  close?(): unknown;
}

export interface SipScriptRequest extends Omit<SipSubject, 'prefixDigitsMin'> {
  readonly clientHost: string;
  /** The user part of the Request-URI, or the number of a `tel:` URI. Only needless escapes are decoded, so that it is safe in another URI. */
  readonly callee: string;
  /** The user part of From, also escaped. The sender has chosen it, and a login does not prove it. */
  readonly caller: string;
  /** The user part of To, also escaped. In a REGISTER, it names the user who is to be registered. */
  readonly toUser: string;
  /** The `name` of the listener. */
  readonly listener: string | undefined;
  /** The transport in upper case, such as `UDP`. */
  readonly transport: string;
  /** The trunk from which the request has come. */
  readonly trunk: string | undefined;
  /** The instance that has sent the request; undefined for a request from outside the cluster. */
  readonly server: string | undefined;
  /** Whether the request is an INVITE to an emergency number. */
  readonly isEmergency: boolean;
  /** Aborts when the call is cancelled or the time is up. */
  readonly signal: AbortSignal;
  /** Returns the request's answer to a `challenge` for this realm, unless it has none or its nonce has expired. */
  readonly login: (realm: string) => SipLogin | undefined;
  /** These functions are bound, so a script may destructure them. */
  readonly header: (name: string) => string | undefined;
  readonly headers: (name: string) => readonly string[];
}

export interface SipLogin {
  /** The user that the request claims to be. Only {@link matches} proves that claim. */
  readonly user: string;
  /** Checks the password, and reports a wrong one to the bans. Pass undefined for an unknown user. */
  matches(secret: { readonly password: string } | { readonly ha1: string } | undefined): boolean;
}

/** A list writes several lines, and null removes the header. `'X-*': null` removes all headers with that beginning. */
export type ScriptHeaders = Readonly<Record<string, string | readonly string[] | null>>;

export type SipDecision = SipResponseDecision | SipChallengeDecision | SipForwardDecision;

/** The peer responds itself. */
export interface SipResponseDecision {
  readonly status: number;
  readonly reason?: string;
  readonly headers?: ScriptHeaders;
}

/** The peer asks for a password, with 401 for a REGISTER and with 407 otherwise. */
export interface SipChallengeDecision {
  /** The realm. */
  readonly challenge: string;
}

/** The request goes on with these changes, and the rules decide all that they leave open. */
export interface SipForwardDecision {
  /** The new Request-URI. */
  readonly uri?: string;
  readonly headers?: ScriptHeaders;
  readonly pool?: string;
  /** The routing key. */
  readonly key?: string;
  /** The trunks that a server's call tries, in this order. */
  readonly trunks?: readonly string[];
}

export interface HttpScriptRequest extends HttpSubject {
  /** The client's IP address, which trusted proxies may have reported. */
  readonly clientHost: string;
  /**
   * The path for comparisons: decoded, in lower case, and without the query, path parameters and repeated slashes. All
   * spellings that a server may take as equal have the same value. `target` has the client's own spelling.
   */
  readonly path: string;
  /** The Host header in lower case, without a port and a final dot. */
  readonly host: string;
  /** The `name` of the listener. */
  readonly listener: string | undefined;
  /** These functions are bound, so a script may destructure them. */
  readonly header: (name: string) => string | undefined;
  readonly headers: (name: string) => readonly string[];
  readonly parameter: (name: string) => string | undefined;
  readonly cookie: (name: string) => string | undefined;
  /** Aborts when the client has disconnected or the time is up. */
  readonly signal: AbortSignal;
}

export type HttpDecision = HttpResponseDecision | HttpForwardDecision;

/** The peer responds itself. */
export interface HttpResponseDecision {
  readonly status: number;
  readonly headers?: ScriptHeaders;
  /** It is sent as UTF-8, and as plain text unless `headers` has a Content-Type. */
  readonly body?: string;
}

/** The request goes on with these changes, and the rules decide all that they leave open. */
export interface HttpForwardDecision {
  /** The new path with its query. It selects the context root again. */
  readonly target?: string;
  readonly headers?: ScriptHeaders;
  readonly pool?: string;
  /** The routing key. */
  readonly key?: string;
}
