import type { SipMessage } from '../../sip/index.ts';
import type { Arrival } from '../../sip-proxy/arrival.ts';
import type { PipelineOptions } from '../../sip-proxy/ports.ts';
import { dialledTrunk, type Dialling } from '../../sip-proxy/trunks/dialled-trunk.ts';
import { orderGateways } from '../../sip-proxy/trunks/gateway-order.ts';
import { trunkOfNewCall } from '../../sip-proxy/trunks/limits/limit-stage.ts';
import type { TrunkAdmission } from '../../sip-proxy/trunks/limits/settings.ts';
import type { GatewayHealth, Trunks } from '../../sip-proxy/trunks/trunks.ts';
import type { Explanation, Outcome } from './explanation.ts';

/** Returns the member of an explanation's source that names its trunk. */
export function sourceTrunk(
  request: SipMessage,
  arrival: Arrival,
  trunks: Trunks | undefined,
): { trunk?: string } {
  const trunk = trunks?.from(arrival, request);
  return trunk === undefined ? {} : { trunk: trunk.name };
}

/**
 * Adds the trunk that a server's request names, and the gateways that it would try. A dry run makes no DNS lookups, so
 * their addresses are taken from the results of the probes.
 */
export function withDialledTrunk(
  outcome: Outcome,
  request: Dialling,
  trunks: Trunks | undefined,
): Outcome {
  const trunk = trunks?.named(dialledTrunk(request));
  if (outcome.kind !== 'outside' || trunks === undefined || trunk === undefined) return outcome;
  const placeOf = ({ gateway, address, state }: GatewayHealth) => ({
    gateway,
    // A gateway that has not been probed is assumed to be written as `ip:port`.
    address: state === 'unknown' ? (address ?? gateway) : address,
  });
  const order = orderGateways(trunks.healthOf(trunk), placeOf, request.message, trunk, trunks);
  const tried = order.slice(0, trunk.failover.attemptsMax).map(({ gateway }) => gateway);
  const [host = outcome.host, ...failover] = new Set(tried);
  return { kind: 'outside', host, trunk: trunk.name, ...(failover.length > 0 && { failover }) };
}

/** Returns the member of an explanation that shows the calls and limits of a new call's trunk. */
export function explainedUsage(
  request: Dialling,
  arrival: Arrival,
  { trunks, trunkAdmission }: Pick<PipelineOptions, 'trunks' | 'trunkAdmission'>,
): Pick<Explanation, 'trunkUsage'> {
  const source = request.sender === undefined ? trunks?.from(arrival, request.message) : undefined;
  const found = trunkOfNewCall({ ...request, trunk: source }, trunks);
  if (found === undefined || trunkAdmission === undefined) return {};
  const { trunk, direction } = found;
  const usage = trunkAdmission.usageOf(trunk, direction);
  return { trunkUsage: { trunk: trunk.name, direction, ...usage } };
}

/** Returns an admission that records nothing. It ignores `callsPerSecond`, whose verdict changes within a second. */
export function dryAdmission(real: TrunkAdmission): TrunkAdmission {
  return {
    usageOf: (trunk, direction) => real.usageOf(trunk, direction),
    admit: ({ trunk, direction, isEmergency }, done) => {
      const { calls, callsMax = Infinity } = real.usageOf(trunk, direction);
      done(calls >= callsMax && !isEmergency ? 'callsMax' : undefined);
    },
  };
}
