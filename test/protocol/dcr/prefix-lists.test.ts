import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import type { CountryCode } from 'libphonenumber-js/max';
import {
  formatRuleError,
  formatRuleWarning,
  nationalWarnings,
} from '../../../src/protocol/dcr/index.ts';
import { dcrLimits } from '../../../src/protocol/dcr/limits.ts';
import { prefixesOf } from './prefixes.ts';

/** Returns the errors or warnings of a table at a site whose trunks convert the numbers of these countries. */
function messages(text: string, ...countries: CountryCode[]): string {
  const read = prefixesOf(text);
  if (!read.ok) return read.errors.map(formatRuleError).join('\n');
  const national = nationalWarnings(read.withoutPlus, countries);
  return [...read.warnings, ...national].map(formatRuleWarning).join('\n');
}

function assertReads(text: string, prefixes: string, warning = /^$/): void {
  const read = prefixesOf(text);
  assert.ok(read.ok, messages(text));
  const expected = prefixes.split(' ');
  for (const prefix of expected) assert.equal(read.table.rows.get(prefix)?.pool, 'a', prefix);
  assert.equal(read.table.rows.size, expected.length);
  assert.match(messages(text), warning);
}

describe('a cell of a prefix table', () => {
  for (const [cell, prefixes, warning] of [
    ['202-555-0150', '2025550150'],
    ['202-550-7159', '2025507159'],
    ['+1 202 555-7150', '12025557150'],
    ['+55 11 91234-5678', '5511912345678'],
    ['+49 30 12345-67', '49301234567'],
    ['+7 495 123-45-67', '74951234567'],
    ['+44-20-79', '442079'],
    ['+44 20 7946 0100-199', '4420794601'],
    ['0044 20 7946 0100 – 0119', '44207946010 44207946011'],
    ['+1-202-555-0100-0199', '120255501'],
    ['+44-20-79460100-0199', '4420794601'],
    ['202-555-0100 - 202-555-0199', '20255501'],
    ['442079460100-442079460199', '4420794601'],
    ['+4420 - +4421', '4420 4421'],
    ['020 7946 0109 to 0120', '02079460109 0207946011 02079460120'],
    ['+442079460100..199', '4420794601'],
    ['+44 20 7946 01xx', '4420794601'],
    ['202-555-01XX', '20255501'],
    ['4420*', '4420'],
    ['4420\r\n4421', '4420 4421'],
    ['4420,4421', '4420 4421'],
    ['44, 353; 1', '44 353 1'],
    ['+4420 / +33 +49*', '4420 33 49'],
    ['(202) 555-0150/(415) 555-0150', '2025550150 4155550150'],
    ['+442079460100-199, +4421', '4420794601 4421'],
    ['+49 30 1234500-599', '49301234500599', /^n\.csv:1:1: warning: .*one number.*"to"/],
    ['020 7946 0105-120', '02079460105120', /warning: .*one number/],
    ['+49 30 123456 0-99', '4930123456099', /warning: .*one number/],
    ['4420-4423', '44204423', /warning: .*one number/],
    ['+44 20\n7946 0150', '442079460150', /warning: .*one number.*own row/],
  ] as const)
    it(`reads ${JSON.stringify(cell)}`, () => assertReads(`"${cell}",a`, prefixes, warning));

  for (const [cell, error] of [
    ['+44 20 7946 0199-100', /is not a range/],
    ['+4420 to +44211', /is not a range/],
    ['+442079460100 to +33', /is not a range/],
    ['+49 30 12345-0 to 99', /is not a range/],
    ['+44X0', /wildcard/],
    ['*', /wildcard/],
    ['1XX', /extensions/],
    ['030/1234567', /one number or several/],
    ['+44 20 7946 0150/51', /one number or several/],
    ['+442079460150, 151', /one number or several/],
    ['442,079,460', /the spreadsheet has turned/],
    ['44,0', /the spreadsheet has turned/],
  ] as const)
    it(`rejects ${cell}`, () => {
      assert.match(messages(`"${cell}",a`), /^n\.csv:1:1: error: /);
      assert.match(messages(`"${cell}",a`), error);
    });

  it('covers exactly the numbers of a range', async () => {
    const end = fc.integer({ min: 0, max: 999 });
    const number = (value: number): string => String(value).padStart(3, '0');
    await fc.assert(
      fc.property(end, end, (one, other) => {
        const [first, last] = [Math.min(one, other), Math.max(one, other)];
        const read = prefixesOf(`+${number(first)} to +${number(last)},a`);
        assert.ok(read.ok);
        for (let at = 0; at < 1_000; at++) {
          const isFound: boolean = read.table.rows.longest(number(at), 0, 3) !== undefined;
          assert.equal(isFound, at >= first && at <= last);
        }
      }),
    );
  });

  it('counts each prefix of a range towards the limit', (t) => {
    t.mock.property(dcrLimits, 'prefixesMax', 2);
    assert.match(messages('+441 to +445,a'), /more than 2 prefixes[^\n]*$/);
  });
});

