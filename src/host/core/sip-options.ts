import { BoundedCache } from '../../base/bounded-cache.ts';
import { dialogLimits } from '../../cluster/calls/limits.ts';
import { isAlone, livingPeers, type ClusterView } from '../../cluster/view/index.ts';
import { poolHealth } from '../config/index.ts';
import { TransactionMemory } from '../../protocol/sip/index.ts';
import { Shedding } from '../../proxy/overload/shedding.ts';
import { sipNames, type ListenerNames } from '../../proxy/sip-proxy/arrival.ts';
import { isApplicationFlow } from '../../proxy/sip-proxy/flows/flow-id.ts';
import { InstanceWindows } from '../../proxy/overload/sip-windows.ts';
import { readReturnPath, readUnverified } from '../../proxy/sip-proxy/rewrite/return-path.ts';
import type { PipelineOptions } from '../../proxy/sip-proxy/ports.ts';
import { throughRegistrant } from '../../proxy/sip-proxy/trunks/account/registered-path.ts';
import type { ClusterNode } from './cluster-node.ts';
import { throughHolder } from './floating.ts';
import { sipEventsOf, type SipParts } from './sip-events.ts';

/**
 * Builds the options of the SIP pipeline, which are all that it knows of its peer.
 *
 * @param aliases further `host:port` names of this peer, besides `sip.aliases`
 */
export function sipOptionsOf(
  parts: SipParts,
  listeners: readonly ListenerNames[],
  aliases: readonly string[],
): PipelineOptions & { readonly windows: InstanceWindows } {
  const { node, features, delivery, pipeline } = parts;
  const { config, world, membership, affinity, calls, presence } = node;
  const { counters, clock, sip: sockets } = world;
  const { name, sip } = config;
  const allListeners = [...listeners, ...(world.sipServers?.listeners ?? [])];
  const windows = windowsOf(node);
  counters.windows.set('sip', () => windows.sizes());
  const shedding = new Shedding({
    retryAfterSeconds: sip.overload.retryAfterSeconds,
    load: sockets.load,
    emergencyNumbers: () => pipeline()?.emergencyNumbers,
    isAlone: () => isAlone(node.view()),
    isMajorityOverloaded: () => node.overload.readiness.isMajorityOverloaded,
    now: clock.now,
  });
  const ports = throughRegistrant(delivery.ports(), name);
  const names = sipNames(name, sip.publicAddress, [...sip.aliases, ...aliases], allListeners);
  return {
    windows,
    names: world.sipServers ? { ...names, ofPeers: internalAddressesOf(node) } : names,
    stamper: node.stamper,
    counters,
    config,
    algorithm: node.algorithm,
    view: node.view,
    keys: () => node.keySelector.keys,
    now: clock.now,
    schedule: clock.schedule,
    memory:
      world.memory ??
      new TransactionMemory(undefined, (kind, entries) =>
        counters.count('transactions_forgotten', kind, entries),
      ),
    callCounts: calls.counts,
    callsAtServers: new BoundedCache(dialogLimits.callsMax),
    keyOverrides: affinity.keyOverrides,
    tracked: trackedOf(node),
    shedding,
    events: sipEventsOf(parts),
    trunks: features.trunks.table,
    accounts: features.trunks.accounts,
    presence,
    peer: {
      ...presence.own,
      isOfApplication: (arrival) =>
        isApplicationFlow(arrival.flow) || sockets.isApplication(arrival),
      isUnready: () => node.isUnready,
      acceptsCalls: (instance) =>
        world.sipServers?.healthOf(instance) === 'up' && !calls.isFull(instance),
      signsWithOtherKey: (peer) => membership.signsWithUnknownKey(peer),
    },
    ports: node.floating === undefined ? ports : throughHolder(ports, node.floating, listeners),
  };
}

function windowsOf(node: ClusterNode): InstanceWindows {
  const { config, world } = node;
  const { counters, clock, sip: sockets } = world;
  return new InstanceWindows({
    view: node.view,
    clock,
    notify: (peer, message) => node.messenger.notify(peer, message),
    isCongested: () => sockets.load.isCongested,
    hasOverloadedPeer: (instance) => node.overload.readiness.isAvoided(instance),
    ownLagMs: () => sockets.load.waitMs,
    isEnabled: () => config.sip.overload.windows,
    statuses: (instance) => poolHealth(config, node.view().instances.get(instance)?.pool).statuses,
    isAuthentic: (response) => readReturnPath(response, node.stamper) !== undefined,
    isForThisPeer: ({ topVia }) =>
      topVia !== undefined && readUnverified(topVia).ingressPeer === config.name,
    onInviteDelay: (instance, ms) => counters.requests.of(instance).inviteDelays.add(ms / 1_000),
  });
}

/** Lets the pipeline read the tables of calls and routing keys. */
function trackedOf(node: ClusterNode): PipelineOptions['tracked'] {
  const { affinity, dialogs } = node;
  return {
    hasCall: (call) => dialogs.has(call),
    instancesWithInvite: (call, invite) =>
      [...node.view().instances.keys()].filter((it) => node.tracker.of(it).hasInvite(call, invite)),
    instanceOfDialog: (call, dialog) =>
      [...node.view().instances.keys()].find((it) => node.tracker.of(it).hasDialog(call, dialog)),
    holderOf: (digest) => affinity.holderOf(digest),
    keyStateAt: (instance, digest) => affinity.shared.stateAt(instance, digest),
    settledKeyStateAt: (instance, digest) => affinity.shared.settledStateAt(instance, digest),
    hasOtherCall: (instance, digest, call) => {
      const { calls = 0 } = affinity.keys.get(instance)?.get(digest, node.world.clock.now()) ?? {};
      return calls > Number(node.tracker.of(instance).get(call) !== undefined);
    },
    soleClientAt: (instance, digest) =>
      affinity.shared.instanceKeys.registrationOf(instance, digest)?.soleClient,
    keepersOf: (instance) => node.tables.keepersOf(instance),
  };
}

/** Lists the peers' `sip.internal` addresses. On loopback, a peer of one host may have the address of another host's server. */
function internalAddressesOf({ view, membership }: ClusterNode): () => ReadonlySet<string> {
  let known: { view: ClusterView; addresses: Set<string> } | undefined;
  return () => {
    if (known?.view === view()) return known.addresses;
    const peers = livingPeers(membership.members()).map(({ announced }) => announced);
    known = { view: view(), addresses: new Set(peers.map((it) => it.sipInternal.toLowerCase())) };
    for (const server of peers.flatMap((it) => it.applications)) known.addresses.delete(server);
    return known.addresses;
  };
}
