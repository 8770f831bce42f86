import { emergencyNumbersIn } from '../../base/emergency-numbers.ts';
import { valueError, type ConfigError } from './problem.ts';

/* Finds the keys about telephone numbers that a site lacks, and for which no default can be right. */

/** The keys that say how a site writes and routes telephone numbers. */
export interface NumberKeys {
  readonly sip: { readonly country?: string; readonly emergencyNumbers?: readonly string[] };
  readonly outbound?: readonly { readonly trunks: readonly string[] }[] | undefined;
  readonly trunks: readonly {
    readonly name: string;
    readonly sources: readonly unknown[];
    readonly register?: unknown;
    readonly numbers?: {
      readonly country: string;
      readonly prefix?: string;
      readonly incomingPrefix?: string;
    };
  }[];
}

/** Returns an error for each missing key without which an outbound call may reach the wrong party. */
export function missingRouteKeys({ sip, trunks, outbound = [] }: NumberKeys): ConfigError[] {
  const routed = trunks.filter(({ name }) => outbound.some((it) => it.trunks.includes(name)));
  if (routed.length === 0) return [];
  const countries = new Set(routed.map(({ numbers }) => numbers?.country));
  if (sip.country !== undefined || (countries.size === 1 && !countries.has(undefined)))
    return unknownEmergencyNumbers({ sip, trunks }, routed);
  return [
    valueError(
      ['outbound'],
      'the routes need a country, because national numbers could take the wrong trunk, and an extension such as 110 could reach the police',
      'set sip.country to the country in which your servers dial, such as GB',
    ),
  ];
}

/** Returns a warning for each missing key that affects no route. */
export function missingNumberKeys({ sip, trunks }: NumberKeys): ConfigError[] {
  const warnings = trunks.flatMap(({ name, numbers, sources, register }, at) => {
    if (numbers?.prefix === undefined || numbers.incomingPrefix !== undefined) return [];
    if (sources.length === 0 && register === undefined) return [];
    return valueError(
      ['trunks', at, 'numbers', 'prefix'],
      `the prefix of the trunk ${name} is not removed from incoming calls`,
      `set incomingPrefix: '${numbers.prefix}' if the carrier sends it too, or else incomingPrefix: ''`,
    );
  });
  return [...warnings, ...unknownEmergencyNumbers({ sip, trunks })];
}
/** Returns a problem if the built-in list lacks the site's country. Without `sip.country`, that may be any trunk's country. */
function unknownEmergencyNumbers({ sip, trunks }: NumberKeys, relevant = trunks): ConfigError[] {
  if (sip.emergencyNumbers !== undefined) return [];
  const check = (path: (string | number)[], country: string | undefined): ConfigError[] => {
    if (country === undefined || emergencyNumbersIn(country).length > 0) return [];
    const text = `the emergency numbers of ${country} are not built in, so they may count as extensions`;
    return [valueError(path, text, 'list those that your phones dial in sip.emergencyNumbers')];
  };
  if (sip.country !== undefined) return check(['sip', 'country'], sip.country);
  return relevant.flatMap((trunk) =>
    check(['trunks', trunks.indexOf(trunk), 'numbers', 'country'], trunk.numbers?.country),
  );
}
