import type { Extent, Health, Unavailability } from '../../base/health.ts';
import type { KeyDigest } from '../../base/key-digest.ts';
import { transactionLimits } from '../../sip/limits.ts';
import { endpointText, type Member } from '../../gossip/index.ts';
import { defaultPool } from '../../base/pool.ts';
import {
  createRing,
  ringVersion,
  ringWithout,
  tagOfDigest,
  type Ring,
  type RingMember,
} from '../../ring/index.ts';
import {
  instanceNameOf,
  type AnnouncedMember,
  type Announcement,
  type WorkerProcess,
  type InstanceStatus,
} from './announcement.ts';
import { featureLevels, ownLevel } from '../features.ts';
import {
  clusterRingOf,
  poolsOf,
  type PoolFallbacks,
  type PoolMember,
  type Pools,
} from './pools.ts';

/**
 * The cluster view: the immutable snapshot of the cluster from which a peer makes every routing decision.
 *
 * Gossip delivers a list of members with tags. The view turns that list into instances, the ring, lookup tables by
 * server address and jvmRoute, and the set of instances that get no new sessions. It is replaced as a whole, so routing
 * never sees a half-applied change and can cache results per view.
 *
 * Peers that know the same members build the same ring, and so route alike. While a change spreads they may disagree.
 * The view therefore records, for one SIP transaction timeout, the previous rings and the instances whose availability
 * changed; during that time a peer consults the transaction directory before it routes an initial request.
 *
 * The instance of a suspect peer keeps its sessions and its routing keys but gets no new sessions. Its routing keys
 * move to other instances only when the peer is declared dead.
 */

/** One living instance, as this peer currently sees it. */
export interface InstanceView {
  readonly name: string;
  readonly status: InstanceStatus;
  /** The instance's pool; omitted for the default pool. */
  readonly pool?: string;
  /** The IP address of the instance's peer, according to gossip. */
  readonly host: string;
  /**
   * The `host:port` (IPv6 in brackets) to which the instance's SIP server sends responses. It is the sent-by address in
   * the Via header that Sailring adds to requests for that server.
   */
  readonly sipInternal: string;
  /** The transport between the instance's peer and its SIP server, as written in the Via. */
  readonly sipTransport: 'UDP' | 'TCP' | 'TLS';
  /** The `host:port` of each SIP server, in lower case and with the main one first; empty for an embedded module. */
  readonly applications: readonly string[];
  /** The suffix after the last dot of the application's session IDs; omitted if they have none. */
  readonly jvmRoute?: string;
  /** The health of the instance's application; omitted while it is `up`. */
  readonly health?: Exclude<Health, 'up'>;
  /** Set while all requests for the instance's HTTP server fail over. */
  readonly isHttpDown?: true;
  /** Set for a remote server, which has no peer, so that this peer delivers to it directly. */
  readonly isServer?: true;
  /** The peer that delivers to the instance. The default is the peer with the instance's name. */
  readonly peer?: string;
  /**
   * The sent-by address to write in the Via header instead of `sipInternal`, so that all peers that deliver to the
   * instance write the same one. A SIP server matches a CANCEL or a retransmission only if it has the sent-by of the
   * original request (RFC 3261 section 17.2.3), and it may pass through a different peer than that request.
   */
  readonly sentBy?: string;
  /**
   * A list with one copy of this `InstanceView` for each worker process that accepts relayed requests. Each copy has
   * the name and addresses of its worker. The list is omitted if this peer is itself a worker of the instance.
   */
  readonly workers?: readonly InstanceView[];
  /**
   * Set while the cluster protocol level is below `featureLevels.workerHash`. One character of the routing key's digest
   * then selects the worker process, instead of the whole digest.
   */
  readonly hasLegacyWorkerHash?: true;
}

/** The failover preferences for the sessions of an instance. */
export interface FailoverPreference {
  /** Instances of the same group are preferred to other instances. */
  readonly group?: string;
  /** The instance that is the first choice as failover target. It takes precedence over the group. */
  readonly heir?: string;
}

/** A ring that was replaced less than a transaction timeout ago. */
export interface PastRing {
  readonly ring: Ring;
  /**
   * The ring of the peers that stored transaction directory entries while this past ring was in use; see
   * {@link ClusterView.peers}.
   */
  readonly peers?: Ring | undefined;
  /** The time until which directory entries that were stored under this ring may still be queried. */
  readonly untilMs: number;
  /** The time in ms for which the ring was in use. */
  readonly heldMs: number;
}

