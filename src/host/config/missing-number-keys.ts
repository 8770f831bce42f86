import { emergencyNumbersIn } from '../../base/emergency-numbers.ts';
import type { Config } from './config.ts';
import { valueError, type ConfigError } from './problem.ts';

/** Returns a warning for each key that a site may need, but whose default must not change the carrier or number of a call. */
export function missingNumberKeys({ sip, trunks, outbound = [] }: Config): ConfigError[] {
  const warnings = trunks.flatMap(({ name, numbers, sources, register }, at) => {
    if (numbers?.prefix === undefined || numbers.incomingPrefix !== undefined) return [];
    if (sources.length === 0 && register === undefined) return [];
    return valueError(
      ['trunks', at, 'numbers', 'prefix'],
      `the prefix of the trunk ${name} is not removed from incoming calls`,
      `set incomingPrefix: '${numbers.prefix}' if the carrier sends it too, or else incomingPrefix: ''`,
    );
  });
  const used = trunks.filter(({ name }) => outbound.some((it) => it.trunks.includes(name)));
  const countries = new Set(used.map(({ numbers }) => numbers?.country));
  const isNational = outbound.some(({ prefixes }) => prefixes?.some((it) => it.startsWith('0')));
  if (sip.country === undefined && (countries.size > 1 || countries.has(undefined) || isNational))
    warnings.push(
      valueError(
        ['outbound'],
        'national numbers may miss their route, and extensions such as 110 may count as emergency numbers',
        'set sip.country to the country in which your servers dial, such as GB',
      ),
    );
  return [...warnings, ...unknownEmergencyNumbers({ sip, trunks })];
}

/** Returns a warning if the built-in list lacks the site's country. Without `sip.country`, that may be any trunk's country. */
function unknownEmergencyNumbers({ sip, trunks }: Pick<Config, 'sip' | 'trunks'>): ConfigError[] {
  if (sip.emergencyNumbers !== undefined) return [];
  const warn = (path: (string | number)[], country: string | undefined): ConfigError[] => {
    if (country === undefined || emergencyNumbersIn(country).length > 0) return [];
    const text = `the emergency numbers of ${country} are not built in, so they may count as extensions`;
    return [valueError(path, text, 'list those that your phones dial in sip.emergencyNumbers')];
  };
  if (sip.country !== undefined) return warn(['sip', 'country'], sip.country);
  return trunks.flatMap(({ numbers }, at) =>
    warn(['trunks', at, 'numbers', 'country'], numbers?.country),
  );
}
