import { emergencyNumbersOf } from '../base/emergency-numbers.ts';
import type { Config } from '../host/config/index.ts';
import { trunkCallLimits } from '../proxy/sip-proxy/limits.ts';
import {
  exemptIncomingNumbers,
  isCarrier,
  localEmergencyNumbers,
} from '../proxy/sip-proxy/trunks/emergency-routes.ts';
import { limitsOf } from '../proxy/sip-proxy/trunks/limits/settings.ts';

/**
 * Returns the lines in which `sailring check` shows the emergency numbers of a site, because the built-in list may lack
 * one or take an extension for one. A file that names no route, country or number gets none.
 */
export function emergencySummary(config: Config): string[] {
  const { sip, trunks, outbound = [] } = config;
  const all = [...emergencyNumbersOf(trunks, sip.emergencyNumbers, sip.country)].sort();
  if (outbound.some((route) => route.trunks.length > 0))
    return [...summaryOfRoutes(all, config), ...summaryOfLimits(config)];
  const keys = [sip.country, sip.emergencyNumbers, ...trunks.map(({ numbers }) => numbers)];
  if (keys.every((value) => value === undefined)) return [];
  return [
    `emergency numbers: ${all.join(' ')}; add others to sip.emergencyNumbers`,
    ...summaryOfLimits(config),
  ];
}

function summaryOfLimits(config: Config): string[] {
  const limits = config.trunks.map((trunk) => limitsOf(trunk, 'incoming'));
  if (limits.every((it) => (it.callsMax ?? it.callsPerSecond) === undefined)) return [];
  const exempt = exemptIncomingNumbers(config);
  const always = [...exempt].sort().join(' ');
  const others = [...localEmergencyNumbers(config)].filter((number) => !exempt.has(number));
  const extra = `, and ${others.sort().join(' ')} for ${trunkCallLimits.extraCallsMax} extra calls`;
  return [
    `emergency numbers that pass a trunk's incoming limits: ${always} always${others.length > 0 ? extra : ''}`,
  ];
}

function summaryOfRoutes(all: readonly string[], config: Config): string[] {
  const local = localEmergencyNumbers(config);
  const isRouted = (number: string): boolean => {
    const listed = config.outbound?.find(({ prefixes }) => prefixes?.includes(number));
    return listed === undefined ? local.has(number) : listed.trunks.length > 0;
  };
  const routed = all.filter(isRouted).join(' ') || 'none';
  const kept = all.filter((number) => !isRouted(number)).join(' ') || 'none';
  const byFate = Map.groupBy(config.trunks, (trunk) => fateAfter(trunk, config));
  return [
    `emergency numbers that take the outbound routes: ${routed}; add others to sip.emergencyNumbers`,
    `emergency numbers that the routes leave to your servers as extensions: ${kept}`,
    ...Array.from(byFate, ([fate, trunks]) => {
      const names = trunks.map(({ name }) => name).join(' or ');
      return `if a call to an emergency number names the trunk ${names} and fails there, it tries ${fate}`;
    }),
  ];
}

function fateAfter({ name, fallback = [] }: Config['trunks'][number], config: Config): string {
  if (isCarrier(name, config)) return 'all trunks of the routes';
  if (fallback.length > 0) return `the fallback ${fallback.join(', ')}, even if the callee is busy`;
  return 'no other trunk; a trunk for emergency calls needs a fallback';
}
