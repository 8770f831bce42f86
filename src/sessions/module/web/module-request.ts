import type { HeaderBlock, RequestHead } from '../../../protocol/http/index.ts';
import type { EmbeddedHttpRequest, Session } from '../interface.ts';
import { originOf } from './client-url.ts';
import type { EmbeddedBody } from './embedded-body.ts';

/** What an exchange knows about its request. */
export interface RequestParts {
  readonly head: RequestHead;
  readonly body: EmbeddedBody;
  readonly abort: AbortController;
  readonly isWebSocket: boolean;
}

/** What the request's session scope adds. */
export interface RequestScope extends Pick<EmbeddedHttpRequest, 'isInternal' | 'clientAddress'> {
  readonly session: Session;
}

const source: unique symbol = Symbol('source');

/**
 * Returns a function that gives an object a member whose value is computed when it is read. The member is the object's
 * own, so that a module can spread or assign it, but all objects share the getter, which keeps them fast.
 */
export function computedMember<Owner>(
  name: string,
  read: (owner: Owner) => unknown,
): (owner: Owner) => void {
  const descriptor = {
    get(this: Owner): unknown {
      return read(this);
    },
    set(this: Owner, value: unknown): void {
      Object.defineProperty(this, name, {
        value,
        writable: true,
        enumerable: true,
        configurable: true,
      });
    },
    enumerable: true,
    configurable: true,
  };
  return (owner) => void Object.defineProperty(owner, name, descriptor);
}

const computedMembers = [
  computedMember<ModuleRequest>('session', (it) => it[source].scope.session),
  computedMember<ModuleRequest>('signal', (it) => it[source].parts.abort.signal),
  computedMember<ModuleRequest>('url', ({ [source]: { parts }, target }) => {
    const origin = originOf(parts.head.headers) ?? 'http://localhost';
    return origin + (target.startsWith('/') ? target : '/');
  }),
];

/** The request that an `http` handler gets. */
export class ModuleRequest implements EmbeddedHttpRequest {
  declare readonly session: Session;
  declare readonly signal: AbortSignal;
  declare readonly url: string;
  readonly method: string;
  readonly target: string;
  readonly header: EmbeddedHttpRequest['header'];
  readonly cookie: EmbeddedHttpRequest['cookie'];
  readonly body: EmbeddedBody;
  readonly isWebSocket: boolean;
  readonly isInternal: boolean;
  readonly clientAddress: string;
  declare readonly [source]: { readonly parts: RequestParts; readonly scope: RequestScope };

  constructor(parts: RequestParts, scope: RequestScope) {
    const { method, target, framing, headers: all } = parts.head;
    const headers = framing.kind === 'tunnel' ? all.filtered((lower) => lower !== 'upgrade') : all;
    this.method = method;
    this.target = target;
    this.header = (name) => headers.get(name.toLowerCase());
    this.cookie = (name) => cookieOf(headers, name);
    this.body = parts.body;
    this.isWebSocket = parts.isWebSocket;
    this.isInternal = scope.isInternal;
    this.clientAddress = scope.clientAddress;
    this[source] = { parts, scope };
    for (const define of computedMembers) define(this);
  }
}

function cookieOf(headers: HeaderBlock, wanted: string): string | undefined {
  for (const value of headers.all('cookie')) {
    for (const pair of value.split(';')) {
      const equals = pair.indexOf('=');
      if (equals > 0 && pair.slice(0, equals).trim() === wanted) {
        return pair.slice(equals + 1).trim();
      }
    }
  }
  return undefined;
}
