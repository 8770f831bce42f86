/** States the conversions of `number-formats.ts` with the library's plain calls, without any cache or shortcut. */
import {
  getCountryCallingCode,
  parsePhoneNumberFromString,
  type CountryCode,
  type PhoneNumber,
} from 'libphonenumber-js/max';
import type { NumberFormat } from '../../src/base/number-formats.ts';

export function toE164(
  text: string,
  country: CountryCode,
  expected: NumberFormat,
): string | undefined {
  const digits = text.replaceAll(/[-.() ]/gu, '');
  if (!/^\+?\d{7,20}$/u.test(digits)) return undefined;
  if (digits.startsWith('+')) return parse(digits)?.number ?? digits;
  return withoutPlus(digits, country, expected === 'digits' || expected === 'e164')?.number;
}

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
  if (national?.isPossible() === true && isDialledAs(digits, national, country)) return national;
  return isInternational && international?.isPossible() === true ? international : undefined;

  function isFull(number: PhoneNumber): boolean {
    return number !== national || digits.length >= 9 || isDialledAs(digits, number, country);
  }
}

function isNorthAmerican(number: PhoneNumber | undefined, digits: string): boolean {
  return number?.countryCallingCode === '1' && number.isValid() && number.nationalNumber === digits;
}

export function fromE164(e164: string, country: CountryCode, format: NumberFormat): string {
  const digits = e164.slice(1);
  if (format === 'e164') return e164;
  if (format === 'digits') return digits;
  const number = format === 'national' ? parse(e164) : undefined;
  if (number?.countryCallingCode === getCountryCallingCode(country)) return nationalDigits(number);
  return (internationalPrefix(country) ?? '+') + digits;
}

export function internationalPrefix(country: CountryCode): string | undefined {
  const freephone = '80012345678';
  const dialled: string | undefined = parse(`+${freephone}`)?.format('IDD', {
    fromCountry: country,
  });
  return dialled?.replaceAll(/\D/gu, '').slice(0, -freephone.length);
}

function isDialledAs(digits: string, number: PhoneNumber, country: CountryCode): boolean {
  const forms = ['digits', 'national', 'international'] as const;
  return forms.some((format) => fromE164(number.number, country, format) === digits);
}

function nationalDigits(number: PhoneNumber): string {
  const digits = number.formatNational().replaceAll(/\D/gu, '');
  if (number.isValid() || digits !== number.nationalNumber) return digits;
  const hasZero = parse(`+${number.countryCallingCode}0${digits}`)?.number === number.number;
  return hasZero ? `0${digits}` : digits;
}

function parse(text: string, defaultCountry?: CountryCode): PhoneNumber | undefined {
  const options = { extract: false, ...(defaultCountry && { defaultCountry }) };
  return parsePhoneNumberFromString(text, options);
}
