import { emergencyNumbersOf } from '../base/emergency-numbers.ts';
import type { Config } from '../config/index.ts';
import { isCarrier, localEmergencyNumbers } from '../sip-proxy/trunks/emergency-routes.ts';

/**
 * Returns the lines in which `sailring check` shows the emergency numbers of a site, because the built-in list may lack
 * one or take an extension for one. A file that names no route, country or number gets none.
 */
export function emergencySummary(config: Config): string[] {
  const { sip, trunks, outbound = [] } = config;
  const all = [...emergencyNumbersOf(trunks, sip.emergencyNumbers, sip.country)].sort();
  if (outbound.some((route) => route.trunks.length > 0)) return summaryOfRoutes(all, config);
  const keys = [sip.country, sip.emergencyNumbers, ...trunks.map(({ numbers }) => numbers)];
  if (keys.every((value) => value === undefined)) return [];
  return [`emergency numbers: ${all.join(' ')}; add others to sip.emergencyNumbers`];
}

function summaryOfRoutes(all: readonly string[], config: Config): string[] {
  const local = localEmergencyNumbers(config);
  const isRouted = (number: string): boolean => {
    const listed = config.outbound?.find(({ prefixes }) => prefixes?.includes(number));
    return listed === undefined ? local.has(number) : listed.trunks.length > 0;
  };
  const routed = all.filter(isRouted).join(' ') || 'none';
  const kept = all.filter((number) => !isRouted(number)).join(' ') || 'none';
  const withoutSpare = config.trunks.filter(
    ({ name, gateways, fallback = [] }) =>
      gateways.length > 0 && fallback.length === 0 && !isCarrier(name, config),
  );
  return [
    `emergency numbers that go to the carriers: ${routed}; add others to sip.emergencyNumbers`,
    `emergency numbers that stay in the cluster as extensions: ${kept}`,
    ...withoutSpare.map(
      ({ name }) =>
        `a call to these numbers that names the trunk ${name} tries no other trunk; if ${name} carries emergency calls, give it a fallback`,
    ),
  ];
}
