import { emergencyNumbersIn } from '../../../base/emergency-numbers.ts';
import { defaultPool } from '../../../base/pool.ts';
import { viewOfPool } from '../../../cluster/view/index.ts';
import { HeaderId } from '../../../protocol/sip/index.ts';
import { isOwn } from '../arrival.ts';
import { followsAnother } from '../classify.ts';
import { dialledNumber, dialsEmergency } from '../emergency-call.ts';
import { nextHopOf } from '../outgoing/next-hop.ts';
import type { PipelineOptions } from '../ports.ts';
import type { SipRequest, TrunkRoute } from '../request.ts';
import { RuleSubject } from '../rule-subject.ts';
import type { OutboundRoute } from '../settings.ts';
import { dialledTrunk, namedTrunk } from './dialled-trunk.ts';
import {
  isCarrier,
  localEmergencyNumbers,
  numbersInAnyCountry,
  type EmergencySite,
} from './emergency-routes.ts';
import { RouteTable } from './route-table.ts';
import { hostIn, isSameHost, rangeOf } from './translation/user-parts.ts';
import type { Trunk, Trunks } from './trunks.ts';

/*
 * Chooses the trunks for a server's call: those of the `outbound` route for its number, or the trunk that it names and
 * that trunk's `fallback`. The limits (limits/limit-stage.ts) and the failover (`../outgoing/to-target.ts`) move a request
 * to the next trunk. Any peer finds the same route for the CANCEL, with the exceptions in `../outgoing/follow-invite.ts`.
 */

/** A prefix of this length is a block of the site's own numbers. A shorter one is a country or an area, where others live too. */
export const ownDigitsMin = 9;

/** Returns the route of a request, or undefined if it takes none, or only the trunk that it names. */
export function routeOf(request: SipRequest, options: PipelineOptions): TrunkRoute | undefined {
  const { trunks } = options;
  if (trunks === undefined || request.sender === undefined || !beginsCall(request))
    return undefined;
  if (isRoutedByNumber(request, options)) return byNumber(request, trunks, options);
  const name = dialledTrunk(request);
  return name === undefined ? undefined : byName(name, request, trunks, options);
}

