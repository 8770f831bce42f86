import { emergencyNumbersIn } from '../../base/emergency-numbers.ts';
import { toE164, type NumberPlan } from '../../base/number-formats.ts';
import { defaultPool } from '../../base/pool.ts';
import { isOwn } from '../arrival.ts';
import { followsAnother } from '../classify.ts';
import { dialledNumber, dialsEmergency } from '../emergency-call.ts';
import { nextHopOf } from '../outgoing/next-hop.ts';
import type { PipelineOptions } from '../ports.ts';
import type { SipRequest, TrunkRoute } from '../request.ts';
import { RuleSubject } from '../rule-subject.ts';
import type { OutboundRoute } from '../settings.ts';
import { dialledTrunk, namedTrunk } from './dialled-trunk.ts';
import type { Trunk, Trunks } from './trunks.ts';

/*
 * Chooses the trunks for a server's call: those of the `outbound` route for its number, or the trunk that it names and
 * that trunk's `fallback`. The limits (limits/limit-stage.ts) and the failover (`../outgoing/to-target.ts`) move a request
 * to the next trunk. Any peer finds the same route for the CANCEL, with the exceptions in `../outgoing/follow-invite.ts`.
 */

/** A shorter number is an extension or a room, unless it is an emergency number or a route lists it. */
const fullNumber = /^(?:\+\d+|\d{7,})$/u;

/** A prefix of this length is a block of the site's own numbers. A shorter one is a country or an area, where others live too. */
const ownDigitsMin = 9;

/** Returns the route of a request, or undefined if it takes none, or only the trunk that it names. */
export function routeOf(request: SipRequest, options: PipelineOptions): TrunkRoute | undefined {
  const { trunks } = options;
  if (trunks === undefined || request.sender === undefined || !beginsCall(request))
    return undefined;
  if (isRoutedByNumber(request, options)) return byNumber(request, trunks, options);
  const named = trunks.named(dialledTrunk(request));
  if (named?.fallback === undefined || named.fallback.length === 0) return undefined;
  return routeThrough([named.name], `calls to ${named.name}`, trunks, named.numbers?.country);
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

/** Whether `outbound` applies. A request for a trunk, a server, a phone's flow or another host has a destination of its own. */
export function isRoutedByNumber(request: SipRequest, { config, names }: PipelineOptions): boolean {
  if ((config.outbound?.length ?? 0) === 0 || request.sender === undefined) return false;
  const { stamp, flow, nextRoute, requestUri } = request.recognised;
  if ((stamp ?? flow ?? nextRoute ?? requestUri ?? namedTrunk(request)) !== undefined) return false;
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
  // The route for all other numbers comes first, because the servers are in its country.
  const trunksOf = (routes: readonly OutboundRoute[]): Trunk[] =>
    routes.flatMap((it) => it.trunks).flatMap((name) => trunks.named(name) ?? []);
  const general = trunksOf(outbound.filter(({ prefixes }) => prefixes === undefined));
  const used = [...general, ...trunksOf(outbound)];
  const domestic = general.length > 0 ? general : used;
  const country = domestic.find(({ numbers }) => numbers !== undefined)?.numbers?.country;
  const [prefix, listed] = fullNumber.test(dialled)
    ? longestMatch(outbound, formsOf(dialled, country), request)
    : [dialled, outbound.find((it) => it.prefixes?.includes(dialled))];
  if (listed?.trunks.length === 0) return undefined;
  if (dialsEmergency(request))
    return routeThrough(
      forEmergency(dialled, listed, general, used),
      'emergency calls',
      trunks,
      country,
    );
  if (listed === undefined || selectsPool(request, options)) return undefined;
  const reason = prefix === '' ? 'all other numbers' : `the prefix ${prefix}`;
  return routeThrough(listed.trunks, reason, trunks, country);
}

/** A server may dial the national form of a number, and may leave the `+` out. */
function formsOf(dialled: string, country: NumberPlan['country'] | undefined): string[] {
  const e164 = country && toE164(dialled, country, 'national');
  return [dialled, e164 ?? dialled.replace(/^(?:00|(?=[1-9]))/u, '+')];
}

/** An emergency number in `prefixes` stands only for itself. */
function longestMatch(
  outbound: readonly OutboundRoute[],
  forms: readonly string[],
  { emergencyNumbers }: SipRequest,
): readonly [prefix: string, route: OutboundRoute | undefined] {
  let best: readonly [string, OutboundRoute | undefined] = [
    '',
    outbound.find((it) => !it.prefixes),
  ];
  for (const route of outbound)
    for (const prefix of route.prefixes?.filter((it) => emergencyNumbers?.has(it) !== true) ?? [])
      if (prefix.length > best[0].length && forms.some((it) => it.startsWith(prefix)))
        best = [prefix, route];
  return best;
}

/** An emergency call may try every trunk of the routes. Those that may be in a country with its number come early. */
function forEmergency(
  dialled: string,
  listed: OutboundRoute | undefined,
  general: readonly Trunk[],
  used: readonly Trunk[],
): string[] {
  const local = used.filter((trunk) =>
    trunk.numbers === undefined
      ? general.includes(trunk)
      : emergencyNumbersIn(trunk.numbers.country).includes(dialled),
  );
  return [...(listed?.trunks ?? []), ...[...local, ...used].map(({ name }) => name)];
}

/** A call for which the rules select a pool is for our own servers. */
function selectsPool(request: SipRequest, options: PipelineOptions): boolean {
  const keys = options.keys();
  if (!keys.hasSipPools) return false;
  const subject = new RuleSubject(request, keys, options.view());
  return keys.sipPool(Object.assign(subject, { prefixDigitsMin: ownDigitsMin })) !== defaultPool;
}

/** Appends the `fallback` of each trunk. A trunk whose gateways all fail their probes comes last, as such a gateway does. */
function routeThrough(
  names: readonly string[],
  reason: string,
  trunks: Trunks,
  country: TrunkRoute['country'],
): TrunkRoute | undefined {
  const isDown = (name: string): number => Number(trunks.failsProbes(name));
  if (names.length === 0) return undefined;
  const all = new Set([...names, ...names.flatMap((name) => trunks.named(name)?.fallback ?? [])]);
  return {
    trunks: [...all].sort((one, other) => isDown(one) - isDown(other)),
    at: 0,
    reason,
    country,
  };
}
