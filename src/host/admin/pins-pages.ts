import { defaultPool } from '../../base/pool.ts';
import { pinIn, readPin, type Pin } from '../../cluster/state/index.ts';
import { clusterLimits } from '../../cluster/state/limits.ts';
import type { ClusterView } from '../../cluster/view/index.ts';
import { tagOfPool } from '../../protocol/ring/index.ts';
import { poolParameter } from './pool-parameter.ts';
import { json, type AdminRequest, type Answer, type AuditLog, type Route } from './route.ts';
import {
  changeAnswer,
  objectOf,
  unknownInstance,
  type ChangeOutcome,
  type StateVersion,
} from './state-change.ts';

/** The routing keys that operators have pinned to instances. */
export interface PinsSource {
  readonly status: StateVersion;
  pins(): readonly Pin[];
  /** Pins a routing key, or removes the pin if `instance` is undefined. */
  setPin(key: string, instance: string | undefined, pool: string): Promise<ChangeOutcome>;
}

/** The part of the cluster view that determines the pool of a pin. */
export interface PinView extends Pick<ClusterView, 'pools'> {
  readonly instances: ReadonlyMap<string, { readonly pool?: string }>;
}

const usage =
  'expected {"key": ROUTING_KEY, "instance": NAME}, and optionally "pool": NAME in lower case; ' +
  `a routing key has 1 to ${clusterLimits.pinnedKeyCharactersMax} characters`;

/**
 * Returns the routes that list, set and remove pins. A routing key can be any text, so it is passed in the body or
 * query and not in the path. Pinning to an unknown instance requires `?create=1`. A pin applies in one pool, which
 * is by default the pool of its instance.
 */
export function pinsPages(
  source: PinsSource,
  view: () => PinView,
  audit: AuditLog,
): readonly Route[] {
  const path = '/pins';
  return [
    {
      method: 'GET',
      path,
      isPrivate: true,
      serve: () => json(200, { pins: sorted(source.pins()) }),
    },
    { method: 'PUT', path, serve: (request) => put(source, view, audit, request) },
    { method: 'DELETE', path, serve: (request) => remove(source, audit, request) },
  ];
}

async function put(
  source: PinsSource,
  view: () => PinView,
  audit: AuditLog,
  { body, query, by }: AdminRequest,
): Promise<Answer> {
  const submitted = objectOf(await body());
  const read = readPin(submitted);
  if (read === undefined) return json(400, { error: usage });
  const { key, instance } = read;
  const names = [...view().instances.keys()];
  if (!names.includes(instance) && query.get('create') !== '1')
    return unknownInstance(instance, names);
  const named = submitted?.['pool'] === undefined ? undefined : (read.pool ?? defaultPool);
  const pool = poolOfPin(instance, named, view());
  if (typeof pool !== 'string') return pool;
  audit(`admin: key ${JSON.stringify(key)}${inPool(pool)} pinned to ${instance} by ${by}`);
  const outcome = await source.setPin(key, instance, pool);
  return changeAnswer(outcome, source.status, { ...pinIn(pool, key, instance) });
}

/** Returns the pool of a new pin, or a rejection if the pool is not evident or the instance may not serve it. */
function poolOfPin(
  instance: string,
  named: string | undefined,
  { instances, pools }: PinView,
): string | Answer {
  const found = instances.get(instance);
  if (found === undefined) {
    if (named !== undefined || pools === undefined) return named ?? defaultPool;
    const error = `the pool of ${instance} is unknown until it joins; name it with --pool (API: "pool")`;
    return json(409, { error });
  }
  const own = found.pool ?? defaultPool;
  if (named === undefined || named === own) return own;
  if (pools?.get(tagOfPool(named))?.fallbacks.includes(own) === true) return named;
  const error = `${instance} is in the pool ${own}, which is not a fallback of ${named}; pin the routing key to an instance of ${named}`;
  return json(409, { error });
}

function inPool(pool: string): string {
  return pool === defaultPool ? '' : ` in the pool ${pool}`;
}

async function remove(
  source: PinsSource,
  audit: AuditLog,
  { query, by }: AdminRequest,
): Promise<Answer> {
  const key = query.get('key');
  if (key === undefined) return json(400, { error: 'expected /pins?key=KEY' });
  const named = poolParameter(query);
  if (typeof named === 'object') return named;
  const pools = sorted(source.pins())
    .filter((pin) => pin.key === key)
    .map((pin) => pin.pool ?? defaultPool)
    .filter((each) => named === undefined || each === named);
  const [pool] = pools;
  const quoted = JSON.stringify(key);
  if (pool === undefined) {
    const where = named === undefined ? '' : ` in the pool ${named}`;
    return json(404, { error: `routing key ${quoted} is not pinned${where}` });
  }
  if (pools.length > 1) {
    const error = `routing key ${quoted} is pinned in the pools ${pools.join(', ')}; select one with --pool (API: &pool=NAME)`;
    return json(409, { error });
  }
  audit(`admin: key ${quoted}${inPool(pool)} unpinned by ${by}`);
  const removed = pool === defaultPool ? { key } : { key, pool };
  return changeAnswer(await source.setPin(key, undefined, pool), source.status, removed);
}

function sorted(pins: readonly Pin[]): readonly Pin[] {
  const order = ({ pool = '', key }: Pin): string => `${pool}\n${key}`;
  return pins.toSorted((one, other) => (order(one) < order(other) ? -1 : 1));
}