/** Returns the trunks after a position for which an emergency call may give up a trunk that is only slow. A spare might reject it. */
export function alternativesTo(at: number, route: TrunkRoute | undefined): readonly string[] {
  const { trunks = [], sparesAt = 0 } = route ?? {};
  return trunks.slice(at + 1, at < sparesAt ? sparesAt : undefined);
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

function byName(
  name: string,
  request: SipRequest,
  trunks: Trunks,
  options: PipelineOptions,
): TrunkRoute | undefined {
  const own = routeThrough(
    [name],
    `calls to ${name}`,
    trunks,
    trunks.named(name)?.numbers?.country,
  );
  const spares = hasSpares(name, request, options)
    ? (byNumber(request, trunks, options)?.trunks ?? [])
    : [];
  const all = [...new Set([...own.trunks, ...spares])];
  return all.length > 1 ? { ...own, trunks: all, sparesAt: own.trunks.length } : undefined;
}

/** Whether a call that names a trunk is an emergency call, which may go on to the trunks of the routes. */
function hasSpares(name: string, request: SipRequest, options: PipelineOptions): boolean {
  if (!dialsEmergency(request)) return false;
  const site = siteOf(options);
  const dialled = dialledNumber(request.message);
  // The service URN has no number, and is never an extension.
  if (dialled === '' || isCarrier(name, site)) return true;
  // A mistyped name in a dial plan must not block an emergency call.
  return options.trunks?.named(name) === undefined && numbersInAnyCountry(site).has(dialled);
}

function byNumber(
  request: SipRequest,
  trunks: Trunks,
  options: PipelineOptions,
): TrunkRoute | undefined {
  const { outbound, sip } = options.config;
  const table = RouteTable.of(outbound);
  const dialled = dialledNumber(request.message);
  const first = trunks.named(table.allTrunks.find((name) => trunks.named(name) !== undefined));
  // Without `sip.country`, a configuration is valid only if all trunks of the routes have the same country.
  const country = sip.country ?? first?.numbers?.country;
  const { prefix, route: listed } = table.longestMatch(dialled, country, request.emergencyNumbers);
  if (first === undefined || listed?.trunks.length === 0) return undefined;
  if (listed === undefined ? isLocalEmergency(request, options) : dialsEmergency(request)) {
    const trunksOf = (names: readonly string[]): Trunk[] =>
      names.flatMap((name) => trunks.named(name) ?? []);
    const [general, used] = [trunksOf(table.generalTrunks), trunksOf(table.allTrunks)];
    const names = forEmergency(dialled, listed, general, used, siteOf(options));
    return routeThrough(names, 'emergency calls', trunks, country);
  }
  if (listed === undefined || selectsPool(request, options)) return undefined;
  const reason = prefix === '' ? 'all other numbers' : `the prefix ${prefix}`;
  return routeThrough(listed.trunks, reason, trunks, country);
}

/** Whether a call dials an emergency number of the site, and not that of another country. */
export function isLocalEmergency(request: SipRequest, options: PipelineOptions): boolean {
  if (!dialsEmergency(request)) return false;
  const emergencyNumbers = localEmergencyNumbers(siteOf(options));
  return dialsEmergency({ message: request.message, emergencyNumbers });
}

function siteOf({ config: { sip, outbound }, trunks }: PipelineOptions): EmergencySite {
  return { sip, outbound, trunks: trunks?.all ?? [] };
}

/** An emergency call may try every trunk of the routes. Those that may be in a country with its number come early. */
function forEmergency(
  dialled: string,
  listed: OutboundRoute | undefined,
  general: readonly Trunk[],
  used: readonly Trunk[],
  site: EmergencySite,
): string[] {
  const local = used.filter((trunk) =>
    trunk.numbers === undefined
      ? general.includes(trunk)
      : emergencyNumbersIn(trunk.numbers.country).includes(dialled),
  );
  // A PBX comes after the carriers, because its extension with this number would answer the call.
  const isPbx = (name: string): number => Number(!isCarrier(name, site));
  const names = [...local, ...used].map(({ name }) => name);
  return [...(listed?.trunks ?? []), ...names.sort((one, other) => isPbx(one) - isPbx(other))];
}

/**
 * A call for which the rules select a pool is for our own servers. A rule that names pools after domains also yields a
 * peer's address, which is no pool. Any other unknown pool keeps its 404, because a rule may bar numbers that way.
 */
function selectsPool(request: SipRequest, options: PipelineOptions): boolean {
  const keys = options.keys();
  if (request.decided?.pool !== undefined) return true;
  if (!keys.hasSipPools) return false;
  const subject = new RuleSubject(request);
  const pool = keys.sipPool(Object.assign(subject, { prefixDigitsMin: ownDigitsMin }));
  if (typeof pool !== 'string' || viewOfPool(options.view(), pool)) return pool !== defaultPool;
  const { message } = request;
  const to = hostIn(message, ...rangeOf(message, HeaderId.to));
  return !isSameHost(pool, to?.text) && !isSameHost(pool, nextHopOf(request)?.hostPort);
}

/** Appends the `fallback` of each trunk. A trunk whose gateways all fail their probes comes last, as such a gateway does. */
export function routeThrough(
  names: readonly string[],
  reason: string,
  trunks: Trunks,
  country: TrunkRoute['country'],
): TrunkRoute {
  const isDown = (name: string): number => Number(trunks.failsProbes(name));
  const all = new Set([...names, ...names.flatMap((name) => trunks.named(name)?.fallback ?? [])]);
  return {
    trunks: [...all].sort((one, other) => isDown(one) - isDown(other)),
    at: 0,
    reason,
    country,
  };
}