/** Why an instance gets no new sessions. It has an extent if it probably still accepts calls. */
interface SeenUnavailability extends Unavailability {
  readonly extent?: Extent;
}

/** An immutable snapshot of the cluster as one peer knows it. */
export interface ClusterView {
  /** The name of this peer. */
  readonly self: string;
  /** The name of this peer's own instance. It equals `self`, except at an additional worker process. */
  readonly instance: string;
  /** The cluster protocol level: the lowest level of all living peers. Features of higher levels are off. */
  readonly level: number;
  /** The ring of the whole cluster. A lookup returns only instances that may serve the digest's pool. */
  readonly ring: Ring;
  /** The pools; omitted if the cluster has only the default pool. Query it with {@link ringsFor}. */
  readonly pools?: Pools | undefined;
  /** The pools that the configuration declares, with their fallbacks. */
  readonly poolFallbacks?: PoolFallbacks | undefined;
  /** The names of the pools that may be empty or down on purpose. */
  readonly optionalPools?: ReadonlySet<string> | undefined;
  /**
   * A second ring that selects the peers that store a transaction directory entry. It is omitted if the cluster has no
   * pools, no remote servers and no instance with several worker processes; `ring` then selects those peers.
   */
  readonly peers?: Ring | undefined;
  /**
   * One ring for the instances of each priority, the preferred priority first; omitted if no instance has a priority
   * or if the cluster has pools. Query it with {@link ringsFor}.
   */
  readonly priorities?: readonly Ring[] | undefined;
  /** The failover preferences of living and departed instances; omitted if no instance has any. */
  readonly failover?: ReadonlyMap<string, FailoverPreference> | undefined;
  /** The time at which `ring` took effect. */
  readonly ringSinceMs: number;
  readonly instances: ReadonlyMap<string, InstanceView>;
  /** Maps the address of a SIP server to its instance. Addresses that several instances announce are omitted. */
  readonly applications: ReadonlyMap<string, string>;
  /** Maps the address of a SIP server to its instance, for instances that have left or died. */
  readonly departed: ReadonlyMap<string, string>;
  /**
   * Maps a jvmRoute (the suffix of HTTP session IDs) to its instance. Disabled instances are omitted, and so is a
   * jvmRoute that several instances announce.
   */
  readonly jvmRoutes: ReadonlyMap<string, string>;
  /**
   * The rings that were replaced within the last SIP transaction timeout (RFC 3261 section 16.11), the latest one
   * first.
   */
  readonly pastRings: readonly PastRing[];
  /** The time until which peers may route one transaction differently, because the ring or the rules have changed. */
  readonly convergingUntilMs: number;
  /** The time at which {@link peers} last changed without the ring, as it does if the peers have no instances of their own. */
  readonly peersSinceMs?: number;
  /** Whether the living peers announce different rules or prefix tables, as they do until all have been reloaded. */
  readonly hasMixedRules?: boolean;
  /** The time until which other peers may still act on the previous cluster protocol level. */
  readonly levelSettlesAtMs: number;
  /** The living instances that get no new sessions, with the cause. Query it with {@link acceptsNewSessions}. */
  readonly unavailable: ReadonlyMap<string, SeenUnavailability>;
  /**
   * Maps each instance that became available within the last SIP transaction timeout to the time at which that timeout
   * ends.
   */
  readonly recovered: ReadonlyMap<string, number>;
}

/**
 * Whether an instance may get new sessions. An instance that gets no new sessions still stays on the ring, so no
 * routing key changes its owner.
 */
export function acceptsNewSessions({ unavailable }: ClusterView, instance: string): boolean {
  return unavailable.size === 0 || !unavailable.has(instance);
}

/**
 * Returns the rings from which a new session gets its instance, the preferred one first. The list is empty if the
 * digest's pool has no ready instance.
 */
export function ringsFor(view: ClusterView, keyDigest: KeyDigest): readonly Ring[] {
  const tag = tagOfDigest(keyDigest);
  if (view.pools !== undefined) return view.pools.get(tag)?.rings ?? [];
  return tag === '' ? (view.priorities ?? [view.ring]) : [];
}

