import type { CountryCode, PhoneNumber } from 'libphonenumber-js/max';
import { numberLibrary } from './number-library.ts';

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
  if (digits.startsWith('+')) return parse(digits)?.number ?? digits;
  return withoutPlus(digits, country, expected === 'digits' || expected === 'e164')?.number;
}

/** Reads digits as a national number, or as an international one that lacks its "+". */
function withoutPlus(
  digits: string,
  country: CountryCode,
  isInternational: boolean,
): PhoneNumber | undefined {
  const national = parse(digits, country);
  const international = parse(`+${digits}`);
  const readings =
    isInternational && !isNorthAmerican(national, digits)
      ? [international, national]
      : [national, international];
  const valid = readings.find((number) => number?.isValid() === true && isFull(number));
  if (valid !== undefined) return valid;
  // The library does not know the ranges that were opened after its release, or those that are reserved for tests.
  if (national?.isPossible() === true && isDialledAs(digits, national, country)) return national;
  return isInternational && international?.isPossible() === true ? international : undefined;

  function isFull(number: PhoneNumber): boolean {
    // Where area codes vary in length, a local number or a long extension may look like a number without its trunk prefix.
    return number !== national || digits.length >= 9 || isDialledAs(digits, number, country);
  }
}

/** North American carriers send domestic callers with ten digits, whatever format they want. */
function isNorthAmerican(number: PhoneNumber | undefined, digits: string): boolean {
  return number?.countryCallingCode === '1' && number.isValid() && number.nationalNumber === digits;
}

/** Writes an E.164 number in a format. A number in another country has no national form, and gets the international one. */
export function fromE164(e164: string, country: CountryCode, format: NumberFormat): string {
  const digits = e164.slice(1);
  if (format === 'e164') return e164;
  if (format === 'digits') return digits;
  const number = format === 'national' ? parse(e164) : undefined;
  if (number?.countryCallingCode === numberLibrary().getCountryCallingCode(country))
    return nationalDigits(number);
  return (internationalPrefix(country) ?? '+') + digits;
}

/** Returns the digits that precede a country code, or undefined if they depend on the carrier, as in Brazil. */
export function internationalPrefix(country: CountryCode): string | undefined {
  const freephone = '80012345678';
  // The type omits that the library has no result for such a country.
  const dialled: string | undefined = parse(`+${freephone}`)?.format('IDD', {
    fromCountry: country,
  });
  return dialled?.replaceAll(/\D/gu, '').slice(0, -freephone.length);
}

function isDialledAs(digits: string, number: PhoneNumber, country: CountryCode): boolean {
  const forms = ['digits', 'national', 'international'] as const;
  return forms.some((format) => fromE164(number.number, country, format) === digits);
}

/** The library omits the trunk prefix of a number whose range it does not know, so that is taken from the country's plan. */
function nationalDigits(number: PhoneNumber): string {
  const digits = number.formatNational().replaceAll(/\D/gu, '');
  if (number.isValid() || digits !== number.nationalNumber) return digits;
  const hasZero = parse(`+${number.countryCallingCode}0${digits}`)?.number === number.number;
  return hasZero ? `0${digits}` : digits;
}

function parse(text: string, defaultCountry?: CountryCode): PhoneNumber | undefined {
  const options = { extract: false, ...(defaultCountry && { defaultCountry }) };
  return numberLibrary().parsePhoneNumberFromString(text, options);
}
