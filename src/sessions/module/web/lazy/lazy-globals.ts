import { isRecord } from '../../../../base/is-record.ts';
import type { HeaderList } from '../../../../protocol/http/index.ts';
import { toStandard } from './lazy-message.ts';
import { LazyRequest } from './lazy-request.ts';
import { bodilessStatuses, LazyResponse } from './lazy-response.ts';

/*
 * Lazy messages need three globals replaced. `Response` must create them, and the standard `Request` and `fetch` cannot
 * read a lazy request. Each replacement is a proxy, so its prototype, its static members and its subclasses stay standard.
 */

const standard = { Request, Response, fetch: globalThis.fetch };
const standardJson = Reflect.get(Response, 'json');

/** Matches a header that `Headers` would accept unchanged. */
const plainName = /^[\w-]+$/u;
const plainValue = /^[!-~](?:[ -~]*[!-~])?$/u;

/** Returns a lazy response, or undefined if the arguments need the standard constructor or its errors. */
function lazyResponse(body: unknown, init: ResponseInit = {}, type: string): Response | undefined {
  if (!isRecord(init)) return undefined;
  const { status = 200, statusText = '', headers } = init as ResponseInit;
  if (!isFinal(status) || statusText !== '') return undefined;
  if (body === undefined || body === null)
    return LazyResponse.of(status, copyOf(headers), undefined);
  if (typeof body !== 'string' || bodilessStatuses.has(status)) return undefined;
  return LazyResponse.of(status, withType(copyOf(headers), type), body);
}

function isFinal(status: number): boolean {
  return Number.isInteger(status) && status >= 200 && status <= 599;
}

function copyOf(headers: ResponseInit['headers']): HeaderList | Headers {
  if (headers === undefined) return [];
  const isLiteral =
    (headers as object | null)?.constructor === Object && !(Symbol.iterator in headers);
  const list = isLiteral ? Object.entries<unknown>(headers) : undefined;
  return list?.every(isPlain) === true ? (list as HeaderList) : new Headers(headers);
}

function isPlain([name, value]: [string, unknown]): boolean {
  return typeof value === 'string' && plainName.test(name) && plainValue.test(value);
}

function withType(headers: HeaderList | Headers, type: string): HeaderList | Headers {
  if (!(headers instanceof Headers)) {
    const hasType = headers.some(([name]) => name.toLowerCase() === 'content-type');
    return hasType ? headers : [...headers, ['content-type', type]];
  }
  if (!headers.has('content-type')) headers.set('content-type', type);
  return headers;
}

function json(...parameters: [value: unknown, init?: ResponseInit]): Response {
  const [value, init] = parameters;
  const text = JSON.stringify(value) as string | undefined;
  const response = text === undefined ? undefined : lazyResponse(text, init, 'application/json');
  return response ?? standardJson(...parameters);
}

function withStandardInput(parameters: unknown[]): unknown[] {
  const [input] = parameters;
  return input instanceof LazyRequest ? parameters.with(0, input[toStandard]()) : parameters;
}

const replacements: typeof standard = {
  Response: new Proxy(standard.Response, {
    construct(target, parameters: [unknown, ResponseInit?], newTarget): object {
      if (newTarget !== replacements.Response)
        return Reflect.construct(target, parameters, newTarget) as object;
      const response = lazyResponse(parameters[0], parameters[1], 'text/plain;charset=UTF-8');
      return response ?? (Reflect.construct(target, parameters) as object);
    },
    get(target, name): unknown {
      const member: unknown = Reflect.get(target, name);
      return member === standardJson ? json : member;
    },
  }),
  Request: new Proxy(standard.Request, {
    construct: (target, parameters, newTarget) =>
      Reflect.construct(
        target,
        withStandardInput(parameters),
        newTarget === replacements.Request ? target : newTarget,
      ) as object,
  }),
  fetch: new Proxy(standard.fetch, {
    apply: (target, self, parameters): unknown =>
      Reflect.apply(target, self, withStandardInput(parameters)),
  }),
};

/** Whether a lazy request can be passed to all functions that take a `Request`. */
export function hasLazyGlobals(): boolean {
  return globalThis.Request === replacements.Request;
}

/** Must be called before the module is imported, because a library may keep a global or extend it. */
export function useLazyGlobals(): void {
  use(replacements, standard);
}

export function useStandardGlobals(): void {
  use(standard, replacements);
}

/** A global that other code has replaced stays as it is. */
function use(next: typeof standard, former: typeof standard): void {
  for (const name of ['Request', 'Response', 'fetch'] as const)
    if (globalThis[name] === former[name]) Reflect.set(globalThis, name, next[name]);
  for (const [name, Lazy] of [
    ['Request', LazyRequest],
    ['Response', LazyResponse],
  ] as const)
    for (const { prototype } of [next[name], Lazy]) prototype.constructor = next[name];
}
