import { Counters } from '../../base/counters.ts';
import { formatHostPort } from '../../base/network.ts';
import { defaultPool } from '../../base/pool.ts';
import { announcementTags, ownLevel } from '../../cluster/view/index.ts';
import type { Config } from '../../host/config/index.ts';
import { Core } from '../../host/core/core.ts';
import { stubs, type Gossip, type World } from '../../host/core/world.ts';
import {
  formatRuleError,
  withPrefixTable,
  type NumberResolver,
  type Rules,
} from '../../protocol/dcr/index.ts';
import type { KnownPeer } from '../../observability/diagnostics/explain/index.ts';
import { createEnumResolver, createOutgoingResolver } from '../../host/io/dns/index.ts';
import { loadPrefixes, loadRules } from '../../host/io/rules/index.ts';
import { listenerNames, viaTransports } from '../../host/io/sip/listener-names.ts';
import { KeyDeriver } from '../../cluster/routing/routing-key.ts';
import { uriReader } from '../../cluster/routing/rule-subjects.ts';
import { flowLetters } from '../../proxy/sip-proxy/flows/flow-id.ts';

/** An instance that the user names on the command line. */
export interface OfflineMember {
  readonly name: string;
  readonly weight: number;
  readonly pool?: string | undefined;
}

type Member = ReturnType<Gossip['members']>[number];

const ignore = (): undefined => undefined;
const hourMs = 3_600_000;

/**
 * Builds the core of a peer without sockets, so that `explain` can route a request by a configuration file alone. The
 * peer has no calls, leases or pins, and all members are ready and healthy. Rejects if the rules have errors.
 *
 * @param others the members besides the peer itself and the remote servers of its configuration
 */
export async function createOfflinePeer(
  config: Config,
  others: readonly OfflineMember[],
): Promise<KnownPeer> {
  const { name: self, sip } = config;
  const counters = new Counters();
  const resolver = config.rules.enum && createEnumResolver(config.rules.enum, counters);
  const [rules, prefixes] = [await rulesOf(config, resolver), await loadPrefixes(config)];
  const keys = new KeyDeriver(prefixes ? withPrefixTable(rules, prefixes.table, uriReader) : rules);
  const numberKnown = (number: string): Promise<void> =>
    resolver?.whenKnown(number) ?? Promise.resolve();
  const tags = new Map(others.map((other) => [other.name, tagsOf(other)]));
  const members = (): Member[] =>
    [...tags].map(([name, own]) => ({
      name,
      address: name,
      port: 0,
      state: 'alive',
      incarnation: 0,
      tags: own,
    }));
  const own = sip.internal.advertise ?? formatHostPort(sip.internal.address, sip.internal.port);
  const isV6 = sip.internal.address.includes(':');
  const timers = new Set<() => void>();
  let nowMs = 0;
  const schedule = (_atMs: number, callback: () => void): (() => void) => {
    timers.add(callback);
    return () => timers.delete(callback);
  };
  // `explain` only records what the routing pipeline would send, so the functions that do I/O are never called and are
  // omitted.
  const core = new Core(config, {
    ...stubs,
    epoch: 0,
    random: () => 0,
    counters,
    clock: { now: () => nowMs, unixMs: () => 0, originMs: 0, schedule, after: schedule },
    rules: { ...stubs.rules, keys, numberKnown },
    gossip: { ...stubs.gossip, members, setTags: (mine: Member['tags']) => tags.set(self, mine) },
    links: {
      setPeers: ignore,
      sendNote: ignore,
      sendTables: () => false,
      ask: (_asks: unknown, done: () => void): void => done(),
      isUp: () => true,
      isSilent: () => false,
      isCongested: () => false,
      hasEnded: () => false,
    },
    sip: {
      isApplication: () => true,
      // The timer of a trunk's registration starts with a lookup. It never completes, so no REGISTER is sent.
      resolve: ignore,
      load: { isOverloaded: false, isCongested: false, waitMs: 0, isStale: () => false },
      stalls: { isResuming: () => false },
    },
    sipServers: {
      localAddress: own,
      transport: 'UDP',
      listeners: [{ type: 'internal', transport: 'UDP', advertised: own, own, isV6 }],
      setServers: ignore,
      check: ignore,
      closedPortOf: ignore,
      signsOfLife: ignore,
      respondedElsewhere: ignore,
      takesRelayed: () => false,
      acceptsSentBy: () => true,
      healthOf: () => 'up',
    },
    advertised: () => ({ link: `${self}:0`, sipInternal: `${self}:5060` }),
  } as unknown as World);
  const dns = createOutgoingResolver({ config, counters, log: stubs.log, now: () => nowMs });
  await new Promise<void>((done) => core.features.trunks.sources.start(dns.lookUpSource, done));
  core.features.trunks.sources.stop();
  core.sip.start(
    sip.listeners.map((listener, at) => ({
      ...listenerNames(listener, listener.port, sip.publicAddress),
      flow: `${flowLetters[viaTransports[listener.advertisedTransport ?? listener.transport]]}${at}`,
    })),
    sip.listeners.map(({ address, port }) => formatHostPort(address, port)),
  );
  core.life.joined();
  core.tables.setPeers([]);
  // Advance the simulated clock and fire the timer that rebuilds the ring. Then advance the clock again, past the
  // period in which a changed ring counts as still converging. A peer without neighbours does not take that for a stall.
  nowMs = hourMs;
  for (const fire of [...timers]) if (timers.delete(fire)) fire();
  nowMs += hourMs;
  return core.explainable()!;
}

async function rulesOf(
  { rules: { file } }: Config,
  numbers: NumberResolver = { resolve: (number) => number },
): Promise<Rules | undefined> {
  if (file === undefined) return undefined;
  // A plug-in that fails returns no routing key, which the explanation shows.
  const loaded = await loadRules(file, { uris: uriReader, numbers }, ignore);
  if (!loaded.ok) throw new Error(loaded.errors.map(formatRuleError).join('\n'));
  return loaded.rules;
}

function tagsOf({ name, weight, pool = defaultPool }: OfflineMember): Member['tags'] {
  return announcementTags({
    level: ownLevel,
    epoch: 0,
    status: 'ready',
    weight,
    ...(pool === defaultPool ? {} : { pool }),
    link: `${name}:0`,
    sipInternal: `${name}:5060`,
    sipTransport: 'UDP',
    applications: [],
  });
}