/** Whether an instance belongs to the pool of a digest, or to one of that pool's fallbacks. */
export function mayServe(view: ClusterView, instance: string, keyDigest: KeyDigest): boolean {
  const tag = tagOfDigest(keyDigest);
  if (view.pools === undefined) return tag === '';
  const wanted = view.pools.get(tag);
  const { pool = defaultPool } = view.instances.get(instance) ?? {};
  return wanted !== undefined && (wanted.name === pool || wanted.fallbacks.includes(pool));
}

/** Returns the rings of a view as they would be without one instance. */
export function ringsWithout(
  { ring, priorities, pools }: ClusterView,
  name: string,
): Pick<ClusterView, 'ring' | 'priorities' | 'pools'> {
  const without = (each: Ring): Ring =>
    each.members.some((member) => member.name === name) ? ringWithout(each, name) : each;
  const left = (rings: readonly Ring[]): Ring[] =>
    rings.map(without).filter(({ members }) => members.length > 0);
  return {
    ring: without(ring),
    priorities: priorities && left(priorities),
    pools:
      pools &&
      new Map(
        [...pools].map(([tag, pool]) => [
          tag,
          { ...pool, ring: without(pool.ring), rings: left(pool.rings) },
        ]),
      ),
  };
}

/**
 * Returns the time until which other peers may disagree with this one about the availability of an instance:
 * `Infinity` while it is unavailable, one transaction timeout after its recovery, and otherwise 0.
 */
export function disputedUntil(view: ClusterView, instance: string): number {
  if (!acceptsNewSessions(view, instance)) return Infinity;
  return view.recovered.size === 0 ? 0 : (view.recovered.get(instance) ?? 0);
}

/** Whether a member is alive or suspect. A member's routing keys move only when gossip has declared it dead. */
export function isLiving(member: Member): boolean {
  return member.state === 'alive' || member.state === 'suspect';
}

/** Returns the members of the ring: the ready instances, with their weight reduced during ramp-up. */
export function ringMembersOf(members: readonly AnnouncedMember[]): RingMember[] {
  const onRing: RingMember[] = [];
  for (const member of members) {
    if (!isLiving(member)) continue;
    const { announced } = member;
    if (announced?.status !== 'ready') continue;
    const { weight, share = 1, pool } = announced;
    onRing.push({
      name: member.name,
      weight: weight * share,
      ...(member.slot === undefined ? {} : { slot: member.slot }),
      ...(pool === undefined ? {} : { pool }),
    });
  }
  return onRing;
}

/**
 * Builds the cluster view from a member list. All living instances are listed, and the ready ones are on the ring.
 *
 * @param previous the previous view. Its ring is reused if the ring members are unchanged, and otherwise becomes a past
 *   ring.
 */
export function viewOf(
  self: string,
  members: readonly AnnouncedMember[],
  nowMs: number,
  previous?: ClusterView,
): ClusterView {
  const onRing = ringMembersOf(members);
  if (previous?.ring.version === ringVersion(onRing)) return viewWithRing(previous, members, nowMs);
  const seen = instancesOf(self, members, nowMs, previous);
  const ring = clusterRingOf(onRing, seen.pools);
  const shared = { ...seen, ring, ringSinceMs: nowMs };
  if (previous === undefined) {
    return { ...shared, pastRings: [], convergingUntilMs: 0, levelSettlesAtMs: 0 };
  }
  const convergingUntilMs = nowMs + transactionLimits.timeoutMs;
  const levelSettlesAtMs =
    seen.level === previous.level ? previous.levelSettlesAtMs : convergingUntilMs;
  const pastRings = pastRingsOf(previous, ring, nowMs);
  return { ...shared, pastRings, convergingUntilMs, levelSettlesAtMs };
}

/** Updates a view from the members but keeps its ring, which is rebuilt later in a batch. */
export function viewWithRing(
  previous: ClusterView,
  members: readonly AnnouncedMember[],
  nowMs: number,
): ClusterView {
  const seen = instancesOf(previous.self, members, nowMs, previous);
  const peersChange = seen.peers === previous.peers ? {} : { peersSinceMs: nowMs };
  const view = { ...previous, ...seen, ...peersChange };
  if (view.level === previous.level)
    return view.hasMixedRules === previous.hasMixedRules ? view : converging(view, nowMs);
  // A change of the cluster protocol level reaches the peers at different times.
  const changed = converging(view, nowMs);
  return { ...changed, levelSettlesAtMs: changed.convergingUntilMs };
}

