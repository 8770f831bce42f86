import { isIPv6 } from 'node:net';
import type { Counters } from '../../../base/counters.ts';
import type { Log } from '../../../base/log.ts';
import { isWildcard } from '../../config/address.ts';
import { sipDnsLimits } from './limits.ts';
import type { Config } from '../../config/index.ts';
import type { SipTransport } from '../../../proxy/sip-proxy/arrival.ts';
import { SipResolver } from './sip-resolver.ts';

export interface OutgoingResolverParts {
  readonly config: Config;
  readonly counters: Counters;
  readonly log: Log<'error'>;
  /** Lowers `sipDnsLimits.lookupsRunningMax` when file descriptors are scarce. */
  readonly lookupsMax?: number;
  /** Returns monotonic time in ms. */
  readonly now: () => number;
}

/**
 * Creates the resolver for outgoing SIP requests, limited to the transports and address families of this peer's
 * listeners.
 */
export function createOutgoingResolver({
  config,
  counters,
  log,
  now,
  lookupsMax = Infinity,
}: OutgoingResolverParts): SipResolver {
  const { listeners, dns } = config.sip;
  const outside = listeners.filter(({ type }) => type !== 'internal');
  const usable = outside.filter(
    ({ transport, advertisedTransport }) =>
      transport !== 'ws' && transport !== 'wss' && advertisedTransport === undefined,
  );
  return new SipResolver({
    ...dns,
    limits: { lookupsRunningMax: Math.min(sipDnsLimits.lookupsRunningMax, lookupsMax) },
    transports: new Set(usable.map(({ transport }) => transport.toUpperCase() as SipTransport)),
    families: [...new Set(usable.flatMap(({ address }) => familiesOf(address)))],
    counters,
    now,
    defect: (error) =>
      log.error(
        { err: error },
        'dropped an outgoing SIP request after an internal error; please report this as a bug',
      ),
  });
}

/** Returns the address families that a socket bound to this address can send to. The IPv6 wildcard is dual-stack. */
function familiesOf(address: string): readonly (4 | 6)[] {
  if (!isIPv6(address)) return [4];
  return isWildcard(address) ? [6, 4] : [6];
}
