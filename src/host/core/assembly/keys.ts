import { Affinity } from '../../../cluster/affinity/affinity.ts';
import { KeySelector } from '../../../cluster/affinity/key-selector.ts';
import type { Common } from './inputs.ts';
import type { Parts } from './parts.ts';

/* Builds the parts that derive routing keys, and that keep each active one at its instance. */

export function buildKeySelector({ config, world, reactions }: Common): KeySelector {
  return new KeySelector({
    base: () => world.rules.keys,
    mergesSimilarKeys: () => config.rules.mergeSimilarKeys,
    onChange: reactions.routingChanged,
  });
}

export function buildAffinity(
  common: Common,
  earlier: Pick<Parts, 'dispatcher' | 'state' | 'tables' | 'membership'>,
): Affinity {
  const { config, world, view, later, reactions } = common;
  const { dispatcher, state, tables, membership } = earlier;
  const { epoch } = world;
  return new Affinity({
    ...{ ...common, tables, dispatcher },
    self: { name: config.name, epoch },
    peers: () => [...reactions.peers.keys()],
    isAlive: (peer, started) =>
      started === (peer === config.name ? epoch : reactions.peers.get(peer)?.announced.epoch),
    returnedUnixMs: (name) => later.tracker().history.returnedUnixMs(name),
    isUnverified: (name) => later.audit().isUnverified(name),
    haveClocksDiffered: () => membership.clocks.haveDiffered,
    followsRegistrations: () => common.hasRules() && config.sip.registrationAffinity,
    mayServeHttp: (name) =>
      view().instances.get(name)?.isServer !== true || world.httpServers.poolOf(name) !== undefined,
    isShuttingDown: () => later.life().leftMs > 0,
    isRetiring: (name) => {
      const { status, health, isServer = false } = view().instances.get(name) ?? {};
      const isLeaving = status === 'draining' || status === 'disabled';
      const isOrdered = state.instance(name)?.status === status;
      return isLeaving && !isOrdered && !isServer && health !== 'gone';
    },
  });
}
