import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import { getExampleNumber, getCountries, type CountryCode } from 'libphonenumber-js/max';
import examples from 'libphonenumber-js/mobile/examples';
import { numberLimits } from '../../src/base/limits.ts';
import {
  fromE164,
  internationalPrefix,
  numberFormats,
  toE164,
} from '../../src/base/number-formats.ts';
import * as reference from './number-formats-reference.ts';

describe('toE164', () => {
  for (const [text, country, expected, result] of [
    ['02079460123', 'GB', 'national', '+442079460123'],
    ['020-7946.0123', 'GB', 'digits', '+442079460123'],
    ['00442079460123', 'GB', 'e164', '+442079460123'],
    ['442079460123', 'GB', 'national', '+442079460123'],
    ['+44(0)2079460123', 'GB', 'e164', '+442079460123'],
    ['07700900123', 'GB', 'digits', '+447700900123'],
    ['447700900123', 'GB', 'digits', '+447700900123'],
    ['12025550123', 'GB', 'national', '+12025550123'],
    ['15555550123', 'GB', 'digits', '+15555550123'],
    ['2025550123', 'US', 'digits', '+12025550123'],
    ['13125550123', 'CN', 'digits', '+13125550123'],
    ['3225551234', 'IT', 'digits', '+3225551234'],
    ['5555550123', 'US', 'national', '+15555550123'],
    ['011442079460123', 'US', 'national', '+442079460123'],
    ['0612345678', 'IT', 'national', '+390612345678'],
    ['+15550123', 'US', 'national', '+15550123'],
    // These digits are a number in Florida and one in Singapore.
    ['6562345678', 'US', 'national', '+16562345678'],
    ['6562345678', 'US', 'digits', '+16562345678'],
    ['6562345678', 'US', 'e164', '+16562345678'],
    // Without a 0, these digits are no German number as people dial it.
    ['33123456789', 'DE', 'e164', '+33123456789'],
  ] as const)
    it(`reads ${text} in ${country}, where ${expected} is expected`, () => {
      assert.equal(toE164(text, country, expected), result);
    });

  it('leaves names, short numbers, emergency numbers and local numbers alone', () => {
    const texts = [
      'alice',
      'anonymous',
      '112',
      '999',
      '911',
      '116117',
      '1001',
      '*98',
      '555x0123456',
    ];
    for (const country of ['GB', 'DE', 'US'] as const)
      for (const text of [...texts, '5550123', '79460123', '+112', ''])
        assert.equal(toE164(text, country, 'national'), undefined, `${text} in ${country}`);
  });

  it('never throws, and returns only E.164', async () => {
    const countries = fc.constantFrom(...getCountries());
    await fc.assert(
      fc.property(fc.stringMatching(/^[+\d(). -]{0,24}$/u), countries, (text, country) => {
        assert.match(toE164(text, country, 'digits') ?? '+1', /^\+\d+$/u);
      }),
    );
  });
});

describe('fromE164', () => {
  it('writes each format, and a foreign number with the international prefix', () => {
    const forms = (e164: string, country: 'GB' | 'US'): string =>
      numberFormats.map((format) => fromE164(e164, country, format)).join(' ');
    assert.equal(
      forms('+442079460123', 'GB'),
      '+442079460123 442079460123 02079460123 00442079460123',
    );
    assert.equal(
      forms('+12025550123', 'GB'),
      '+12025550123 12025550123 0012025550123 0012025550123',
    );
    assert.equal(forms('+12025550123', 'US'), '+12025550123 12025550123 2025550123 01112025550123');
  });

  it('is undone by toE164 for a mobile number of every country', () => {
    // The library writes an international prefix for Hong Kong that it does not read.
    for (const country of getCountries().filter((each) => each !== 'HK')) {
      const { number } = getExampleNumber(country, examples)!;
      for (const format of numberFormats) {
        const text = fromE164(number, country, format);
        if (text.replace('+', '').length >= 7)
          assert.equal(toE164(text, country, format), number, `${text} in ${country}`);
      }
    }
  });
});

describe("the conversions beside the library's plain calls", () => {
  function assertSame(text: string, country: CountryCode): void {
    for (const format of numberFormats) {
      const label = `${text} in ${country} as ${format}`;
      const e164 = reference.toE164(text, country, format);
      assert.equal(toE164(text, country, format), e164, label);
      if (e164 === undefined) continue;
      assert.equal(
        fromE164(e164, country, format),
        reference.fromE164(e164, country, format),
        label,
      );
    }
  }

  it('have the same international prefix for every country', () => {
    for (const country of getCountries())
      assert.equal(internationalPrefix(country), reference.internationalPrefix(country), country);
  });

  it('agree on valid and damaged numbers in every form, at home and abroad', async () => {
    const countries = fc.constantFrom(...getCountries());
    const damage = fc.tuple(fc.nat(12), fc.nat(3), fc.stringMatching(/^\d{0,3}$/u));
    await fc.assert(
      fc.property(countries, countries, damage, (home, other, [at, length, inserted]) => {
        const { countryCallingCode: code, nationalNumber } = getExampleNumber(home, examples)!;
        const digits = nationalNumber.slice(0, at) + inserted + nationalNumber.slice(at + length);
        const abroad = reference.internationalPrefix(other) ?? '00';
        // The same text is read in two countries, so that a cache must keep them apart.
        for (const start of ['', '0', code, `+${code}`, `+${code}0`, abroad + code])
          for (const country of [home, other]) assertSame(start + digits, country);
      }),
      { numRuns: 250 },
    );
  });

  it('agree on arbitrary digits', async () => {
    const countries = fc.constantFrom<CountryCode>('DE', 'GB', 'US', 'IT', 'BR', 'AR', 'RU', 'AG');
    await fc.assert(fc.property(fc.stringMatching(/^\+?\d{6,21}$/u), countries, assertSame), {
      numRuns: 500,
    });
  });

  it('agree on a number that has left the cache', () => {
    assertSame('03023125000', 'DE');
    for (let count = 0; count <= 2 * numberLimits.conversionsRemembered; count++)
      toE164(`+4930${23_000_000 + count}`, 'DE', 'e164');
    assertSame('03023125000', 'DE');
  });
});
