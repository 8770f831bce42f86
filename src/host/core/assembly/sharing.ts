import type { Presence } from '../../../cluster/presence/index.ts';
import { SharedTables } from '../../../cluster/tables/index.ts';
import { SipLogs } from '../../../observability/diagnostics/logs/sip-logs.ts';
import { SharedState } from '../shared-state.ts';
import type { Common } from './inputs.ts';

/* Builds the parts through which the peers share their state, their tables and their logs. */

export function buildState(common: Common): SharedState {
  const { world, later, reactions } = common;
  return new SharedState({
    ...common,
    random: world.random,
    store: world.stateStore,
    gossip: later.membership,
    onFlags: reactions.ownFlagsChanged,
    onRules: (rules) => world.rules.activate(rules?.text),
    onPolicy: reactions.routingChanged,
    onInstances: reactions.instanceEntriesChanged,
    onPins: reactions.pinsChanged,
  });
}

export function buildTables(common: Common, presence: Presence): SharedTables {
  const { config, instance, view, hasJoined, reactions } = common;
  const { application } = config;
  const hasSipServer = application.kind === 'upstream' && application.sip !== undefined;
  return new SharedTables({
    ...common,
    self: {
      name: config.name,
      instance,
      isSelfContained: !hasSipServer && config.instance === undefined,
    },
    isActive: (peer) => {
      if (peer === config.name) return hasJoined();
      const isJoining = reactions.peers.get(peer)?.announced.status === 'joining';
      return !isJoining && view().unavailable.get(peer)?.cause !== 'suspected';
    },
    awayPeers: () => presence.awayPeers(),
    isResuming: presence.own.isResuming,
    onCopied: reactions.tablesCopied,
  });
}

export function buildSipLogs({ config, world, links }: Common): SipLogs | undefined {
  const { records: outputs = {}, epoch, clock, counters } = world;
  if (outputs.access === undefined && outputs.calls === undefined) return undefined;
  return new SipLogs({ self: { name: config.name, epoch }, outputs, clock, counters, links });
}
