import { ringShares } from '../pool-status.ts';
import { differenceKinds } from '../../../cluster/state/index.ts';
import type { Split } from '../../../observability/status/checks/split-keys.ts';
import { unreadyReasons, type MemberStatus, type PeerStatus } from '../status.ts';
import type { ApiBody } from '../openapi/shapes.ts';
import { outageCauses } from '../store-status.ts';
import { metricText, type Sample } from './text.ts';

/** Renders the peer's status as gauges. `nowMs` is Unix time in milliseconds. */
export function* statusMetrics(
  status: PeerStatus,
  warningCount: number,
  nowMs: number,
): Generator<string> {
  yield* ownMetrics(status, warningCount, nowMs);
  yield* storeMetrics(status);
  yield* clusterMetrics(status);
  yield* memberMetrics(status);
  yield* poolMetrics(status);
  yield* trunkMetrics(status);
  yield* engineMetrics(status);
}

/** Renders the calls that this process counts. Other processes have copies of them, which a sum must not include. */
export function callMetrics(
  { name, members }: PeerStatus,
  counted: readonly (readonly [instance: string, calls: number])[],
): string {
  const own = members.find((member) => member.name === name)?.instance ?? name;
  return [
    gauge(
      'calls',
      'Active calls of the local instance. Only one worker process of a peer counts each call.',
      counted.find(([instance]) => instance === own)?.[1] ?? 0,
    ),
    metricText(
      'gauge',
      'instance_calls',
      'Active calls of an instance, including remote servers. Only one process of the cluster counts each call, so sum by served_by.',
      counted.map(([instance, value]) => ({ labels: { served_by: instance }, value })),
    ),
  ].join('');
}

export function splitMetrics(splits: readonly Split[], instances: readonly string[]): string {
  const counts = new Map(instances.map((name) => [name, 0]));
  for (const name of splits.flatMap((split) => split.instances))
    counts.set(name, (counts.get(name) ?? 0) + 1);
  return metricText(
    'gauge',
    'split_keys',
    'Routing keys that are active at an instance and also at another one, such as a conference on two servers. All peers report the same number.',
    Array.from(counts, ([name, value]) => ({ labels: { served_by: name }, value })),
  );
}

const noSessions = { held: 0, copies: 0, uncopied: 0 };
const unusedRoom = { fill: { sessions: 0, characters: 0 }, stranded: 0 };

function ownMetrics(status: PeerStatus, warningCount: number, nowMs: number): string[] {
  const { state, exchanges = 0, keysInUse = 0, drain } = status;
  const { certificates = [], sessions = noSessions, sessionRoom = unusedRoom } = status;
  const isLeaving = state === 'draining' || state === 'disabled';
  return [
    gauge(
      'ready',
      '1 if the peer passes its readiness check.',
      unreadyReasons(status).length === 0,
    ),
    gauge(
      'warnings',
      'Number of problems that do not affect readiness. "sailring status" lists them.',
      warningCount,
    ),
    gauge('exchanges', 'Active HTTP requests and tunnels of the local instance.', exchanges),
    gauge(
      'keys_in_use',
      'Routing keys in use by calls or web sessions of the local instance.',
      keysInUse,
    ),
    gauge(
      'sessions_held',
      'Sessions for which the local application is the primary.',
      sessions.held,
    ),
    gauge('sessions_copies', 'Session replicas stored for other instances.', sessions.copies),
    gauge(
      'sessions_uncopied',
      'Primary sessions without a confirmed replica, which a crash of this peer could lose.',
      sessions.uncopied,
    ),
    gauge(
      'sessions_stranded',
      'Primary sessions without a replica at any ready instance, because those instances are full.',
      sessionRoom.stranded,
    ),
    metricText(
      'gauge',
      'sessions_fill_ratio',
      'Used share of the limit on the number (sessions) or the size (characters) of sessions. From 1 on, the instance stores new sessions only for calls.',
      Object.entries(sessionRoom.fill).map(([limit, value]) => ({ labels: { limit }, value })),
    ),
    gauge('draining', '1 if the local instance is draining or disabled.', isLeaving),
    gauge(
      'drain_left_seconds',
      'Time until the drain of a stopping peer times out, or 0 if the peer is not stopping.',
      (drain?.leftMs ?? 0) / 1_000,
    ),
    metricText(
      'gauge',
      'certificate_remaining_seconds',
      'Time until a certificate in use expires. Negative if it has expired.',
      certificates.map(({ use, file, ends }) => ({
        labels: { use, file },
        value: Math.round((Date.parse(ends) - nowMs) / 1_000),
      })),
    ),
    metricText(
      'gauge',
      'certificate_lifetime_seconds',
      'Length of the validity period of a certificate in use.',
      certificates.flatMap(({ use, file, begins, ends }) =>
        begins === undefined
          ? []
          : { labels: { use, file }, value: (Date.parse(ends) - Date.parse(begins)) / 1_000 },
      ),
    ),
  ];
}

