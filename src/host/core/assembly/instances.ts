import { Availability } from '../../../cluster/availability/availability.ts';
import type { CallLimits } from '../../../cluster/calls/call-limits.ts';
import { traitsOf } from '../../../cluster/view/index.ts';
import { poolHealth } from '../../config/index.ts';
import { remoteSipSettings } from '../../config/sections/remote-settings.ts';
import { AdoptedWebServers } from '../adopted-web-servers.ts';
import { DirectUpstreams } from '../direct-upstreams.ts';
import { Floating } from '../floating.ts';
import { Membership } from '../membership.ts';
import { RemoteServers } from '../remote-servers.ts';
import { ServerRampUp } from '../server-ramp-up.ts';
import { UnlistedServers } from '../unlisted-servers.ts';
import type { Common } from './inputs.ts';
import type { Parts } from './parts.ts';

/* Builds the parts that know the members and the servers of the cluster, and which of them accept new sessions. */

interface EarlierParts extends Pick<
  Parts,
  'stamper' | 'overload' | 'state' | 'presence' | 'tables' | 'floating'
> {
  readonly longWaitMsOf: (pool: string | undefined) => number;
}

export interface Instances extends Pick<Parts, 'upstreams' | 'membership' | 'servers'> {
  stop(): void;
}

export function buildInstances(common: Common, earlier: EarlierParts): Instances {
  const { config, world, clock, hasJoined, later, reactions } = common;
  const { state, tables } = earlier;
  const unlisted = new UnlistedServers({
    ...common,
    tables,
    onChange: reactions.unlistedServersChanged,
  });
  const rampUp = new ServerRampUp({
    ...common,
    tables,
    isInCluster: () => hasJoined() && later.membership().minority === undefined,
    onChange: reactions.viewOutdated,
  });
  const web = new AdoptedWebServers({
    clock,
    http: () => world.httpServers,
    healthOf: (pool) => poolHealth(config, pool),
    onProbed: reactions.webServerProbed,
  });
  const upstreams = buildUpstreams(common, earlier, web, rampUp);
  const membership = buildMembership(common, earlier, upstreams);
  const servers = new RemoteServers({
    ...{ ...common, state, unlisted },
    members: () => membership.members(),
    onChange: reactions.serversChanged,
  });
  const stop = (): void => {
    for (const each of [web, servers, membership, unlisted, rampUp.timer]) each.stop();
  };
  return { upstreams, membership, servers, stop };
}

function buildUpstreams(
  common: Common,
  { state, presence, longWaitMsOf }: EarlierParts,
  web: AdoptedWebServers,
  rampUp: ServerRampUp,
): DirectUpstreams {
  const { config, world, instance, later, reactions } = common;
  return new DirectUpstreams({
    instance,
    isLinked: (peer) => world.links.isUp(peer),
    hasEnded: (peer) => world.links.hasEnded(peer),
    // The next server can go on with stored session values, so these sessions need not wait.
    absent:
      config.application.kind === 'upstream' && config.application.proxyKeep === true
        ? undefined
        : presence.absent,
    web,
    longWaitMsOf,
    self: config.name,
    sip: () => world.sipServers,
    now: world.clock.now,
    onCutOff: reactions.viewOutdated,
    overrideOf: (name) => state.instance(name)?.status,
    healthOf: (name) => later.availability().localHealth(name),
    nodesOf: (name) => remoteSipSettings(config, name, false).extraServerNodes,
    extentOf: (name) => later.availability().localExtent(name),
    isHttpDown: (name) => isHttpDown(common, name),
    withShares: (servers) => rampUp.withShares(servers),
  });
}

function buildMembership(
  common: Common,
  { stamper, overload, state, presence, tables, floating }: EarlierParts,
  upstreams: DirectUpstreams,
): Membership {
  const { config, world, instance, messenger, later, reactions } = common;
  return new Membership({
    ...{ config, world, stamper, messenger, state, upstreams, tables },
    absent: presence.absent,
    condition: () => ({
      ...traitsOf({
        health: later.availability().localHealth(instance),
        extent: later.availability().localExtent(instance),
        isHttpDown: isHttpDown(common, instance),
      }),
      ...(later.life().isHandingOver && { isHandingOver: true }),
      ...(overload.readiness.isAnnounced && { isOverloaded: true }),
      floatingSince: floating?.heldSince,
      // keepalived checks only the first worker process.
      hasKeepalived: config.name === instance ? floating?.hasKeepalived : undefined,
    }),
    onView: reactions.viewChanged,
    onPeers: reactions.peersChanged,
  });
}

/** With a single attempt no request fails over, so the connections to a failed web server must stay too. */
function isHttpDown({ config, world }: Common, name: string): true | undefined {
  return config.http.retries.attemptsMax > 1 && world.httpServers.poolOf(name)?.isDown === true
    ? true
    : undefined;
}

export function buildFloating(
  { config, world, later, reactions }: Common,
  isYielding: () => boolean,
): Floating | undefined {
  if (config.sip.floating === undefined) return undefined;
  return new Floating({
    self: config.name,
    world,
    members: () => later.membership().members(),
    isYielding,
    announce: reactions.floatingChanged,
  });
}

export function buildAvailability(
  common: Common,
  membership: Membership,
  calls: CallLimits,
): Availability {
  const { world, reactions } = common;
  return new Availability({
    ...common,
    checkSipServer: (name) => world.sipServers?.check(name),
    isHttpEjected: (name) => world.httpServers.poolOf(name)?.health === 'avoided',
    isHttpDraining: (name) => world.httpServers.poolOf(name)?.isDraining === true,
    isFull: (name) => calls.isFull(name),
    hasHarmfulDifference: () => membership.differences.isHarmful,
    changed: reactions.healthChanged,
  });
}