type SeenInstances = Pick<
  ClusterView,
  | 'self'
  | 'instance'
  | 'level'
  | 'hasMixedRules'
  | 'instances'
  | 'applications'
  | 'departed'
  | 'jvmRoutes'
  | 'unavailable'
  | 'recovered'
  | 'peers'
  | 'pools'
  | 'poolFallbacks'
  | 'optionalPools'
  | 'priorities'
  | 'failover'
>;

/** Builds the parts of a view that do not depend on the ring. */
function instancesOf(
  self: string,
  members: readonly AnnouncedMember[],
  nowMs: number,
  previous: ClusterView | undefined,
): SeenInstances {
  const instances = new Map<string, InstanceView>();
  const departed = new Map<string, string>();
  const unavailable = new Map<string, SeenUnavailability>();
  let level = Infinity;
  for (const member of members) {
    const { name, address: host, announced } = member;
    if (announced === undefined) continue;
    if (!isLiving(member)) {
      for (const address of announced.applications) departed.set(address, name);
      continue;
    }
    level = Math.min(level, announced.level);
    instances.set(name, throughWorkers(instanceOf(member, announced, host), member, self));
    const unavailability = unavailabilityOf(member);
    if (unavailability !== undefined) unavailable.set(name, unavailability);
  }
  if (level < featureLevels.workerHash) {
    for (const [name, each] of instances) {
      if (each.workers !== undefined) instances.set(name, { ...each, hasLegacyWorkerHash: true });
    }
  }
  const applications = byUniqueValue(instances.values(), (instance) => instance.applications);
  const jvmRoutes = jvmRoutesOf(instances.values());
  const instance =
    members.find(({ workers }) => ownWorker(workers, self) !== undefined)?.name ?? self;
  const inForce = level === Infinity ? ownLevel : level;
  return {
    self,
    instance,
    level: inForce,
    hasMixedRules: hasMixedRules(members),
    instances,
    applications,
    departed,
    jvmRoutes,
    unavailable,
    recovered: recoveredOf(instances.keys(), unavailable, nowMs, previous),
    ...secondaryRingsOf(members, inForce, previous),
  };
}

function hasMixedRules(members: readonly AnnouncedMember[]): boolean {
  const digests = members.filter(isLiving).flatMap(({ announced }) => announced?.rulesDigest ?? []);
  return digests.some((digest) => digest !== digests[0]);
}

function instanceOf(
  { name, isServer, sentBy }: AnnouncedMember,
  announced: Announcement,
  host: string,
): InstanceView {
  const { status, sipInternal, sipTransport, applications, jvmRoute, health, pool } = announced;
  return {
    name,
    status,
    ...(pool === undefined ? {} : { pool }),
    host,
    sipInternal,
    sipTransport,
    applications,
    ...(jvmRoute === undefined ? {} : { jvmRoute }),
    ...(health === undefined ? {} : { health }),
    ...(announced.isHttpDown && { isHttpDown: true }),
    ...(isServer === undefined ? {} : { isServer }),
    ...(sentBy === undefined ? {} : { sentBy }),
  };
}

function ownWorker(
  workers: readonly WorkerProcess[] = [],
  self: string,
): WorkerProcess | undefined {
  return workers.find(({ peer }) => peer === self);
}

/**
 * Adds the addresses of an instance's worker processes to its view. If this peer is one of those workers, it delivers
 * to the instance itself. Otherwise the result lists the workers that accept relayed requests.
 */
function throughWorkers(
  instance: InstanceView,
  { workers }: AnnouncedMember,
  self: string,
): InstanceView {
  if (workers === undefined) return instance;
  const by = ({ peer, host, sipInternal }: WorkerProcess): InstanceView => ({
    ...instance,
    peer,
    host,
    sipInternal,
    sentBy: instance.sipInternal,
  });
  const own = ownWorker(workers, self);
  if (own !== undefined) return by(own);
  return { ...instance, workers: workers.filter(({ isOpen }) => isOpen).map(by) };
}

/**
 * Builds the ring of the peers that store transaction directory entries, the rings of the pools and priorities, and the
 * failover preferences. Unlike the main ring, all of them are updated as soon as the membership changes.
 */