function storeMetrics({ sessionStore }: PeerStatus): string[] {
  const { outage, loaded = 0, waiting = 0 } = sessionStore ?? {};
  return [
    metricText(
      'gauge',
      'session_store_outage',
      "1 while the database of a module's values cannot be used for this cause.",
      outageCauses.map((cause) => ({ labels: { cause }, value: Number(outage?.cause === cause) })),
    ),
    gauge('session_store_loaded', 'Sessions of the database whose values are in memory.', loaded),
    gauge('session_store_waiting', 'Sessions that wait for a load or a commit.', waiting),
  ];
}

function clusterMetrics(status: PeerStatus): string[] {
  const { differences, minority, health, ring, clusterState, rules } = status;
  return [
    gauge('gossip_health', 'Local gossip health score, from 0 (healthy) to 8.', health),
    gauge('minority', '1 if less than half of the cluster is reachable.', minority !== undefined),
    gauge('ring_members', 'Number of instances on the ring.', ring.members.length),
    metricText('gauge', 'ring_info', 'Always 1. The label is the version of the ring.', [
      { labels: { version: ring.version }, value: 1 },
    ]),
    metricText(
      'gauge',
      'cluster_state_info',
      'Always 1. The label is the digest of the cluster state.',
      [{ labels: { digest: clusterState.digest }, value: 1 }],
    ),
    metricText(
      'gauge',
      'rules_info',
      'Always 1. The labels are the digest and source of the active rules.',
      [{ labels: { digest: rules.digest, source: rules.source }, value: 1 }],
    ),
    gauge(
      'rules_odd_members',
      'Ready members whose rules differ from those of the cluster.',
      rules.odd.length,
    ),
    metricText(
      'gauge',
      'differences',
      'Current configuration mismatches with other peers, by kind.',
      differenceKinds.map((kind) => ({
        labels: { kind },
        value: differences.filter((each) => each.kind === kind).length,
      })),
    ),
  ];
}

/** Returns the instances of all pools. Unlike the members, they include remote servers. */
export function pooledInstances({ pools = [] }: PeerStatus): ReadonlySet<string> {
  return new Set(pools.flatMap(({ instances }) => instances));
}

function memberMetrics(status: PeerStatus): string[] {
  const { members, ring } = status;
  const ofPeers = members.filter(hasInstance).map(({ name }) => name);
  const shares = ringShares(ring);
  return [
    metricText(
      'gauge',
      'members',
      'Cluster members by gossip state.',
      (['alive', 'suspect', 'dead', 'left'] as const).map((state) => ({
        labels: { state },
        value: members.filter((member) => member.state === state).length,
      })),
    ),
    metricText(
      'gauge',
      'link_up',
      '1 if the link to a live peer can forward requests.',
      members.flatMap(({ name, link }): Sample[] =>
        link === 'up' || link === 'down'
          ? [{ labels: { peer: name }, value: Number(link === 'up') }]
          : [],
      ),
    ),
    metricText(
      'gauge',
      'instance_up',
      '1 if this peer considers the instance healthy enough for new sessions.',
      members.filter(hasInstance).map(({ name, health }) => ({
        labels: { served_by: name },
        value: Number(health === undefined),
      })),
    ),
    metricText(
      'gauge',
      'ring_share',
      'Share of the routing keys of its pool that an instance owns, from 0 to 1. It is 0 while the instance is not ready.',
      [...new Set([...ofPeers, ...pooledInstances(status)])].map((name) => ({
        labels: { served_by: name },
        value: shares.get(name) ?? 0,
      })),
    ),
  ];
}

function poolMetrics({ pools }: PeerStatus): string[] {
  if (pools === undefined) return [];
  const perPool = (count: 'ready' | 'available'): Sample[] =>
    pools.map((each) => ({ labels: { pool: each.name }, value: each[count] }));
  return [
    metricText(
      'gauge',
      'instance_info',
      'Always 1. The labels are an instance and its pool. Absent in a cluster without pools.',
      pools.flatMap(({ name: pool, instances }) =>
        instances.map((name) => ({ labels: { served_by: name, pool }, value: 1 })),
      ),
    ),
    metricText(
      'gauge',
      'pool_instances_ready',
      'Instances on the ring of a pool. Absent in a cluster without pools.',
      perPool('ready'),
    ),
    metricText(
      'gauge',
      'pool_instances_available',
      'Ready instances of a pool that accept new sessions. Absent in a cluster without pools.',
      perPool('available'),
    ),
  ];
}

