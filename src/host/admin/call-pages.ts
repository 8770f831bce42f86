import type { Clock } from '../../base/clock.ts';
import { defaultPool } from '../../base/pool.ts';
import { callsRequest, type CallQuery, type FoundCalls } from '../../cluster/calls/call-query.ts';
import { callQueryLimits } from '../../cluster/calls/limits.ts';
import type { RequestLinks } from '../../cluster/messages/index.ts';
import type { ClusterView } from '../../cluster/view/index.ts';
import { digestInPool } from '../../protocol/ring/index.ts';
import { digestOf } from '../../cluster/routing/routing-key.ts';
import { json, type AdminRequest, type Answer, type AuditLog, type Route } from './route.ts';

export interface CallsSource {
  readonly clock: Clock;
  readonly links: RequestLinks;
  readonly view: () => ClusterView;
  readonly otherPeers: () => readonly string[];
  readonly trunkNames: () => readonly string[];
  readonly instanceNames: () => readonly string[];
  /** Returns a routing key as the rules would spell it. */
  readonly spellingOf: (key: string) => string;
  /** Applies a query to the shards that this process owns. */
  readonly apply: (query: CallQuery) => readonly FoundCalls[];
}

const filters: readonly string[] = ['instance', 'trunk', 'key', 'call-id'];

/** Returns the routes that list, check and forget the tracked calls of the whole cluster. */
export function callPages(source: CallsSource, audit: AuditLog): readonly Route[] {
  const serving = (action: CallQuery['action']) => async (request: AdminRequest) => {
    const query = readQuery(source, action, request);
    if ('status' in query) return query;
    const found = await gather(source, query);
    const filter = JSON.stringify(Object.fromEntries(request.query));
    if (action === 'forget')
      audit(`admin: ${found.count} calls of ${filter} forgotten by ${request.by}`);
    return json(200, found);
  };
  const publicPart = async (): Promise<object> => {
    const { count, silentPeers } = await gather(source, { action: 'list' });
    return { count, silentPeers };
  };
  return [
    { method: 'GET', path: '/calls', isPrivate: true, publicPart, serve: serving('list') },
    { method: 'POST', path: '/calls/check', serve: serving('check') },
    { method: 'DELETE', path: '/calls', serve: serving('forget') },
  ];
}

function readQuery(
  source: CallsSource,
  action: CallQuery['action'],
  { query }: AdminRequest,
): CallQuery | Answer {
  const [instance, trunk, key, callId] = filters.map((name) => query.get(name));
  const wrong = [...query].find(([name, value]) => !filters.includes(name) || value === '');
  const usage = `give a value for ${filters.join(', ')}, or for several of them`;
  if (wrong !== undefined)
    return json(400, { error: `the filter "${wrong[0]}" is unknown or empty; ${usage}` });
  if (action === 'forget' && query.size === 0)
    return json(400, { error: `no call is forgotten without a filter; ${usage}` });
  if (instance !== undefined && !source.instanceNames().includes(instance))
    return json(404, { error: `unknown instance "${instance}"; see "sailring instance list"` });
  if (trunk !== undefined && !source.trunkNames().includes(trunk)) {
    const known = source.trunkNames().join(', ') || 'none';
    return json(404, { error: `unknown trunk "${trunk}"; the configured trunks are: ${known}` });
  }
  return { action, instance, trunk, callId, digests: digestsOf(source, key) };
}

function digestsOf({ view, spellingOf }: CallsSource, key?: string): CallQuery['digests'] {
  if (key === undefined) return undefined;
  const pools = [defaultPool, ...Array.from(view().pools?.values() ?? [], ({ name }) => name)];
  return pools.map((pool) => digestInPool(digestOf(spellingOf(key)), pool));
}

/** While a link is down two peers may own a shard, and the reply of one of them counts. */
async function gather(
  { clock, links, otherPeers, apply }: CallsSource,
  query: CallQuery,
): Promise<{ count: number; calls: FoundCalls[2]; silentPeers: string[] }> {
  const peers = otherPeers();
  const replies = await Promise.all(
    peers.map(async (peer) => callsRequest.ask(links, clock, peer, query, callQueryLimits.replyMs)),
  );
  const all = [...replies.flatMap((reply) => reply ?? []), ...apply(query)];
  const found = [...new Map(all.map((each) => [each[0], each])).values()];
  const calls = found.flatMap(([, , oldest]) => oldest).sort((one, next) => next.ageMs - one.ageMs);
  return {
    count: found.reduce((sum, [, count]) => sum + count, 0),
    calls: calls.slice(0, callQueryLimits.listedMax),
    silentPeers: peers.filter((_, at) => replies[at] === undefined),
  };
}
