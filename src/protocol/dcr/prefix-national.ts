/**
 * Warns about national numbers in a prefix table, which match no call from a trunk that delivers E.164. They are neither
 * rejected nor converted, because phones and other trunks may send exactly these digits.
 */
import type { CountryCode } from 'libphonenumber-js/max';
import { numberLibrary } from '../../base/number-library.ts';
import { dcrLimits } from './limits.ts';
import type { RuleError } from './rule-error.ts';

/** @param rows the prefixes without `+` or `00`, each with its digits as `text` */
export function nationalWarnings(
  rows: readonly RuleError[],
  countries: readonly CountryCode[],
): RuleError[] {
  if (countries.length === 0) return [];
  const codes = countries.map((country) => numberLibrary().getCountryCallingCode(country));
  const others = rows.filter(({ text }) => !codes.some((code) => text.startsWith(code)));
  // If some rows begin with a trunk's country code, the spreadsheet has dropped the plus, and short prefixes are foreign.
  const digitsMin = others.length < rows.length ? 9 : 3;
  const suspects = others.filter(({ text }) => text.startsWith('0') || text.length >= digitsMin);
  const warnings: RuleError[] = [];
  for (const row of suspects.slice(0, dcrLimits.prefixLookupsMax)) {
    const { text: digits } = row;
    if (digitsMin > 3 && numberLibrary().isValidPhoneNumber(`+${digits}`)) continue;
    const e164 = countries.map((country) => asNational(digits, country)).find(Boolean);
    const remedy = digits.startsWith('0')
      ? (e164 ?? 'it with "+" and its country code')
      : e164 && `${e164}, or +${digits} if it has its country code`;
    if (remedy === undefined) continue;
    const text = `${digits} looks like a national number, but trunks with "numbers" deliver E.164, so their calls do not match it; write ${remedy}`;
    if (warnings.push({ ...row, text }) === dcrLimits.prefixWarningsMax) break;
  }
  return warnings;
}

/** Returns the E.164 form of digits that begin a national number. The library knows only full numbers, so they are padded. */
function asNational(digits: string, country: CountryCode): string | undefined {
  const { parsePhoneNumberFromString: parse, isPossiblePhoneNumber } = numberLibrary();
  for (let padding = 0; digits.length + padding <= 12; padding++) {
    const number = parse(digits + '3'.repeat(padding), country);
    const isFull = padding === 0 && digits.length >= 9 && !isPossiblePhoneNumber(`+${digits}`);
    if (isFull ? number?.isPossible() : number?.isValid())
      return number!.number.slice(0, number!.number.length - padding);
  }
  return undefined;
}
