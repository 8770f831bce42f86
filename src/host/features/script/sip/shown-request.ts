import {
  digestChallenge,
  HeaderId,
  provesSecret,
  readCredentials,
  readRouteUri,
  readUri,
  type Rejection,
} from '../../../../protocol/sip/index.ts';
import { isEmergencyUri } from '../../../../proxy/sip-proxy/emergency-call.ts';
import type { PipelineOptions } from '../../../../proxy/sip-proxy/ports.ts';
import type { SipRequest } from '../../../../proxy/sip-proxy/request.ts';
import { RuleSubject } from '../../../../proxy/sip-proxy/rule-subject.ts';
import {
  isValidAtAnyPeer,
  newNonce,
  scopeOf,
  type NonceClocks,
} from '../../../../proxy/sip-proxy/trunks/accept/nonce.ts';
import type { SipLogin, SipScriptRequest } from '../interface.ts';
import type { RunSubject } from '../runner.ts';

export interface LoginParts extends Pick<PipelineOptions, 'events' | 'stamper'> {
  readonly clocks: NonceClocks;
}

/** A request as the script reads it. Like the rules, the script does not see the headers that the peer removes. Its functions are bound, so that a script may destructure them. */
export class ShownRequest implements SipScriptRequest, RunSubject {
  readonly method: string;
  readonly requestUri: string;
  readonly clientHost: string;
  readonly listener: string | undefined;
  readonly transport: string;
  readonly trunk: string | undefined;
  readonly server: string | undefined;
  readonly header = (name: string): string | undefined => this.#subject.header(name);
  readonly headers = (name: string): readonly string[] => this.#subject.headers(name);
  readonly login = (realm: string): SipLogin | undefined => this.#login(realm);
  readonly #subject: RuleSubject;
  readonly #parts: LoginParts;
  #controller: AbortController | undefined;

  constructor(request: SipRequest, parts: LoginParts) {
    const { message, recognised, arrival, trunk, sender } = request;
    this.method = message.method;
    // A strict Route becomes the Request-URI (RFC 3261 section 16.6). In a server's request, it only names the next hop.
    const target = sender === undefined ? undefined : recognised.appendedRoute;
    this.requestUri = target ?? recognised.requestUri ?? message.requestUri;
    this.clientHost = arrival.address;
    this.listener = arrival.listener.name;
    this.transport = arrival.transport;
    this.trunk = trunk?.name;
    this.server = sender;
    this.#subject = new RuleSubject(request);
    this.#parts = parts;
  }

  get callee(): string {
    return userOf(readUri(this.requestUri));
  }

  get caller(): string {
    return userOf(readRouteUri(this.#subject.request.message.first(HeaderId.from)));
  }

  get toUser(): string {
    return userOf(readRouteUri(this.#subject.request.message.first(HeaderId.to)));
  }

  get body(): string | undefined {
    return this.#subject.body;
  }

  get isBodyRead(): boolean {
    return this.#subject.isBodyRead;
  }

  /** A Priority header does not count, because it would let any caller reach any number while the script fails. */
  get isEmergency(): boolean {
    const { emergencyNumbers } = this.#subject.request;
    return this.method === 'INVITE' && isEmergencyUri(this.requestUri, emergencyNumbers);
  }

  get signal(): AbortSignal {
    return (this.#controller ??= new AbortController()).signal;
  }

  /** Without a valid nonce the source is unproven and cannot be banned, so no password is checked. */
  #login(realm: string): SipLogin | undefined {
    const { request } = this.#subject;
    const { stamper, events, clocks } = this.#parts;
    const presented = this.#credentials(realm);
    if (!presented || !isValidAtAnyPeer(presented.nonce, scopeOf(request, false), stamper, clocks))
      return undefined;
    return {
      user: presented.user,
      matches: (secret) => {
        if (typeof secret === 'string')
          throw new TypeError('matches takes { password } or { ha1 }, and not a text');
        // A database may give null for either column, and that must match nothing.
        const { ha1, password }: { ha1?: unknown; password?: unknown } = secret ?? {};
        const known = isSet(password) ? presented.ha1Of(password) : ha1;
        const isRight = isSet(known) && provesSecret(presented, known.toLowerCase());
        events.passwordChecked(request, isRight);
        return isRight;
      },
    };
  }

  /** Offers only MD5, as the login of trunks does. With `stale`, a phone answers again without asking its user (RFC 7616 section 3.3). */
  challenge(realm: string): Rejection {
    const { stamper, clocks } = this.#parts;
    const nonce = newNonce(scopeOf(this.#subject.request, false), stamper, clocks.unixMs());
    const isStale = this.#credentials(realm) !== undefined && this.login(realm) === undefined;
    const [status, reason, header] =
      this.method === 'REGISTER'
        ? [401, 'Unauthorized', 'WWW-Authenticate']
        : [407, 'Proxy Authentication Required', 'Proxy-Authenticate'];
    const headers = [[header, digestChallenge(realm, nonce, 'MD5', isStale)]] as const;
    return { status, reason, headers, cause: 'script-challenge', isPolicy: true };
  }

  describe(): object {
    const { method, callee, clientHost: client, listener } = this;
    return { method, callee, client, listener, callId: this.#subject.request.message.callId };
  }

  abort(): void {
    (this.#controller ??= new AbortController()).abort();
  }

  #credentials(realm: string): ReturnType<typeof readCredentials> {
    const header = this.method === 'REGISTER' ? 'authorization' : 'proxy-authorization';
    return readCredentials(this.#subject.request.message, realm, header);
  }
}

/**
 * The number of a `tel:` URI stands where a SIP URI has its host (RFC 3966 section 3). A server reads `%39` as `9`
 * (RFC 3261 section 19.1.4), so such an escape must not evade the script's comparison.
 */
function userOf(uri: ReturnType<typeof readUri>): string {
  const user = (uri?.scheme === 'tel' ? uri.hostPort : uri?.user) ?? '';
  if (!user.includes('%')) return user;
  return user.replaceAll(/%(?:[\da-f]{2})?/giu, (escape) => {
    // A stray percent sign could form a new escape with the decoded characters after it.
    if (escape === '%') return '%25';
    const character = String.fromCodePoint(Number.parseInt(escape.slice(1), 16));
    return /[\w+.!~*'()-]/u.test(character) ? character : escape.toUpperCase();
  });
}

function isSet(value: unknown): value is string {
  return typeof value === 'string' && value !== '';
}
