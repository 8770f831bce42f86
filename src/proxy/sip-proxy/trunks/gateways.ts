import { splitHostPort } from '../../../protocol/sip/index.ts';
import type { SipNames, SipTransport } from '../arrival.ts';
import type { SipDestination, SipTarget } from '../sip-target.ts';
import { gatewayNames, type Trunk, type Trunks } from './trunks.ts';

/** The DNS resolver and the listeners with which a trunk's gateways are turned into targets. */
export interface GatewayTools {
  readonly names: SipNames;
  readonly ports: {
    resolve(to: SipDestination, seed: string, found: (targets: readonly SipTarget[]) => void): void;
  };
}

/**
 * Resolves all gateways of a trunk (RFC 3263), and returns their addresses in the configured order of preference.
 *
 * @param seed orders the equivalent addresses of one gateway
 */
export function resolveGateways(
  trunk: Trunk,
  seed: string,
  { names, ports }: GatewayTools,
  found: (targets: readonly SipTarget[]) => void,
): void {
  const results: SipTarget[][] = trunk.gateways.map(() => []);
  let pending = results.length;
  if (pending === 0) return found([]);
  for (const [at, gateway] of gatewayNames(trunk).entries()) {
    ports.resolve(destinationOf(gateway, trunk), seed, (targets) => {
      results[at] = targets.map((target) => ({ ...onTrunk(target, trunk, names), gateway }));
      if (--pending === 0) found(withoutRepeats(results.flat()));
    });
  }
}

/**
 * Assigns each target that was not selected by a trunk's name, such as the Contact of a carrier, to the trunk whose sources
 * contain its address. The request then gets that trunk's headers, listener and TLS settings.
 *
 * @param preferred the trunk to choose if several accounts have that address
 */
export function withTrunksOfAddresses(
  targets: readonly SipTarget[],
  trunks: Trunks | undefined,
  names: SipNames,
  preferred?: string,
): readonly SipTarget[] {
  if (trunks === undefined || trunks.all.length === 0) return targets;
  return targets.map((target) => {
    // The target of an in-dialog request already names the trunk of its call.
    const candidates =
      target.trunk === undefined ? trunks.at(target.address) : [trunks.named(target.trunk)];
    const chosen = candidates.filter((it) => it?.name === preferred);
    const [trunk, other] = chosen.length > 0 ? chosen : candidates;
    if (trunk !== undefined && other === undefined) return onTrunk(target, trunk, names);
    const isCarrier = trunk !== undefined || isGateway(target, trunks);
    return isCarrier ? { ...target, isCarrier } : target;
  });
}

export function isGateway(target: SipTarget, trunks: Trunks): boolean {
  return namesOf(target).some((name) => trunks.isGateway(name));
}

/** Returns the spellings that `gateways` may use for a target. */
export function namesOf(target: SipTarget): string[] {
  const { address, port, serverName } = target;
  const withPort = [addressOf(target), `${serverName}:${port}`];
  return port === 5060 || port === 5061
    ? [...withPort, address, uriHost(address), serverName]
    : withPort;
}

/** Returns the `ip:port` of a target. */
export function addressOf({ address, port }: SipTarget): string {
  return `${uriHost(address)}:${port}`;
}

/** Returns the `host` or `host:port` that the carrier expects in a Request-URI. */
export function carrierHost({ domain }: Trunk, gateway: string): string {
  return uriHost(domain ?? gateway);
}

/** Returns the carrier's host for From, To and similar headers, which have no port (RFC 3261 section 19.1.1). */
export function carrierDomain(trunk: Trunk): string {
  return carrierHost(trunk, gatewayNames(trunk)[0] ?? '').replace(/:\d+$/u, '');
}

/** Puts a bare IPv6 address in brackets. */
function uriHost(host: string): string {
  return !host.startsWith('[') && host.indexOf(':') !== host.lastIndexOf(':') ? `[${host}]` : host;
}

function destinationOf(gateway: string, { transport }: Trunk): SipDestination {
  const { host = gateway, port } = splitHostPort(uriHost(gateway)) ?? {};
  return {
    scheme: 'sip',
    host: host.replace(/^\[|\]$/gu, ''),
    port: port === undefined ? undefined : Number(port),
    transport: transport.toUpperCase() as SipTransport,
  };
}

export function onTrunk(target: SipTarget, trunk: Trunk, { listeners }: SipNames): SipTarget {
  const named = listeners.filter(
    ({ name, transport }) =>
      name !== undefined && name === trunk.listener && transport === target.transport,
  );
  const isV6 = target.address.includes(':');
  const listener = (named.find((one) => one.isV6 === isV6) ?? named[0])?.flow;
  return {
    ...target,
    trunk: trunk.name,
    serverName: trunk.tls?.serverName ?? target.serverName,
    ...(listener === undefined ? {} : { listener }),
  };
}

/** Two gateways may resolve to the same address, which must not get the same request twice. */
export function withoutRepeats(targets: readonly SipTarget[]): SipTarget[] {
  const addresses = targets.map(addressOf);
  return targets.filter((target, at) => addresses.indexOf(addressOf(target)) === at);
}