function secondaryRingsOf(
  members: readonly AnnouncedMember[],
  level: number,
  previous: ClusterView | undefined,
): Pick<
  ClusterView,
  'peers' | 'pools' | 'poolFallbacks' | 'optionalPools' | 'priorities' | 'failover'
> {
  const { poolFallbacks, optionalPools } = previous ?? {};
  const pools = poolsOf(poolMembersOf(members), poolFallbacks ?? new Map(), previous?.pools);
  const hasPriorities = pools === undefined && level >= featureLevels.remoteServers;
  // Older peers must select the same peers, and they see neither the pools nor the servers in them.
  const areApart =
    (pools !== undefined && level >= featureLevels.pools) ||
    members.some(
      ({ isServer, workers, announced }) =>
        (isServer === true || workers !== undefined) && announced?.pool === undefined,
    );
  return {
    peers: areApart ? ringLike(peersOf(members), previous?.peers) : undefined,
    pools,
    poolFallbacks,
    optionalPools,
    priorities: hasPriorities ? prioritiesOf(members, previous) : undefined,
    failover: level < featureLevels.remoteServers ? undefined : failoverOf(members),
  };
}

/** Lists dead instances too, so that a pool whose instances have all failed is still a known pool. */
function poolMembersOf(members: readonly AnnouncedMember[]): PoolMember[] {
  return members.flatMap((member) => {
    if (member.announced === undefined) return [];
    const { pool, priority = 1 } = member.announced;
    const [onRing = { name: member.name, weight: 0 }] = ringMembersOf([member]);
    return [{ ...onRing, priority, ...(pool === undefined ? {} : { pool }) }];
  });
}

function failoverOf(members: readonly AnnouncedMember[]): ClusterView['failover'] {
  const placed = members.flatMap(({ name, announced }) => {
    const { group, heir } = announced ?? {};
    if (group === undefined && heir === undefined) return [];
    const preference = {
      ...(group === undefined ? {} : { group }),
      ...(heir === undefined ? {} : { heir }),
    };
    return [[name, preference] as const];
  });
  return placed.length === 0 ? undefined : new Map(placed);
}

function prioritiesOf(
  members: readonly AnnouncedMember[],
  previous: ClusterView | undefined,
): readonly Ring[] | undefined {
  if (members.every(({ announced }) => announced?.priority === undefined)) return undefined;
  const byPriority = Map.groupBy(members, ({ announced }) => announced?.priority ?? 1);
  return [...byPriority]
    .toSorted(([one], [other]) => one - other)
    .map(([, alike]) => ringMembersOf(alike))
    .filter((onRing) => onRing.length > 0)
    .map((onRing, at) => ringLike(onRing, previous?.priorities?.[at]));
}

/** Returns the peers that can hold directory entries, whether or not they have an application. */
function peersOf(members: readonly AnnouncedMember[]): RingMember[] {
  return members
    .filter((member) => isLiving(member) && member.isServer !== true && member.isPeerless !== true)
    .filter(({ announced }) => announced !== undefined && announced.status !== 'joining')
    .map(({ name }) => ({ name, weight: 1 }));
}

function ringLike(members: readonly RingMember[], known: Ring | undefined): Ring {
  return known?.version === ringVersion(members) ? known : createRing(members);
}

/**
 * Returns why an instance gets no new sessions: it returned a request undelivered, its application is reported as
 * unhealthy, or gossip suspects its peer. Returns undefined if the instance is available.
 */
function unavailabilityOf(member: AnnouncedMember): SeenUnavailability | undefined {
  if (member.hasReturnedRequest === true) return { health: 'gone', cause: 'returned-request' };
  const { health, extent } = member.announced ?? {};
  if (health !== undefined) return { health, cause: 'reported', ...(extent && { extent }) };
  if (member.state !== 'suspect') return undefined;
  return { health: 'avoided', cause: 'suspected', extent: 'suspicion' };
}

function recoveredOf(
  living: Iterable<string>,
  unavailable: ClusterView['unavailable'],
  nowMs: number,
  previous: ClusterView | undefined,
): ClusterView['recovered'] {
  const recovered = new Map<string, number>();
  if (previous === undefined) return recovered;
  for (const name of living) {
    if (unavailable.has(name)) continue;
    const untilMs = previous.unavailable.has(name)
      ? nowMs + transactionLimits.timeoutMs
      : (previous.recovered.get(name) ?? 0);
    if (untilMs > nowMs) recovered.set(name, untilMs);
  }
  return recovered;
}