describe('the columns of a prefix table', () => {
  for (const [text, prefixes, warning] of [
    ['From,To,Pool\n+442079460100,+442079460199,a\n+33,,a\n,+49,a', '4420794601 33 49'],
    ['Pool;Range start;Range end\na;442079460100;199', '4420794601'],
    ['Customer number,First number,Last number,Pool\n7,4420,4421,a', '4420 4421'],
    ['prefix_from,prefix_to,pool\n4420,4421,a', '4420 4421'],
    ['Prefix,From,To,Pool\n44,2026-01-01,2026-12-31,a', '44'],
    ['Number,Start,End,Pool\n44,2026-01-01,2026-12-31,a', '44'],
    ['Destination,Start,End,pool\n+4420,0900,1700,a', '4420', /"Destination".*"Start" and "End"/],
    ['Destination,Start,End,pool\n4420,1.1.2026,31.12.2026,a', '4420', /"Destination"/],
    ['From,To,Channels,Pool\n442079460100,442079460199,30,a', '4420794601'],
    ['Range,From,To,pool\n+4420,20240101,20241231,a', '4420', /from the column "Range"/],
    ['From,To,Destination,Pool\n0900,1700,+4420,a', '4420', /"From" and "To" are ignored/],
    ['Start,End,Destination,Pool\n0900,1700,4420,a', '4420', /guess/],
    ['Start,End,Destination,Pool\n09:00,17:00,4420,a', '4420', /guess/],
    ['Pool,Destination,From,To\na,4420,2026-01-01,2026-12-31', '4420', /guess/],
    ['Main line,From,To,Pool\n+33,+4420,+4421,a', '4420 4421'],
    ['From,To,Forward,Pool\n442079460100,442079460199,+442079460000,a', '4420794601'],
    ['From,To,Channels,Pool\n+4420,+4421,30,a', '4420 4421'],
    ['From,To,Pool\nanyone,4420,a', '4420', /guess/],
    ['Customer number,Phone number,Pool\n10045,+4420,a', '4420'],
    ['Order number,Account number,Telephone,Pool\n1,10045678,4420,a', '4420'],
    ['DID,Extension number,Pool\n4420,150,a', '4420'],
    ['Destination,Dialcode,Rate,pool\nLondon,4420,0.012,a', '4420'],
    ['Phone,Since,pool\n4420,2026-01-31,a', '4420'],
    ['Vorwahl;Ort;Zone;pool\n4930;Berlin;7;a', '4930', /"Zone" may have/],
    ['Number of channels,DID,pool\n30,4420,a', '4420'],
    ['Vorwahl;International;pool\n030;4930;a', '4930', /"Vorwahl" may have/],
    ['Tech prefix,Code,pool\n999,4420,a', '999', /"Code" may have/],
    ['Country code,Area,pool\n44,20,a', '44', /"Area" may have/],
    ['NPA,NXX,pool\n202,555,a', '555', /the column "NXX", but that is a guess/],
    ['1,a,4420', '1', /^n\.csv:1:1: warning: .*column 1, but that is a guess/],
    ['44.20,a,0.012\n1.212,a,0.01', '4420 1212'],
    ['prefix,pool\n0.012,a', '12', /:2:1: warning: 0.012 looks like a rate/],
    ['Numbers\n#,pool,prefix\n1,a,+4420\n#2,a,+33', '4420'],
    ['# pool,prefix\na,4420', '4420'],
    ['# pool,prefix\n4420,a', '4420'],
    ['Prefix;From;To;pool\n+4420;100;199;a', '4420', /"From" and "To" are ignored/],
    ['Vorwahl;Von;Bis;pool\n4930;100;199;a', '1', /"Vorwahl" is ignored/],
    ['Phone,Ext,Pool\n4420,150,a', '4420'],
    ['Customer number,Pool\n+4420,a', '4420'],
    ['Customer number,Pool\n10045,a', '10045', /^n\.csv:1:1: warning: .*"Customer number"/],
    ['Prefix active,Pool\n44,a', '44'],
    ['Rate code,Dest,Pool\n101,4420,a', '101', /warning: .*"Rate code".*"Dest"/],
    ['Number,Phone,Pool\n1,+4420,a', '1', /warning: .*"Number".*"Phone".*title "prefix"/],
    ['Customer number,Contact phone,Pool\n+4420,+33,a', '4420', /"Contact phone"/],
  ] as const)
    it(`are found in ${JSON.stringify(text)}`, () => assertReads(text, prefixes, warning));
});

