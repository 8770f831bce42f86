import { parseHostPort } from '../config/address.ts';
import { endOfDigest, isKeyDigest } from '../../protocol/ring/index.ts';
import { digestOf } from '../../cluster/routing/routing-key.ts';
import {
  callNamed,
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
  const peers = await source.trace(wantedBy(query, pool), calls, lastMs);
  const key = query.get('key') ?? query.get('text');
  return json(200, { peers: key === undefined ? peers : withKey(peers, key) });
}

/** Adds a routing key to the requests that have its digest, in any pool. */
function withKey(peers: readonly TracedPeer[], key: string): TracedPeer[] {
  const end = endOfDigest(digestOf(key));
  const named = (hop: ShownHop): ShownHop =>
    endOfDigest(hop.keyDigest) === end ? { ...hop, key } : hop;
  return peers.map((peer) => ('silent' in peer ? peer : { ...peer, hops: peer.hops.map(named) }));
}

const names: ReadonlySet<string> = new Set([
  'text',
  'call-id',
  'caller',
  'callee',
  'from',
  'path',
  'key',
  'pool',
  'last',
]);

function wantedBy(query: ReadonlyMap<string, string>, pool: string | undefined): Wanted {
  const [from = '', key = ''] = [query.get('from'), query.get('key')];
  const hostPort = parseHostPort(from);
  const wanted = {
    text: query.get('text'),
    caller: query.get('caller'),
    callee: query.get('callee'),
    path: query.get('path'),
    address: hostPort?.host ?? from.replace(/^\[|\]$/gu, ''),
    port: hostPort?.port,
    pool,
    keyDigest: key === '' || isKeyDigest(key) ? key : digestOf(key),
  };
  const filters = Object.entries(wanted).filter(([, value]) => value !== undefined && value !== '');
  return Object.fromEntries(filters);
}
