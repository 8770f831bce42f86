import { z } from 'zod';
import { canonicalHost, isLoopback, isWildcard, parseHostPort } from '../address.ts';
import type { ListenAddress } from '../address.ts';
import { valueError, type ConfigError } from '../problem.ts';
import { hostPort, ipAddress, type Parsed } from '../values.ts';

export const floating = z.strictObject({
  public: z
    .array(ipAddress)
    .max(8)
    .default([])
    .describe(
      'Floating IP addresses that clients and carriers use. Outgoing SIP leaves from the first one of its address family, through the peer that holds it.',
    ),
  internal: z
    .exactOptional(hostPort)
    .describe(
      'Floating `host:port` that your SIP servers use as their outbound proxy. The inner Record-Route names it instead of one peer.',
    ),
  sendFromInternal: z
    .boolean()
    .exactOptional()
    .describe(
      'Whether UDP requests to your SIP servers leave from the address in `internal` while this host has it, so that ringing calls survive the loss of the host. By default, they do for each server that is seen to accept that address. With `true`, every server must admit it.',
    ),
});

/** Whether any request to a server can leave from the address that the peers share. */
export function maySendFromInternal(settings: Parsed<typeof floating> | undefined): boolean {
  return settings?.internal !== undefined && settings.sendFromInternal !== false;
}

interface FloatingSettings {
  readonly floating?: Parsed<typeof floating>;
  readonly listeners: readonly ListenAddress[];
  readonly internal: ListenAddress;
}

/** Checks that the peer would receive the traffic for each floating address when its host takes that address over. */
export function floatingErrors(sip: FloatingSettings): ConfigError[] {
  return [...publicErrors(sip), ...internalErrors(sip), ...sourceErrors(sip)];
}

function publicErrors({ floating, listeners }: FloatingSettings): ConfigError[] {
  return (floating?.public ?? []).flatMap((address, at) => {
    const path = ['sip', 'floating', 'public', at];
    if (isWildcard(address)) {
      const remedy = 'write the address that keepalived moves between the hosts';
      return [valueError(path, `${address} cannot be a floating address`, remedy)];
    }
    if (listeners.some((listener) => receives(listener, address))) return [];
    const wildcard = address.includes(':') ? "'::'" : '0.0.0.0';
    return [
      valueError(
        path,
        `no SIP listener receives traffic for the floating address ${address}`,
        `set address: ${wildcard} in sip.listeners`,
      ),
    ];
  });
}

function internalErrors({ floating, internal }: FloatingSettings): ConfigError[] {
  const named = parseHostPort(floating?.internal ?? '');
  if (named === undefined) return [];
  const path = ['sip', 'floating', 'internal'];
  if (!isWildcard(internal.address))
    return [
      valueError(
        path,
        `sip.internal listens only on ${internal.address}, so it receives no traffic for ${named.host}`,
        "set sip.internal.address to 0.0.0.0, and sip.internal.advertise to this host's own address and port",
      ),
    ];
  if (named.port === internal.port) return [];
  return [
    valueError(
      path,
      `the floating address has port ${named.port}, but sip.internal listens on port ${internal.port}`,
      'use the same port in both',
    ),
  ];
}

function sourceErrors({ floating }: FloatingSettings): ConfigError[] {
  if (floating?.sendFromInternal !== true) return [];
  if (ipAddress.safeParse(parseHostPort(floating.internal ?? '')?.host).success) return [];
  return [
    valueError(
      ['sip', 'floating', 'sendFromInternal'],
      'sip.floating.sendFromInternal needs an IP address in sip.floating.internal',
      'write the address and port that the peers share there, such as 10.0.0.20:5070',
    ),
  ];
}

/** Checks that a sidecar server can use the floating internal address when another host holds it. */
export function floatingServerErrors(
  sip: FloatingSettings,
  host: string,
  proxyKeep: boolean | undefined,
): ConfigError[] {
  const address = sip.floating?.internal;
  if (address === undefined) return [];
  if (proxyKeep === true)
    return [
      valueError(
        ['application', 'proxyKeep'],
        'application.proxyKeep needs the server to send through its own peer, but sip.floating.internal leads to any peer',
        'remove one of them',
      ),
    ];
  if (!isLoopback(host)) return [];
  return [
    valueError(
      ['application', 'sip', 'host'],
      `a SIP server on the loopback address ${host} cannot reach ${address} on another host`,
      "let the server listen on this host's own address, and write that address here",
    ),
  ];
}

export function receives({ address }: ListenAddress, floatingAddress: string): boolean {
  if (!isWildcard(address)) return canonicalHost(address) === canonicalHost(floatingAddress);
  return address.includes(':') || !floatingAddress.includes(':');
}