function engineMetrics({ media }: PeerStatus): string[] {
  const gauge = (
    name: string,
    help: string,
    read: (engine: ApiBody<'EngineStatus'>) => number | undefined,
  ): string =>
    metricText(
      'gauge',
      name,
      help,
      (media?.engines ?? []).flatMap((engine) => {
        const value = read(engine);
        return value === undefined ? [] : { labels: { engine: engine.name }, value };
      }),
    );
  return [
    gauge(
      'media_engine_up',
      '1 if a media engine replies to this process and accepts its trial calls. Absent until a health check has ended.',
      ({ state }) => (state === 'unknown' ? undefined : Number(state === 'up')),
    ),
    gauge(
      'media_engine_draining',
      '1 if a media engine is drained by command or has weight 0.',
      ({ isDraining }) => Number(isDraining),
    ),
    gauge(
      'media_engine_calls',
      'Calls that a media engine reports. Every process reports the same number, so aggregate with max.',
      ({ calls }) => calls,
    ),
    gauge(
      'media_engine_free_ports',
      'Free ports on the fullest interface of a media engine. Absent while the engine is down.',
      ({ freePorts }) => freePorts,
    ),
  ];
}

export function trunkMetrics({ trunks = [] }: Pick<PeerStatus, 'trunks'>): string[] {
  const channels = trunks.flatMap(({ name: trunk, incoming, outgoing }) =>
    Object.entries({ in: incoming, out: outgoing }).flatMap(([direction, usage]) =>
      usage === undefined ? [] : { labels: { trunk, direction }, usage },
    ),
  );
  const limits = channels.flatMap(({ labels, usage }) =>
    (['callsMax', 'callsPerSecond'] as const).flatMap((limit) => {
      const [value, rejected] = [usage[limit], usage.rejected[limit]];
      return value === undefined ? [] : { labels: { ...labels, limit }, value, rejected };
    }),
  );
  const sources = trunks.flatMap(({ name: trunk, sourceNames = [] }) =>
    sourceNames.map((it) => ({ ...it, labels: { trunk, source: it.name } })),
  );
  return [
    metricText(
      'gauge',
      'trunk_calls',
      'Ringing and answered calls on a trunk in the whole cluster. Every process reports the same number, so aggregate with max.',
      channels.map(({ labels, usage }) => ({ labels, value: usage.calls })),
    ),
    metricText(
      'gauge',
      'trunk_limit',
      'The configured callsMax and callsPerSecond of a trunk. Absent without that limit.',
      limits,
    ),
    metricText(
      'counter',
      'trunk_rejections_total',
      'Calls that a limit of a trunk has rejected. Only the process that coordinates the trunk counts each call.',
      limits.map(({ labels, rejected }) => ({ labels, value: rejected })),
    ),
    metricText(
      'gauge',
      'trunk_registered',
      '1 if the cluster is registered at a trunk that has register. Every process reports the same value.',
      trunks.flatMap(({ name: trunk, registration }) =>
        registration ? { labels: { trunk }, value: Number(registration.leftMs > 0) } : [],
      ),
    ),
    metricText(
      'counter',
      'trunk_numbers_total',
      'Requests from or to a trunk whose numbers were converted, including retransmissions.',
      trunks.flatMap(({ name: trunk, numbers }) =>
        (['in', 'out'] as const).flatMap((direction) =>
          numbers ? { labels: { trunk, direction }, value: numbers[direction] } : [],
        ),
      ),
    ),
    metricText(
      'gauge',
      'trunk_source_addresses',
      "Addresses that are recognised for a DNS name in a trunk's sources.",
      sources.map(({ labels, addresses }) => ({ labels, value: addresses.length })),
    ),
    metricText(
      'gauge',
      'trunk_source_lookup_failing',
      "1 if the last lookup of a DNS name in a trunk's sources failed or found no address.",
      sources.map(({ labels, failure }) => ({ labels, value: Number(failure !== undefined) })),
    ),
    metricText(
      'counter',
      'trunk_requests_total',
      'SIP requests received from a trunk (in), and sent by servers that named the trunk (out).',
      trunks.flatMap(({ name: trunk, requestsIn, requestsOut }) => [
        { labels: { trunk, direction: 'in' }, value: requestsIn },
        { labels: { trunk, direction: 'out' }, value: requestsOut },
      ]),
    ),
    metricText(
      'gauge',
      'trunk_gateway_up',
      '1 if an address of a gateway passed its last OPTIONS probe. Absent until a probe has ended.',
      trunks.flatMap(({ name: trunk, gateways }) =>
        gateways
          .filter(({ state }) => state !== 'unknown')
          .map(({ gateway, address = '', state }) => ({
            labels: { trunk, gateway, address },
            value: Number(state === 'up'),
          })),
      ),
    ),
  ];
}

/**
 * Returns whether a member is a live peer with its own instance. A worker process that shares another process's
 * instance does not count, and neither does a member that only takes part in gossip.
 */
export function hasInstance({ state, status, instance }: MemberStatus): boolean {
  const isLiving = state === 'alive' || state === 'suspect';
  return isLiving && status !== undefined && instance === undefined;
}

function gauge(name: string, help: string, value: number | boolean): string {
  return metricText('gauge', name, help, [{ value: Number(value) }]);
}
