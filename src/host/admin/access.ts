import { createHash, timingSafeEqual } from 'node:crypto';
import type { IncomingMessage } from 'node:http';
import { isLoopback } from '../config/address.ts';
import type { AdminConfig } from '../config/config.ts';

/** The status and error message with which a request is rejected. */
export interface Rejection {
  readonly status: 401 | 403;
  readonly message: string;
}

/** The error for a request that tries to change state with the read-only token. */
export const readOnlyError = 'this token is read-only; use admin.token to make changes';

/**
 * Authorises requests to the admin server. If no token is configured, the Host header must name a loopback address or
 * the configured address. This defeats DNS rebinding, because a web page whose name resolves to loopback still sends
 * its own name in Host. Cross-origin requests are rejected with or without a token.
 */
export class Access {
  readonly #address: string;
  readonly #tokenDigest: Buffer | undefined;
  readonly #readTokenDigest: Buffer | undefined;

  constructor({ listen, token, readToken }: AdminConfig) {
    this.#address = listen.address;
    this.#tokenDigest = token === undefined ? undefined : digest(token);
    this.#readTokenDigest = readToken === undefined ? undefined : digest(readToken);
  }

  /**
   * Returns undefined if the request may be served.
   *
   * @param isReading whether the request is read-only
   */
  check(request: IncomingMessage, isReading: boolean): Rejection | undefined {
    const { host, origin, authorization } = request.headers;
    if (origin !== undefined && !isSameOrigin(origin, host))
      return { status: 403, message: 'cross-origin requests are not allowed' };
    if (this.#tokenDigest === undefined) {
      if (this.#isOurs(hostOfHeader(host))) return undefined;
      return {
        status: 403,
        message: `the Host header must name a loopback address or ${this.#address}; set admin.token to allow other names`,
      };
    }
    const presented = tokenOf(authorization ?? '');
    if (presented === undefined) return { status: 401, message: 'a bearer token is required' };
    if (timingSafeEqual(digest(presented), this.#tokenDigest)) return undefined;
    const isReader =
      this.#readTokenDigest !== undefined &&
      timingSafeEqual(digest(presented), this.#readTokenDigest);
    if (isReader && isReading) return undefined;
    if (isReader) return { status: 403, message: readOnlyError };
    return { status: 401, message: 'the bearer token is not valid' };
  }

  #isOurs(host: string | undefined): boolean {
    return host !== undefined && (isLoopback(host) || host === this.#address);
  }
}

/** Extracts the token: API clients send it as a bearer token, browsers as the Basic password (RFC 7617). */
function tokenOf(authorization: string): string | undefined {
  const [, scheme = '', text = ''] = /^(Bearer|Basic) +(\S+)$/iu.exec(authorization) ?? [];
  if (scheme.toLowerCase() !== 'basic') return text === '' ? undefined : text;
  const login = Buffer.from(text, 'base64').toString('utf8');
  return login.includes(':') ? login.slice(login.indexOf(':') + 1) : undefined;
}

/** Hashes a token to a fixed length, so that the comparison does not leak the token's length. */
function digest(token: string): Buffer {
  return createHash('sha256').update(token).digest();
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
