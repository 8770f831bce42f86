import { emergencyNumbersIn } from '../../base/emergency-numbers.ts';
import { toE164 } from '../../base/number-formats.ts';
import { defaultPool } from '../../base/pool.ts';
import { isOwn } from '../arrival.ts';
import { followsAnother } from '../classify.ts';
import { dialledNumber, dialsEmergency } from '../emergency-call.ts';
import { nextHopOf } from '../outgoing/next-hop.ts';
import type { PipelineOptions } from '../ports.ts';
import type { SipRequest, TrunkRoute } from '../request.ts';
import { RuleSubject } from '../rule-subject.ts';
import type { OutboundRoute } from '../settings.ts';
import { dialledTrunk } from './dialled-trunk.ts';
import type { Trunk, Trunks } from './trunks.ts';

/*
 * Chooses the trunks for a server's call: those of the `outbound` route for its number, or the trunk that it names and
 * that trunk's `fallback`. The choice depends only on what a CANCEL repeats, so any peer can follow it. The limits
 * (limits/limit-stage.ts) and the failover (`../outgoing/to-target.ts`) move a request to the next trunk.
 */

/** A shorter number is an extension or a room, unless it is an emergency number or a route lists it. */
const fullNumber = /^(?:\+\d+|\d{7,})$/u;

const ownDigitsMin = 9;

/** Returns the route of a request, or undefined if it takes none, or only the trunk that it names. */
export function routeOf(request: SipRequest, options: PipelineOptions): TrunkRoute | undefined {
  const { trunks } = options;
  if (trunks === undefined || request.sender === undefined || !beginsCall(request))
    return undefined;
  const name = dialledTrunk(request);
  const named = trunks.named(name);
  if (name === undefined)
    return isForCluster(request, options) ? byNumber(request, trunks, options) : undefined;
  if (named?.fallback === undefined || named.fallback.length === 0) return undefined;
  // Several trunks may share one list, which then names each of them.
  return routeThrough(
    [...new Set([named.name, ...named.fallback])],
    `calls to ${named.name}`,
    trunks,
  );
}

/** Returns a request as it goes to the trunk after a position in its route, or undefined if there is none. */
export function onNextTrunk(
  request: SipRequest,
  at = request.route?.at ?? 0,
): SipRequest | undefined {
  const { route } = request;
  if (route === undefined || at + 1 >= route.trunks.length) return undefined;
  return { ...request, route: { ...route, at: at + 1 } };
}

/** Other methods address an account or a resource at one carrier. Only the ACK of a failure has no stamp. */
function beginsCall({ message, recognised }: SipRequest): boolean {
  if (followsAnother(message)) return recognised.stamp === undefined;
  return (
    message.toTag === undefined && (message.method === 'INVITE' || message.method === 'MESSAGE')
  );
}

/** A request for a server, for a phone's flow or for another host has a destination of its own. */
function isForCluster(request: SipRequest, { config, names }: PipelineOptions): boolean {
  const { stamp, flow, nextRoute, requestUri } = request.recognised;
  if (
    (config.outbound?.length ?? 0) === 0 ||
    (stamp ?? flow ?? nextRoute ?? requestUri) !== undefined
  )
    return false;
  const hop = nextHopOf(request);
  return (
    /^(?:tel|urn):/iu.test(request.message.requestUri) || (hop !== undefined && isOwn(names, hop))
  );
}

function byNumber(
  request: SipRequest,
  trunks: Trunks,
  options: PipelineOptions,
): TrunkRoute | undefined {
  const { outbound = [] } = options.config;
  const dialled = dialledNumber(request.message);
  const used = outbound.flatMap((it) => it.trunks).flatMap((name) => trunks.named(name) ?? []);
  const isFull = fullNumber.test(dialled);
  const [prefix, listed] = isFull
    ? longestMatch(outbound, formsOf(dialled, used))
    : [dialled, outbound.find((it) => it.prefixes?.includes(dialled))];
  if (listed?.trunks.length === 0 || selectsPool(request, options)) return undefined;
  if (dialsEmergency(request))
    return routeThrough(forEmergency(dialled, listed, used, outbound), 'emergency calls', trunks);
  return (
    listed &&
    routeThrough(
      listed.trunks,
      prefix === '' ? 'all other numbers' : `the prefix ${prefix}`,
      trunks,
    )
  );
}

/** A server may dial the national form of a number, and may leave the `+` out. */
function formsOf(dialled: string, used: readonly Trunk[]): string[] {
  const country = used.find(({ numbers }) => numbers !== undefined)?.numbers?.country;
  const e164 = country && toE164(dialled, country, 'national');
  return [dialled, e164 ?? dialled.replace(/^(?:00|(?=[1-9]))/u, '+')];
}

function longestMatch(
  outbound: readonly OutboundRoute[],
  forms: readonly string[],
): readonly [prefix: string, route: OutboundRoute | undefined] {
  let best: readonly [string, OutboundRoute | undefined] = [
    '',
    outbound.find((it) => !it.prefixes),
  ];
  for (const route of outbound)
    for (const prefix of route.prefixes ?? [])
      if (prefix.length > best[0].length && forms.some((it) => it.startsWith(prefix)))
        best = [prefix, route];
  return best;
}

/** An emergency call may try every trunk of the routes. Those in a country that has its number come early. */
function forEmergency(
  dialled: string,
  listed: OutboundRoute | undefined,
  used: readonly Trunk[],
  outbound: readonly OutboundRoute[],
): string[] {
  const local = used.filter(({ numbers }) =>
    emergencyNumbersIn(numbers?.country).includes(dialled),
  );
  const general = outbound.find(({ prefixes }) => prefixes === undefined)?.trunks ?? [];
  const nameOf = ({ name }: Trunk): string => name;
  return [
    ...new Set([...(listed?.trunks ?? []), ...local.map(nameOf), ...general, ...used.map(nameOf)]),
  ];
}

/** A call for which the rules select a pool is for our own servers. In the prefix table, that takes a block of numbers, not an area. */
function selectsPool(request: SipRequest, options: PipelineOptions): boolean {
  const keys = options.keys();
  if (!keys.hasSipPools) return false;
  const subject = new RuleSubject(request, keys, options.view());
  return keys.sipPool(Object.assign(subject, { prefixDigitsMin: ownDigitsMin })) !== defaultPool;
}

/** A trunk whose gateways all fail their probes comes last, as such a gateway does. */
function routeThrough(
  names: readonly string[],
  reason: string,
  trunks: Trunks,
): TrunkRoute | undefined {
  const isDown = (name: string): number => {
    const trunk = trunks.named(name);
    return Number(
      trunk === undefined || trunks.healthOf(trunk).every(({ state }) => state === 'down'),
    );
  };
  if (names.length === 0) return undefined;
  return { trunks: names.toSorted((one, other) => isDown(one) - isDown(other)), at: 0, reason };
}
