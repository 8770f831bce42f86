import {
  namesKey,
  normalSpelling,
  respelledText,
  uniformParameter,
  type HttpSubject,
  type RequestItem,
  type Respelling,
} from '../../../protocol/dcr/index.ts';
import type { KeyDeriver, PendingKey } from '../../../cluster/routing/routing-key.ts';
import { queryParameters } from '../../../cluster/routing/query-string.ts';
import type { KeyedRequest } from '../exchange/body-key-search.ts';
import { withItemAsRead } from './items.ts';
import { withPathAsRead } from './path.ts';
import type { ReadKey } from './read-key.ts';

/*
 * A module guards a session by the name that its own code reads from a request, and the peer selects the session by the
 * routing key. If the two differed, a request could pass the guard of one session and open another.
 *
 * A request in which the peer finds two routing keys is therefore rejected. Any other request reaches the module in the
 * spelling that the peer has read (`path.ts`, `items.ts`). `exchange/body-key-search.ts` does both for a body.
 */

export interface KeySources {
  readonly keys: KeyDeriver;
  /** The names of the URL parameters whose value is a routing key. */
  readonly affinityKeys: readonly string[];
  /** Returns undefined if the rules do not apply under the request's context root. */
  readonly subjectOf: (request: KeyedRequest) => HttpSubject | undefined;
}

/** The reason for which a request must be rejected. */
export type Ambiguity = 'path' | 'routing-key';

interface Found {
  readonly keys: readonly string[];
  readonly respellings: readonly Respelling[];
}

/** Returns a request as a module must get it. */
export function requestForModule(
  received: KeyedRequest,
  sources: KeySources,
): KeyedRequest | PendingKey | Ambiguity {
  const items = new Set<RequestItem>();
  const { keys: written, respellings } = find(received, sources, items);
  const keys = written.map((it) => sources.keys.normalized(it));
  const pending = keys.find((it) => typeof it !== 'string');
  if (pending !== undefined) return { kind: 'pending', number: pending.number };
  const [text] = keys;
  if (typeof text !== 'string') return received;
  if (keys.some((it) => it !== text) || !isBodyOf(text, received, sources)) return 'routing-key';
  const key: ReadKey = {
    text,
    keysIn: (variant) => find(variant, sources).keys.map((it) => sources.keys.spellingOf(it)),
    spellingsOf: (it) => spellingsOf(it, text, respellings, sources.keys),
  };
  let request = withPathAsRead(received, key);
  if (request === undefined) return 'path';
  for (const item of items) request &&= withItemAsRead(request, item, key);
  return request ?? 'routing-key';
}

/** Whether the body, as far as it has arrived, has no other routing key. An ENUM result is not written into a body. */
function isBodyOf(
  key: string,
  { bodyKey = '', bodyCheck }: KeyedRequest,
  { keys }: KeySources,
): boolean {
  const inBody = bodyKey === '' ? undefined : keys.rules?.offlineKey?.(bodyKey);
  return bodyCheck?.expect(inBody ?? key) !== false;
}

/** @param items gets the parameters, headers and cookies that the search has found */
function find(
  request: KeyedRequest,
  { keys, affinityKeys, subjectOf }: KeySources,
  items?: Set<RequestItem>,
): Found {
  const named = affinityKeys.flatMap((name) => {
    const values = queryParameters(request.target, name).filter((it) => it !== '');
    if (values.length > 0) items?.add(`parameter ${name}`);
    return values;
  });
  if (request.bodyCheck !== undefined && request.bodyKey) named.push(request.bodyKey);
  const subject = subjectOf(request);
  const all =
    (subject && keys.rules?.httpReadings?.(items ? watched(subject, items) : subject)) ?? [];
  const readings = named.length === 0 ? all : all.filter((it) => it.items().some(namesKey));
  return {
    keys: [...named, ...readings.map(({ value }) => value)],
    respellings: readings.flatMap((it) => it.respellings),
  };
}

function watched(subject: HttpSubject, items: Set<RequestItem>): HttpSubject {
  const found = <Value>(item: RequestItem, value: Value): Value => {
    if (value !== undefined) items.add(item);
    return value;
  };
  return {
    method: subject.method,
    target: subject.target,
    get clientHost() {
      return subject.clientHost;
    },
    header: (name) => found(`header ${name.toLowerCase()}`, subject.header(name)),
    headers: (name) => found(`header ${name.toLowerCase()}`, subject.headers(name)),
    parameter: (name) => found(`parameter ${name}`, subject.parameter(name)),
    cookie: (name) => found(`cookie ${name}`, subject.cookie(name)),
  };
}

function spellingsOf(
  written: string,
  key: string,
  respellings: readonly Respelling[],
  { rules }: KeyDeriver,
): readonly string[] {
  const changed = respellings.reduce(respelledText, uniformParameter(written));
  const all = [normalSpelling(changed), changed, rules?.offlineKey?.(changed) ?? changed];
  // A plug-in does not show how it changes a text, but its result may have the text in another case.
  const at = rules?.kind === 'plugin' ? key.toLowerCase().indexOf(written.toLowerCase()) : -1;
  if (at >= 0) all.push(key.slice(at, at + written.length));
  return [...new Set(all)].filter((it) => it !== written);
}
