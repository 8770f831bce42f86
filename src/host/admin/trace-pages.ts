import { parseHostPort } from '../config/address.ts';
import { parseDurationMs } from '../config/duration.ts';
import { endOfDigest, isKeyDigest } from '../../protocol/ring/index.ts';
import { digestOf } from '../../cluster/routing/routing-key.ts';
import {
  callNamed,
  type OutcomeFilter,
  type ShownHop,
  type TracedPeer,
  type Wanted,
} from '../../observability/diagnostics/trace/index.ts';
import { poolParameter } from './pool-parameter.ts';
import { json, type Answer, type Route } from './route.ts';

/** Searches the trace buffers of all peers. */
export interface TraceSource {
  /**
   * Returns each peer's trace entries that match the filter `wanted`.
   * @param calls the ids, from `callNamed`, of the calls to return in full; if undefined, every call with a matching
   *   request is returned
   * @param lastMs limits the result to entries that were updated in the last `lastMs` milliseconds
   */
  trace(
    wanted: Wanted,
    calls: readonly number[] | undefined,
    lastMs: number | undefined,
  ): Promise<readonly TracedPeer[]>;
}

/** Returns the route `GET /trace`. Its query parameters filter the requests. */
export function tracePages(source: TraceSource): readonly Route[] {
  return [
    { method: 'GET', path: '/trace', isPrivate: true, serve: ({ query }) => traced(source, query) },
  ];
}

async function traced(source: TraceSource, query: ReadonlyMap<string, string>): Promise<Answer> {
  const unknown = [...query.keys()].find((name) => !names.has(name));
  if (unknown !== undefined) {
    return json(400, { error: `unknown filter "${unknown}"; use one of ${[...names].join(', ')}` });
  }
  const last = query.get('last');
  if (last !== undefined && !/^\d{1,9}$/u.test(last)) {
    return json(400, { error: 'expected last=MILLISECONDS' });
  }
  const pool = poolParameter(query);
  if (typeof pool === 'object') return pool;
  const callId = query.get('call-id');
  const calls = callId === undefined ? undefined : [callNamed(callId)];
  const lastMs = last === undefined ? undefined : Number(last);
  const outcome = outcomeBy(query, Date.now());
  if (typeof outcome === 'string') return json(400, { error: outcome });
  const wanted = { ...wantedBy(query, pool), ...(outcome && { outcome }) };
  const peers = await source.trace(wanted, calls, lastMs);
  const typed = ['key', 'text', 'path'].flatMap((name) => query.get(name) ?? []);
  return json(200, { peers: withKeys(peers, typed) });
}

/**
 * Adds the routing key to the requests that have its digest, in any pool. A routing key may be a credential, so the
 * buffers never hold it. It is shown only if it equals a text that the operator has typed, or that the result shows anyway.
 */
function withKeys(peers: readonly TracedPeer[], typed: readonly string[]): TracedPeer[] {
  const shown = peers
    .flatMap((peer) => ('hops' in peer ? peer.hops : []))
    .flatMap(({ protocol, name, from, to }) =>
      protocol === 'sip' ? [name, from, to] : name.split('/'),
    );
  const parameters = typed.flatMap((text) => [...(urlOf(text)?.searchParams.values() ?? [])]);
  const texts = new Set(
    [...typed, ...parameters, ...shown].flatMap((it) => [it, it.toLowerCase()]),
  );
  const keys = new Map(texts.values().map((text) => [endOfDigest(digestOf(text)), text]));
  const named = (hop: ShownHop): ShownHop => {
    const key = keys.get(endOfDigest(hop.keyDigest));
    return key === undefined ? hop : { ...hop, key };
  };
  return peers.map((peer) => ('silent' in peer ? peer : { ...peer, hops: peer.hops.map(named) }));
}

/** Reads an HTTP URL, or a path with its query. Returns undefined for any other text. */
function urlOf(text: string): URL | undefined {
  const whole = text.startsWith('/') ? `http://host${text}` : text;
  return /^https?:\/\//iu.test(whole) ? (URL.parse(whole) ?? undefined) : undefined;
}

/** Reduces a URL to the path that a trace record has, and returns any other text unchanged. */
function asRecorded(text: string | undefined): string | undefined {
  const path = text?.startsWith('/') === true ? text : urlOf(text ?? '')?.pathname;
  return path?.split(/[?#;]/u, 1)[0] ?? text;
}

/** Returns the filters for the status, the trunk and the time, undefined without any, or the text of an error. */
function outcomeBy(
  query: ReadonlyMap<string, string>,
  nowMs: number,
): OutcomeFilter | string | undefined {
  const [status, trunk, since, until] = outcomeNames.map(
    (name) => query.get(name)?.trim() ?? '',
  ) as [string, string, string, string];
  if (status + trunk + since + until === '') return undefined;
  const statuses = [...new Set(status.toLowerCase().split(/\s*,\s*/u))];
  if (status !== '' && !statuses.every((it) => /^(?:[1-6](?:\d\d|xx)|failed)$/u.test(it)))
    return `invalid status "${status}"; write failed, a status such as 403, or a class such as 5xx`;
  const invalid = [since, until].find((it) => it !== '' && Number.isNaN(timeOf(it, nowMs)));
  if (invalid !== undefined)
    return `invalid time "${invalid}"; write an age such as 1h, or a time with its zone such as 2026-03-02T09:00Z`;
  return {
    ...(status !== '' && { statuses }),
    ...(trunk !== '' && { trunk }),
    ...(since !== '' && { sinceMs: timeOf(since, nowMs) }),
    ...(until !== '' && { untilMs: timeOf(until, nowMs) }),
    nowMs,
  };
}

/** Returns Unix time in ms, or NaN. A time needs its zone, because that of the peer may differ from the operator's. */
function timeOf(text: string, nowMs: number): number {
  const ageMs = parseDurationMs(text);
  if (ageMs !== undefined) return nowMs - ageMs;
  return /^\d{4}-\d\d-\d\dT[\d:.]+(?:Z|[+-]\d\d:\d\d)$/u.test(text) ? Date.parse(text) : NaN;
}

const outcomeNames = ['status', 'trunk', 'since', 'until'] as const;

const names: ReadonlySet<string> = new Set([
  'text',
  'call-id',
  'caller',
  'callee',
  'from',
  'path',
  'key',
  'pool',
  ...outcomeNames,
  'last',
]);

function wantedBy(query: ReadonlyMap<string, string>, pool: string | undefined): Wanted {
  const [from = '', key = ''] = [query.get('from'), query.get('key')];
  const hostPort = parseHostPort(from);
  const wanted = {
    text: asRecorded(query.get('text')),
    caller: query.get('caller'),
    callee: query.get('callee'),
    path: asRecorded(query.get('path')),
    address: hostPort?.host ?? from.replace(/^\[|\]$/gu, ''),
    port: hostPort?.port,
    pool,
    keyDigest: key === '' || isKeyDigest(key) ? key : digestOf(key),
  };
  const filters = Object.entries(wanted).filter(([, value]) => value !== undefined && value !== '');
  return Object.fromEntries(filters);
}
