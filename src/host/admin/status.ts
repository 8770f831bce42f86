import type { Counters } from '../../base/counters.ts';
import type { OtherProcess } from '../config/config.ts';
import type { Split } from '../../observability/status/checks/split-keys.ts';
import type { HttpWindowStatus } from '../../proxy/overload/http-windows.ts';
import type { PeerStatus as WholeStatus } from './openapi/shapes.ts';
import type { Feature, FeatureDefinition } from '../features/feature.ts';
import type { Overview } from '../../observability/status/shape.ts';
import type { Route } from './route.ts';

/** The body of `GET /status` without its warnings; see {@link AdminSource.warnings}. */
export type PeerStatus = Omit<WholeStatus, 'warnings'>;

/** One member of the cluster as this peer sees it, itself included. */
export type MemberStatus = PeerStatus['members'][number];

/**
 * The state of this peer's outbound link to a member. The member opens its own link for the other direction.
 *
 * - `up`: requests can be forwarded immediately
 * - `down`: there is no connection, the member is closing it, or the link is avoided after repeated failures
 * - `self`: the member is this peer
 */
export type LinkStatus = NonNullable<MemberStatus['link']>;

/** Display names for the health of an instance's application. */
export const healthWords = { avoided: 'no new sessions', gone: 'server down' } as const;

/** The rules that a peer uses, and whether they match those of the cluster. */
export type RulesStatus = PeerStatus['rules'];

/** The peer as the admin server sees it. `peer/` implements this interface. */
export interface AdminSource {
  status(): PeerStatus;
  /** Finds the problems that do not affect readiness. This takes long, and a sprayer's health check does not need them. */
  warnings?(): Promise<readonly string[]>;
  readonly counters: Counters;
  /** Returns the names of all instances that requests can go to, including remote servers. */
  instanceNames?(): Iterable<string>;
  /** Returns the HTTP window of each instance. */
  httpWindows?(): readonly HttpWindowStatus[];
  /** Returns the calls that this process counts, by instance. No other process counts the same ones. */
  countedCalls?(): readonly (readonly [instance: string, calls: number])[];
  /** Returns the routing keys that are active at several instances. */
  splits?(): readonly Split[];
  /** Returns what a registered feature has created, for its gauges. */
  featureOf?(definition: FeatureDefinition): Feature;
  /** Gathers the cluster overview for the metrics. Returns undefined if other peers export it. */
  overview?(): Promise<Overview> | undefined;
  /** Sends a query over the link to each other peer, to measure the link's round-trip time. */
  measureLinks?(): void;
  /** Records that keepalived has checked this peer. */
  floatingChecked?(): void;
  /** Records the result of a client's readiness check. */
  readinessChecked?(client: string, isReady: boolean): void;
  /** Returns the `admin.token` that a reload would apply. */
  nextToken?(): string | undefined;
  /** Starts draining this peer. Repeated calls have no effect. */
  drain(): void;
  /** Cancels a drain, so that the peer accepts new sessions again, unless it is shutting down. */
  undrain(): void;
  /** Returns the reason if no handover is possible. */
  handover(): string | undefined;
  /** The other worker processes of this peer. */
  readonly others?: readonly OtherProcess[];
  /** The routes that the peer's subsystems contribute. */
  readonly routes: readonly Route[];
}

/**
 * Adds the link state to each member that is a live peer.
 *
 * @param self the name of this peer
 */
export function withLinks(
  members: readonly MemberStatus[],
  self: string,
  isUp: (peer: string) => boolean,
): MemberStatus[] {
  return members.map((member) => {
    const { name, state, status } = member;
    if (name === self) return { ...member, link: 'self' };
    const isLinked = (state === 'alive' || state === 'suspect') && status !== undefined;
    return isLinked ? { ...member, link: isUp(name) ? 'up' : 'down' } : member;
  });
}

/** Returns the reasons why the peer fails its readiness check, or an empty list if it is ready. */
export function unreadyReasons(status: PeerStatus): string[] {
  const reasons: string[] = [];
  if (status.state !== 'ready' && status.isCovered !== true)
    reasons.push(`the peer is ${status.state}`);
  if (status.hasUnavailableHost !== true) {
    if (status.ring.members.length === 0) reasons.push('the ring is empty');
    if (status.areAllServersDown === true) reasons.push('the servers of all instances are down');
  }
  if (status.isOverloaded === true) reasons.push('the peer is overloaded, and most peers are not');
  if (status.isOutdated === true)
    reasons.push('the peer has been away, and is still copying the shared tables');
  const { isOverdue, digest, clusters = 'none' } = status.rules;
  if (isOverdue)
    reasons.push(`its rules (${digest}) differ from those of the cluster (${clusters})`);
  return [...reasons, ...clusterReasons(status)];
}

/**
 * Returns the reasons why the peer's host must not hold the floating addresses. Moving them helps neither against
 * overload nor against failed servers, and the last peer keeps them while it drains, because its calls need them.
 * Different rules are no reason either: they are normal while new rules are installed host by host, and a move breaks
 * the connections of all clients.
 */
export function floatingUnreadyReasons(status: PeerStatus): string[] {
  const { state, floating, isCovered } = status;
  if (floating === undefined) return unreadyReasons(status);
  const isUnfit = floating.isYielding || (state === 'joining' && isCovered !== true);
  return [...(isUnfit ? [`the peer is ${state}`] : []), ...clusterReasons(status)];
}

/** Returns the reasons why the peer might route differently from the rest of the cluster. */
function clusterReasons(status: PeerStatus): string[] {
  const reasons: string[] = [];
  if (status.minority === 'unready') reasons.push('less than half of the cluster is reachable');
  const harmful = status.differences.filter(({ isHarmful }) => isHarmful);
  reasons.push(...harmful.map(({ peer, text }) => `${peer} ${text}`));
  return reasons;
}
