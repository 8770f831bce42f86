import type { IncomingMessage } from 'node:http';
import { percentDecoded } from '../../base/unicode.ts';
import { adminLimits } from './limits.ts';

/** Writes a line to the peer's log. */
export type AuditLog = (message: string) => void;

/** A response of the admin server. */
export interface Answer {
  readonly status: number;
  readonly type: string;
  /** The start of a body that is too large to be written in one turn of the event loop. `body` follows it. */
  readonly pieces?: readonly Buffer[];
  readonly body: string;
  readonly headers?: Readonly<Record<string, string>>;
}

/** A request as a route handler sees it. */
export interface AdminRequest {
  /** The decoded query parameters. If a name is repeated, the last value wins. */
  readonly query: ReadonlyMap<string, string>;
  /** If the route's path ends in `/`, the decoded part of the request path after that prefix. Otherwise it is empty. */
  readonly rest: string;
  /**
   * Whether the client is authorised to read. This can be false only on a route that skips the access check (`isOpen`).
   */
  readonly maySeeAll: boolean;
  /**
   * Whether the client may change state. A read-only route ({@link Route.isReading}) also admits the read-only token,
   * so its handler must check this flag before it calls another route.
   */
  readonly mayChange: boolean;
  /** The file with the generated token, if the client has not sent that token. */
  readonly tokenFile?: string | undefined;
  /** The client address, for the audit log. */
  readonly by: string;
  /** Reads the whole body as text. Rejects with {@link BodyTooLarge} above the size limit. */
  readonly body: (bytesMax?: number) => Promise<string>;
}

/** The handler for one method and path of the admin server. */
export interface Route {
  readonly method: 'GET' | 'POST' | 'PUT' | 'DELETE';
  /** The URL path that the route serves, starting with `/`. A path that ends in `/` matches as a prefix. */
  readonly path: string;
  /** Whether the route skips the access check. Orchestrator probes send no token and an arbitrary Host header. */
  readonly isOpen?: boolean;
  /** Whether a GET route shows users' data, such as routing keys or callers, so that it always needs a token. */
  readonly isPrivate?: boolean;
  /** Returns the part of a private route's body that shows no users' data, for a client without the generated token. */
  readonly publicPart?: () => Promise<object>;
  /** Whether the route is read-only although its method is not GET. */
  readonly isReading?: boolean;
  /**
   * Whether the route affects only one process, so that the request must be forwarded to the other worker processes.
   */
  readonly isForEach?: boolean;
  serve(request: AdminRequest): Answer | Promise<Answer>;
}

/** Returns whether the read-only token may use a route. */
export function isForReaders({ method, isReading }: Route): boolean {
  return method === 'GET' || isReading === true;
}

/** The request body exceeds the size limit. */
export class BodyTooLarge extends Error {}

/** Builds a response with a single line of JSON. */
export function json(status: number, body: unknown): Answer {
  return { status, type: 'application/json', body: `${JSON.stringify(body)}\n` };
}

/** Wraps a Node request for the handler of the route with the given `path`. */
export function adminRequest(
  request: IncomingMessage,
  path: string,
  rights: Pick<AdminRequest, 'maySeeAll' | 'mayChange' | 'tokenFile'>,
): AdminRequest {
  const url = new URL(request.url ?? '/', 'http://admin');
  let body: Promise<string> | undefined;
  return {
    query: new Map(url.searchParams),
    rest: path.endsWith('/') ? percentDecoded(url.pathname.slice(path.length)) : '',
    ...rights,
    by: String(request.socket.remoteAddress),
    body: (bytesMax = adminLimits.bodyBytesMax) => (body ??= readBody(request, bytesMax)),
  };
}

async function readBody(request: IncomingMessage, bytesMax: number): Promise<string> {
  const chunks: Buffer[] = [];
  let size = 0;
  for await (const chunk of request as AsyncIterable<Buffer>) {
    size += chunk.length;
    if (size > bytesMax) throw new BodyTooLarge(`the body is larger than ${bytesMax} bytes`);
    chunks.push(chunk);
  }
  return Buffer.concat(chunks).toString('utf8');
}