/**
 * Returns the past rings, the latest one first. If there are too many, the one that was in use for the shortest time is
 * dropped, because the fewest directory entries were stored under it.
 */
function pastRingsOf(previous: ClusterView, ring: Ring, nowMs: number): readonly PastRing[] {
  const latest = {
    ring: previous.ring,
    ...(previous.peers === undefined ? {} : { peers: previous.peers }),
    untilMs: nowMs + transactionLimits.timeoutMs,
    heldMs: nowMs - previous.ringSinceMs,
  };
  const past = [latest, ...previous.pastRings].filter(
    (each) => each.untilMs > nowMs && each.ring.version !== ring.version,
  );
  if (past.length <= transactionLimits.pastRingsMax) return past;
  const shortest = Math.min(...past.map(({ heldMs }) => heldMs));
  const dropped = past.findLastIndex(({ heldMs }) => heldMs === shortest);
  return past.filter((_, at) => at !== dropped);
}

/** Marks a view as converging: for one transaction timeout, peers may route the same request differently. */
export function converging(view: ClusterView, nowMs: number): ClusterView {
  return { ...view, convergingUntilMs: nowMs + transactionLimits.timeoutMs };
}

/** Builds the map from each jvmRoute (the suffix of HTTP session IDs) to its instance. */
export function jvmRoutesOf(instances: Iterable<InstanceView>): ReadonlyMap<string, string> {
  return byUniqueValue(instances, ({ status, jvmRoute }) =>
    status === 'disabled' || jvmRoute === undefined ? [] : [jvmRoute],
  );
}

/**
 * Builds a map from each value that the instances announce, such as a server address, to its instance. A value that
 * several instances announce, such as a loopback address, is omitted.
 */
function byUniqueValue(
  instances: Iterable<InstanceView>,
  valuesOf: (instance: InstanceView) => readonly string[],
): ReadonlyMap<string, string> {
  const found = new Map<string, string>();
  const shared = new Set<string>();
  for (const instance of instances) {
    for (const value of valuesOf(instance)) {
      if (found.has(value)) shared.add(value);
      found.set(value, instance.name);
    }
  }
  for (const value of shared) found.delete(value);
  return found;
}

/** Returns the fields of a member that the status output shows. */
export function memberStatus(member: AnnouncedMember): {
  name: string;
  state: Member['state'];
  address: string;
  status: InstanceStatus | undefined;
  weight: number;
  pool?: string;
  level?: number;
  health?: Exclude<Health, 'up'>;
  stateDigest?: string;
  instance?: string;
} {
  const { name, state, announced } = member;
  const { status, weight = 0, pool, level, health, stateDigest } = announced ?? {};
  return {
    name,
    state,
    address: endpointText(member),
    status,
    weight,
    ...(pool === undefined ? {} : { pool }),
    ...(level === undefined ? {} : { level }),
    ...(health === undefined ? {} : { health }),
    ...(stateDigest === undefined ? {} : { stateDigest }),
    ...(announced?.isFurtherWorker === true ? { instance: instanceNameOf(member) } : {}),
  };
}

/** A living peer and its announcement. */
export interface LivingPeer {
  readonly name: string;
  readonly address: string;
  readonly announced: Announcement;
}

/** Returns the living members that are peers. Other members, such as observers, have no announcement. */
export function livingPeers(members: readonly AnnouncedMember[]): LivingPeer[] {
  return members
    .filter(isLiving)
    .flatMap(({ name, address, announced }) =>
      announced === undefined ? [] : [{ name, address, announced }],
    );
}

/**
 * Returns the addresses of the hosts that cannot take the floating addresses. If keepalived checks no peer at all, another
 * program moves the addresses, about which the peers know nothing.
 */
export function hostsWithoutKeepalived(members: readonly AnnouncedMember[]): Set<string> {
  const peers = livingPeers(members);
  const hostsWith = (value: boolean): string[] =>
    peers.flatMap(({ address, announced }) => (announced.hasKeepalived === value ? address : []));
  const checked = hostsWith(true);
  return new Set(
    checked.length === 0 ? [] : hostsWith(false).filter((it) => !checked.includes(it)),
  );
}
