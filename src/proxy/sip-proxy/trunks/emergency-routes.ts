import { emergencyNumbersOf, reservedNumbersIn } from '../../../base/emergency-numbers.ts';
import type { OutboundRoute } from '../settings.ts';

/*
 * Separates emergency calls from calls to extensions, which may have the same short numbers. An emergency call may try
 * every trunk of the `outbound` routes, and a call to an extension must never do that. The routes and `sailring check`
 * both use these functions, so that the command prints what the peers do.
 */

/** The configuration keys that decide which calls are emergency calls. */
export interface EmergencySite {
  readonly sip: { readonly country?: string; readonly emergencyNumbers?: readonly string[] };
  readonly outbound?: readonly OutboundRoute[] | undefined;
  readonly trunks: readonly {
    readonly name: string;
    readonly fallback?: readonly string[] | undefined;
    readonly numbers?: { readonly country: string } | undefined;
  }[];
}

/** Matches a prefix that is a block of one site's numbers, and not a country or an area. */
const numberBlock = /^\+?\d{8,}$/u;
/** Matches an extension. In North America, or on a trunk with `numbers`, such a prefix is more likely an area code without its `+`. */
const extension = /^[1-9]\d{2,}$/u;

/** Returns the numbers that are emergency numbers whatever the site's country is. */
export function numbersInAnyCountry({ sip }: EmergencySite): ReadonlySet<string> {
  return new Set(['112', '911', ...(sip.emergencyNumbers ?? [])]);
}

/** Returns the numbers to which no limit of an incoming trunk applies. Others, such as 110 or 112, may be extensions. */
export function exemptIncomingNumbers({ sip }: Pick<EmergencySite, 'sip'>): ReadonlySet<string> {
  return new Set(['911', '999', '000', ...(sip.emergencyNumbers ?? [])]);
}

/**
 * Returns the numbers that take the routes as emergency calls, although no route lists them. Another country's emergency
 * number, such as 110 in Britain, is an extension. If the site's numbers are in doubt, it is not.
 */
export function localEmergencyNumbers(site: EmergencySite): ReadonlySet<string> {
  const { sip, outbound = [], trunks } = site;
  const numbersOf = (some: EmergencySite['trunks']): string[][] =>
    some
      .map(({ numbers }) => numbers?.country ?? sip.country)
      .concat(sip.country ?? [])
      .map((country) => reservedNumbersIn(country));
  const routed = trunks.filter(({ name }) => outbound.some((it) => it.trunks.includes(name)));
  const isInDoubt = numbersOf(routed).some((numbers) => numbers.length === 0);
  const foreign = isInDoubt ? emergencyNumbersOf() : [];
  return new Set([...numbersInAnyCountry(site), ...numbersOf(trunks).flat(), ...foreign]);
}

/**
 * Whether a route sends public numbers to a trunk, directly or as a `fallback`. Any other trunk may lead to a PBX, where
 * a number such as 112 is an extension.
 */
export function isCarrier(trunk: string, site: EmergencySite): boolean {
  const { outbound = [], trunks } = site;
  const emergencyNumbers = localEmergencyNumbers(site);
  const countries = [site.sip.country, ...trunks.map(({ numbers }) => numbers?.country)];
  const hasBareAreaCodes =
    countries.some((country) => country === 'US' || country === 'CA') ||
    trunks.some(({ name, numbers }) => name === trunk && numbers !== undefined);
  const isPublic = (prefix: string): boolean =>
    emergencyNumbers.has(prefix) ||
    !(numberBlock.test(prefix) || (extension.test(prefix) && !hasBareAreaCodes));
  const routed = outbound
    .filter(({ prefixes }) => prefixes?.some(isPublic) ?? true)
    .flatMap((route) => route.trunks);
  return trunks.some(
    ({ name, fallback = [] }) => routed.includes(name) && [name, ...fallback].includes(trunk),
  );
}
