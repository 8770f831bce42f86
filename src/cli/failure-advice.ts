import { isDeepStrictEqual } from 'node:util';
import { isRecord } from '../base/is-record.ts';
import { isLoopback } from '../host/config/address.ts';
import { hasSipServers, type Config } from '../host/config/index.ts';
import { findsOthers } from '../host/config/sections/discovery.ts';
import { dnsNamesOf, noInstances } from '../host/config/sections/instances.ts';

/* Says what a valid configuration loses when a host or a server dies, and which key prevents that. */

/** @param written the content of the file without defaults, in which an explicit `false` declines the advice */
export function failureWarnings(config: Config, written: unknown): string[] {
  return probeWarnings(config, written);
}

/** Whether the peers of a cluster send to remote servers without an address that outlives a host. */
export function lacksSharedAddress(config: Config): boolean {
  const { sip, gossip } = config;
  const isCluster = gossip.seeds.length > 0 || findsOthers(gossip.discovery);
  const isOnNetwork = !isLoopback(sip.internal.address);
  return isCluster && isOnNetwork && sip.floating?.internal === undefined && hasRemoteUdp(config);
}

export const lossWithoutSharedAddress =
  "if a host dies, the calls that ring through it and the servers' BYEs for its calls are lost";

function hasRemoteUdp({ sip, instances }: Config): boolean {
  const isListed = instances.list.some((server) => server.sip?.transport === 'udp');
  const isDiscovered = dnsNamesOf(instances).some(({ name, type, port, transport }) =>
    type === 'srv' ? /\._udp\./iu.test(name) : port !== undefined && transport === 'udp',
  );
  const mayRegister = !isDeepStrictEqual(instances.register, noInstances.register);
  return sip.listeners.length > 0 && (isListed || isDiscovered || mayRegister);
}

function probeWarnings(config: Config, written: unknown): string[] {
  const health = isRecord(written) ? written['health'] : undefined;
  const pools = Object.values(config.pools ?? {});
  const isSet =
    (isRecord(health) && 'probeCalls' in health) ||
    pools.some((pool) => pool.health?.probeCalls !== undefined);
  if (isSet || !hasSipServers(config)) return [];
  const limited = [
    config,
    ...config.instances.list,
    ...config.trunks.flatMap(({ limits }) => [
      limits,
      limits?.incoming,
      limits?.outgoing,
      limits?.total,
    ]),
  ];
  const losses = [
    limited.some((each) => each?.callsMax !== undefined) &&
      'they count against callsMax for up to 24 hours',
    [config.sip, ...pools].some(({ lostCalls = 'ignore' }) => lostCalls !== 'ignore') &&
      'lostCalls does not handle them',
  ].filter((text) => text !== false);
  if (losses.length === 0) return [];
  return [
    `without health.probeCalls, the peers can miss that a restarted server has lost its calls, so ${losses.join(', and ')}; set it to true for Asterisk or FreeSWITCH, or else to false and enable session timers on the servers`,
  ];
}