describe('a national number in a prefix table', () => {
  for (const [cell, country, e164] of [
    ['020 7946 0150', 'GB', '442079460150'],
    ['2079460150', 'GB', '442079460150'],
    ['7700900150', 'GB', '447700900150'],
    ['020', 'GB', '4420'],
    ['20794601XX', 'GB', '4420794601'],
    ['(202) 555-0150', 'US', '12025550150'],
    ['415', 'US', '1415'],
    ['06 698', 'IT', '3906698'],
    ['8 495 123-45-67', 'RU', '74951234567'],
  ] as const)
    it(`gets a warning for ${cell} only if a trunk converts numbers`, () => {
      const text = `+33,b\n${cell},a`;
      assert.match(messages(text, country), RegExp(`^n.csv:2:1: warning: .*write \\+${e164}\\b`));
      assert.equal(messages(text), '');
    });

  it('is not suspected in international prefixes', () => {
    assert.equal(messages('+2079460150,a\n00207,a\n33,a\n4930,a', 'GB'), '');
    assert.equal(messages('4420,a\n1202,a\n12025550150,a', 'GB'), '');
    assert.equal(messages('4420,a\n1202,a', 'GB', 'US'), '');
  });

  it('is found in a list that begins with an international number', () => {
    assert.match(messages('"+442079460150, 020 7946 0151",a', 'GB'), /write \+442079460151$/);
  });

  it('is found among international prefixes that have lost their plus', () => {
    assert.match(messages('4420,a\n2079460150,a', 'GB'), /^n\.csv:2:1: /);
  });

  it('is reported a limited number of times', () => {
    const text = Array.from({ length: 50 }, (_, at) => `0207946${at},a`).join('\n');
    assert.equal(messages(text, 'GB').split('\n').length, dcrLimits.prefixWarningsMax);
  });
});

it('warns of a second column with full numbers, whatever its title', () => {
  assert.match(messages('Customer number,Line,Pool\n1234567890,442079460150,a'), /"Line" may have/);
  assert.match(messages('Low,High,Pool\n442079460100,442079460199,a'), /"Low" may have/);
});

describe('a guessed column that cannot hold the prefixes', () => {
  for (const [text, error] of [
    ['X,Y,pool\n4420,0.012,a\n4421,1.5,a', /"Y", but it holds rates/],
    ['X,Enabled,pool\n4420,1,a', /"Enabled", but it holds .*flags/],
    ['X,Y,pool\n4420,31.01.2026,a', /"Y", but it holds dates/],
    [`X,Y,pool\n${'4420,1,a\n'.repeat(30)}`, /"Y", but it holds only the flags/],
    ['X,Y,pool\n4420,6,a\n4421,6,b', /"Y", but that is a guess.*\n.*has the pool b/],
  ] as const)
    it(`is rejected with ${error.source}`, () => {
      assert.match(messages(text), /^n\.csv:1:2: error: /);
      assert.match(messages(text), error);
    });
});
