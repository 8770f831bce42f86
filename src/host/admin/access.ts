import { hash, timingSafeEqual } from 'node:crypto';
import type { IncomingMessage } from 'node:http';
import { isLoopback } from '../config/address.ts';
import type { AdminConfig } from '../config/config.ts';
import type { GeneratedToken } from './generated-token.ts';

/** The status and error message with which a request is rejected. */
export interface Rejection {
  readonly status: 401 | 403;
  readonly message: string;
}

/** The error for a request that tries to change state with the read-only token. */
export const readOnlyError = 'this token is read-only; use admin.token to make changes';

/**
 * What a request needs: a `public` one shows no users' data, a `read` one changes nothing, and `change` allows all.
 * `reload` is like `change`, but the token in the configuration file has it before that token is in force.
 */
export type Right = 'public' | 'read' | 'reload' | 'change';

/**
 * Authorises requests to the admin server. If the token is generated, a public request needs none, but its Host header
 * must name a loopback address or the configured address. This defeats DNS rebinding, because a web page whose name
 * resolves to loopback still sends its own name in Host. Cross-origin requests are rejected with or without a token.
 */
export class Access {
  readonly #config: AdminConfig;
  readonly #generated: GeneratedToken | undefined;
  readonly #nextToken: () => string | undefined;

  /**
   * @param generated the token that applies if the configuration has none
   * @param nextToken returns the token that a reload would apply
   */
  constructor(
    config: AdminConfig,
    generated: GeneratedToken | undefined,
    nextToken: () => string | undefined,
  ) {
    this.#nextToken = nextToken;
    this.#config = config;
    this.#generated = generated;
  }

  /**
   * Moves a generated token from the start of the path to the Authorization header, so that a link can open the
   * dashboard. A cookie would be sent to every port of the host, and not all browsers accept a password in a URL.
   */
  takeTokenFromPath(request: IncomingMessage): void {
    const [, token, rest = ''] = /^\/([\w-]{43})(?=[/?]|$)\/*(.*)$/u.exec(request.url ?? '') ?? [];
    if (this.#generated === undefined || token === undefined) return;
    request.url = `/${rest}`;
    request.headers.authorization = `Bearer ${token}`;
  }

  /** Returns undefined if the request may be served. */
  check(request: IncomingMessage, right: Right): Rejection | undefined {
    const { host, origin, authorization } = request.headers;
    if (origin !== undefined && !isSameOrigin(origin, host))
      return { status: 403, message: 'cross-origin requests are not allowed' };
    const presented = tokenOf(authorization ?? '');
    if (this.#isAdmin(presented, right)) return undefined;
    if (this.#generated !== undefined) return this.#checkGuest(host, right, this.#generated);
    if (presented === undefined) return { status: 401, message: 'a bearer token is required' };
    if (!isSame(presented, this.#config.readToken))
      return { status: 401, message: 'the bearer token is not valid' };
    const isReading = right === 'public' || right === 'read';
    return isReading ? undefined : { status: 403, message: readOnlyError };
  }

  #isAdmin(presented: string | undefined, right: Right): boolean {
    if (isSame(presented, this.#generated?.text ?? this.#config.token)) return true;
    return right === 'reload' && presented !== undefined && isSame(presented, this.#nextToken());
  }

  #checkGuest(
    host: string | undefined,
    right: Right,
    token: GeneratedToken,
  ): Rejection | undefined {
    const { address } = this.#config.listen;
    const name = hostOfHeader(host) ?? '';
    if (isLoopback(name) || name === address)
      return right === 'public' ? undefined : { status: 401, message: demand(token) };
    return {
      status: 403,
      message: `the Host header must name a loopback address or ${address}; set admin.token to allow other names`,
    };
  }
}

/** Extracts the token: API clients send it as a bearer token, browsers as the Basic password (RFC 7617). */
function tokenOf(authorization: string): string | undefined {
  const [, scheme = '', text = ''] = /^(Bearer|Basic) +(\S+)$/iu.exec(authorization) ?? [];
  if (scheme.toLowerCase() !== 'basic') return text === '' ? undefined : text;
  const login = Buffer.from(text, 'base64').toString('utf8');
  return login.includes(':') ? login.slice(login.indexOf(':') + 1) : undefined;
}

function demand({ file }: GeneratedToken): string {
  return file === undefined
    ? 'this request needs a token, but the peer could not store one; set admin.token or a writable dataDir, and restart the peer'
    : `this request needs the token in ${file}; run the command as the peer's account or as root, with the peer's own port, or send the file's content as the bearer token or the browser's password`;
}

/** Compares hashes of a fixed length, so that the comparison does not leak the token's length. */
function isSame(presented: string | undefined, token: string | undefined): boolean {
  if (presented === undefined || token === undefined) return false;
  return timingSafeEqual(hash('sha256', presented, 'buffer'), hash('sha256', token, 'buffer'));
}

function hostOfHeader(header: string | undefined): string | undefined {
  const match = /^(?:\[([^\]]+)\]|([^:[\]]+))(?::\d+)?$/u.exec(header ?? '');
  return match?.[1] ?? match?.[2];
}

/** Compares Origin with Host and ignores the scheme, because a reverse proxy may terminate TLS. */
function isSameOrigin(origin: string, host: string | undefined): boolean {
  const named = /^https?:\/\/(.+)$/iu.exec(origin)?.[1];
  return host !== undefined && named?.toLowerCase() === host.toLowerCase();
}
