import type { CountryCode } from 'libphonenumber-js/max';
import { z } from 'zod';
import {
  internationalPrefix,
  isCountry,
  numberFormats,
  type NumberPlan,
} from '../../../base/number-formats.ts';
import type { KeyPath } from '../problem.ts';
import type { Resolver } from '../resolve.ts';
import { pattern, type Parsed, type Resolved } from '../values.ts';

export const trunkNumbers = z.strictObject({
  country: z
    .string()
    .describe('Two-letter ISO 3166 code of the country whose national numbers the trunk carries.'),
  format: z
    .enum(numberFormats)
    .default('e164')
    .describe('Format of the numbers that the carrier receives, and usually sends.'),
  callerFormat: z
    .enum(numberFormats)
    .exactOptional()
    .describe(
      "Format of the caller's number in From, P-Asserted-Identity and similar headers. Defaults to `format`.",
    ),
  prefix: pattern(
    /^[\d*#]{1,16}$/u,
    'is not a prefix; write up to 16 of the characters 0-9 * # in quotes',
  )
    .exactOptional()
    .describe("The carrier's technical prefix, which precedes the number in the Request-URI."),
  incomingPrefix: pattern(
    /^[\d*#]{0,16}$/u,
    'is not a prefix; write up to 16 of the characters 0-9 * # in quotes',
  )
    .exactOptional()
    .describe('Technical prefix to remove from the Request-URI and To of incoming calls.'),
});

type NumberSettings = Parsed<typeof trunkNumbers>;
export type TrunkNumbersConfig = Resolved<NumberSettings, NumberPlan>;

export function resolveNumbers(
  settings: NumberSettings,
  path: KeyPath,
  resolver: Resolver,
): TrunkNumbersConfig {
  const { format, callerFormat = format } = settings;
  const country = settings.country.toUpperCase();
  if (!isCountry(country)) {
    const remedy =
      country === 'UK' ? 'write GB' : 'write its two-letter code, such as GB, DE or US';
    resolver.reject([...path, 'country'], `"${settings.country}" is not a country`, remedy);
  } else if ([format, callerFormat].includes('international') && !internationalPrefix(country)) {
    resolver.reject(
      [...path, format === 'international' ? 'format' : 'callerFormat'],
      `${country} has several international prefixes`,
      "use the format digits, and set prefix to your carrier's international prefix",
    );
  }
  return { ...settings, country: country as CountryCode, callerFormat };
}
