import { Edits, messageOf, type SipMessage } from '../../../protocol/sip/index.ts';
import type { Arrival } from '../../../proxy/sip-proxy/arrival.ts';
import type { PipelineOptions, StageServices } from '../../../proxy/sip-proxy/ports.ts';
import { dialledTrunk, type Dialling } from '../../../proxy/sip-proxy/trunks/dialled-trunk.ts';
import { orderGateways } from '../../../proxy/sip-proxy/trunks/gateway-order.ts';
import { carrierDomain } from '../../../proxy/sip-proxy/trunks/gateways.ts';
import { trunkCallLimits } from '../../../proxy/sip-proxy/limits.ts';
import { trunkOfNewCall } from '../../../proxy/sip-proxy/trunks/limits/limit-stage.ts';
import {
  otherDirection,
  type TrunkAdmission,
} from '../../../proxy/sip-proxy/trunks/limits/settings.ts';
import { partyFields } from '../../../proxy/sip-proxy/trunks/translation/fields.ts';
import {
  translateIncoming,
  translateOutgoing,
} from '../../../proxy/sip-proxy/trunks/translation/parties.ts';
import { asRouted } from '../../../proxy/sip-proxy/trunks/translation/translation.ts';
import { hostIn, setPart } from '../../../proxy/sip-proxy/trunks/translation/user-parts.ts';
import type { GatewayHealth, Trunk, Trunks } from '../../../proxy/sip-proxy/trunks/trunks.ts';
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
  { trunks, accounts }: Pick<PipelineOptions, 'trunks' | 'accounts'>,
): Outcome {
  const trunk = trunks?.named(dialledTrunk(request));
  if (outcome.kind !== 'outside' || trunks === undefined || trunk === undefined) return outcome;
  const placeOf = ({ gateway, address, state }: GatewayHealth) => ({
    gateway,
    // A gateway that has not been probed is assumed to be written as `ip:port`.
    address: state === 'unknown' ? (address ?? gateway) : address,
  });
  const registrar =
    request.message.method === 'REGISTER'
      ? undefined
      : accounts?.bindings.forCallsOf(trunk.name, request.sender ?? '')?.target.gateway;
  const rankOf = ({ gateway, state }: GatewayHealth): number =>
    Number(gateway !== registrar || state === 'down');
  const order = orderGateways(trunks.healthOf(trunk), placeOf, request.message, trunk, trunks).sort(
    (one, other) => rankOf(one) - rankOf(other),
  );
  const tried = order.slice(0, trunk.failover.attemptsMax).map(({ gateway }) => gateway);
  const [host = outcome.host, ...failover] = new Set(tried);
  const { route } = request;
  return {
    kind: 'outside',
    host,
    trunk: trunk.name,
    ...(failover.length > 0 && { failover }),
    ...(route && { route: { reason: route.reason, trunks: route.trunks } }),
  };
}

/** Returns the member of an explanation that shows the calls and limits of a new call's trunk. */
export function explainedUsage(
  request: Dialling,
  arrival: Arrival,
  { trunks, trunkAdmission }: Pick<PipelineOptions, 'trunks'> & StageServices,
): Pick<Explanation, 'trunkUsage'> {
  const source = request.sender === undefined ? trunks?.from(arrival, request.message) : undefined;
  const found = trunkOfNewCall({ ...request, trunk: source }, trunks);
  if (found === undefined || trunkAdmission === undefined) return {};
  const { trunk, direction } = found;
  const usage = trunkAdmission.usageOf(trunk, direction);
  return { trunkUsage: { trunk: trunk.name, direction, ...usage } };
}

/** Returns the members of an explanation that show the registration of an initial request's trunk, and its numbers. */
export function explainedAccount(
  request: Dialling,
  arrival: Arrival,
  { trunks, accounts }: Pick<PipelineOptions, 'trunks' | 'accounts'>,
): Pick<Explanation, 'trunkRegistration' | 'trunkBorder' | 'numbers'> {
  const { message, sender } = request;
  const trunk =
    sender === undefined ? trunks?.from(arrival, message) : trunks?.named(dialledTrunk(request));
  if (trunk === undefined || message.toTag !== undefined) return {};
  const { registration, border } = accounts?.statusOf(trunk) ?? {};
  const converted = translated(request, trunk);
  const valueOf = (each: SipMessage, field: string): string =>
    field === 'Request-URI' ? each.requestUri : each.headers(field).join(', ');
  const numbers = ['Request-URI', 'From', 'To', ...Object.keys(partyFields).map(titleOf)]
    .map((field) => ({ field, before: valueOf(message, field), after: valueOf(converted, field) }))
    .filter(({ before, after }) => before !== after);
  return {
    ...(registration && { trunkRegistration: registration }),
    ...(border !== undefined && { trunkBorder: border }),
    ...(numbers.length > 0 && { numbers }),
  };
}

function translated(request: Dialling, trunk: Trunk): SipMessage {
  const { message, sender, route } = request;
  const edits = new Edits(message);
  const routedHost = route && hostIn(message, message.uriStart, message.uriEnd);
  setPart(edits, routedHost, carrierDomain(trunk));
  if (sender === undefined) translateIncoming(edits, message, trunk);
  else translateOutgoing(edits, message, asRouted(trunk, request), routedHost?.text);
  return messageOf(edits.toBuffer());
}

function titleOf(field: string): string {
  return field.replaceAll(/\bid$|\b\w/gu, (text) => text.toUpperCase());
}

/** Returns an admission that records nothing. It ignores `callsPerSecond`, whose verdict changes within a second. */
export function dryAdmission(
  real: TrunkAdmission,
  rejected: (trunk: string) => void,
): TrunkAdmission {
  return {
    usageOf: (trunk, direction) => real.usageOf(trunk, direction),
    renew: () => undefined,
    admit: ({ trunk, direction, urgency }, done) => {
      const { calls, callsMax = Infinity } = real.usageOf(trunk, direction);
      const total = calls + real.usageOf(trunk, otherDirection[direction]).calls;
      const free = Math.min(callsMax - calls, (trunk.limits?.total?.callsMax ?? Infinity) - total);
      const extra = urgency === undefined ? 0 : trunkCallLimits.extraCallsMax;
      if (free + extra > 0 || urgency === 'exempt') return done(undefined);
      rejected(trunk.name);
      done('callsMax');
    },
  };
}
