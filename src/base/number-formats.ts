import type { CountryCode, PhoneNumber } from 'libphonenumber-js/core';
import { BoundedCache } from './bounded-cache.ts';
import { numberLimits } from './limits.ts';
import { numberLibrary, parseNumber } from './number-library.ts';
import { own } from './own-text.ts';

/*
 * Converts telephone numbers between E.164 and the formats that carriers expect. A text that is not certainly a full
 * telephone number is never converted: a name, an extension, a local number without its area code, or a short code.
 * Emergency numbers are short codes in every country.
 */

/** For a London number in Britain: `+442079460123`, `442079460123`, `02079460123` and `00442079460123`. */
export const numberFormats = ['e164', 'digits', 'national', 'international'] as const;
export type NumberFormat = (typeof numberFormats)[number];

/** The country of a trunk's national numbers, and the formats of the callee's and the caller's number. */
export interface NumberPlan {
  readonly country: CountryCode;
  readonly format: NumberFormat;
  readonly callerFormat: NumberFormat;
}

/** The shortest full numbers have seven digits. The longest text is an international prefix and 15 digits (ITU-T E.164). */
const fullNumber = /^\+?\d{7,20}$/u;

/** A call repeats its numbers in several fields and messages. An empty text stands for "no full number". */
const conversions = new BoundedCache<string>(numberLimits.conversionsRemembered);

/** The digits that precede a number in one country. */
interface Prefixes {
  readonly callingCode: string;
  readonly international: string | undefined;
}

/** Has at most one entry for each country that the library knows, because the library throws for any other. */
const prefixesByCountry = new Map<CountryCode, Prefixes>();

export function isCountry(code: string): code is CountryCode {
  return numberLibrary().isSupportedCountry(code);
}

/**
 * Returns a number in E.164, or undefined if the text is not a full telephone number.
 *
 * @param expected the sender's format. It decides if the digits make both an international number and a national one that
 *   is not written as people dial it.
 */
export function toE164(
  text: string,
  country: CountryCode,
  expected: NumberFormat,
): string | undefined {
  // RFC 3966 section 5.1.1: visual separators have no meaning.
  const digits = text.replaceAll(/[-.() ]/gu, '');
  if (!fullNumber.test(digits)) return undefined;
  if (digits.startsWith('+'))
    return remembered(digits, () => parseNumber(digits)?.number ?? digits);
  const isInternational = expected === 'digits' || expected === 'e164';
  const e164 = remembered(
    `${country}${isInternational ? '+' : ' '}${digits}`,
    () => withoutPlus(digits, country, isInternational)?.number ?? '',
  );
  return e164 === '' ? undefined : e164;
}

function remembered(cacheKey: string, convert: () => string): string {
  let result = conversions.get(cacheKey);
  if (result === undefined) conversions.set(cacheKey, (result = own(convert())));
  return result;
}

/** Reads digits as a national number, or as an international one that lacks its "+". */
function withoutPlus(
  digits: string,
  country: CountryCode,
  isInternational: boolean,
): PhoneNumber | undefined {
  const national = parseNumber(digits, country);
  const valid = national && isFullAndValid(digits, national, country) ? national : undefined;
  if (valid && (!isInternational || isNorthAmerican(valid, digits))) return valid;
  // No country code begins with 0, and the library is slow to reject one.
  const international = digits.startsWith('0') ? undefined : parseNumber(`+${digits}`);
  if (international?.isValid() === true) return international;
  return (
    valid ?? possibleOf(digits, country, national, isInternational ? international : undefined)
  );
}

/** Where area codes vary in length, a local number or a long extension may look like a number without its trunk prefix. */
function isFullAndValid(digits: string, number: PhoneNumber, country: CountryCode): boolean {
  return number.isValid() && (digits.length >= 9 || isDialledAs(digits, number, country));
}

/** The library does not know the ranges that were opened after its release, or those that are reserved for tests. */
function possibleOf(
  digits: string,
  country: CountryCode,
  national: PhoneNumber | undefined,
  international: PhoneNumber | undefined,
): PhoneNumber | undefined {
  if (national?.isPossible() === true && isDialledAs(digits, national, country)) return national;
  return international?.isPossible() === true ? international : undefined;
}

/** North American carriers send domestic callers with ten digits, whatever format they want. */
function isNorthAmerican(number: PhoneNumber, digits: string): boolean {
  return number.countryCallingCode === '1' && number.nationalNumber === digits;
}

/** Writes an E.164 number in a format. A number in another country has no national form, and gets the international one. */
export function fromE164(e164: string, country: CountryCode, format: NumberFormat): string {
  const digits = e164.slice(1);
  if (format === 'e164') return e164;
  if (format === 'digits') return digits;
  const { callingCode, international = '+' } = prefixesOf(country);
  // No country code is the start of another (ITU-T E.164).
  const isDomestic = format === 'national' && digits.startsWith(callingCode);
  const national = isDomestic ? remembered(`national ${e164}`, () => nationalDigits(e164)) : '';
  return national || international + digits;
}

/** Returns the digits that precede a country code, or undefined if they depend on the carrier, as in Brazil. */
export function internationalPrefix(country: CountryCode): string | undefined {
  return prefixesOf(country).international;
}

export function callingCodeOf(country: CountryCode): string {
  return prefixesOf(country).callingCode;
}

function prefixesOf(country: CountryCode): Prefixes {
  return prefixesByCountry.getOrInsertComputed(country, lookUpPrefixes);
}

function lookUpPrefixes(country: CountryCode): Prefixes {
  const freephone = '80012345678';
  // The type omits that the library has no result for a country with several international prefixes.
  const dialled: string | undefined = parseNumber(`+${freephone}`)?.format('IDD', {
    fromCountry: country,
  });
  return {
    callingCode: numberLibrary().getCountryCallingCode(country),
    international: dialled?.replaceAll(/\D/gu, '').slice(0, -freephone.length),
  };
}

function isDialledAs(digits: string, number: PhoneNumber, country: CountryCode): boolean {
  const forms = ['digits', 'international', 'national'] as const;
  return forms.some((format) => fromE164(number.number, country, format) === digits);
}

/** Returns a number as people dial it within its country, or an empty text if the library cannot read it. */
function nationalDigits(e164: string): string {
  const number = parseNumber(e164);
  if (number === undefined) return '';
  const digits = number.formatNational().replaceAll(/\D/gu, '');
  if (digits !== number.nationalNumber || number.isValid()) return digits;
  // The library omits the trunk prefix of a number whose range it does not know, so that is taken from the country's plan.
  const hasZero = parseNumber(`+${number.countryCallingCode}0${digits}`)?.number === number.number;
  return hasZero ? `0${digits}` : digits;
}
