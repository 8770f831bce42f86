import type { Arrival } from '../../sip-proxy/arrival.ts';
import { dialledTrunk, type Dialling } from '../../sip-proxy/trunks/dialled-trunk.ts';
import type { Trunks } from '../../sip-proxy/trunks/trunks.ts';
import type { Outcome } from './explanation.ts';

/** Returns the member of an explanation's source that names its trunk. */
export function sourceTrunk(arrival: Arrival, trunks: Trunks | undefined): { trunk?: string } {
  const trunk = trunks?.from(arrival);
  return trunk === undefined ? {} : { trunk: trunk.name };
}

/**
 * Adds the trunk that a server's request names, and its preferred gateway. A dry run makes no DNS lookups, so the
 * gateway is taken from the results of the probes.
 */
export function withDialledTrunk(
  outcome: Outcome,
  request: Dialling,
  trunks: Trunks | undefined,
): Outcome {
  const trunk = trunks?.named(dialledTrunk(request));
  if (outcome.kind !== 'outside' || trunks === undefined || trunk === undefined) return outcome;
  const health = trunks.healthOf(trunk);
  const preferred = health.find(({ state }) => state !== 'down') ?? health[0];
  return { kind: 'outside', host: preferred?.gateway ?? outcome.host, trunk: trunk.name };
}
