import { isDeepStrictEqual } from 'node:util';
import { isLoopback } from '../host/config/address.ts';
import { hasSipServers, type Config } from '../host/config/index.ts';
import { findsOthers } from '../host/config/sections/discovery.ts';
import { dnsNamesOf, noInstances } from '../host/config/sections/instances.ts';

/* Says what a valid configuration loses when a host or a server dies, and which key prevents that. */

/** Returns a warning if `lostCalls` is set without a decision about the probes that it needs. */
export function probeWarnings(config: Config): string[] {
  const pools = Object.values(config.pools ?? {});
  const isSet = [config, ...pools].some(({ health }) => health?.probeCalls !== undefined);
  const handlesCalls = [config.sip, ...pools].some(
    ({ lostCalls = 'ignore' }) => lostCalls !== 'ignore',
  );
  if (isSet || !handlesCalls || !hasSipServers(config)) return [];
  return [
    'without health.probeCalls, lostCalls can miss that a restarted server has lost its calls; set it to true for Asterisk or FreeSWITCH, or else to false and enable session timers on the servers',
  ];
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
