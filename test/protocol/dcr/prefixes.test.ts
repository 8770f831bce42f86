import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import { recordsOf } from '../../../src/base/delimited.ts';
import { lenientText } from '../../../src/base/file-text.ts';
import { formatRuleError, type PoolResult, type Rules } from '../../../src/protocol/dcr/index.ts';
import { dcrLimits } from '../../../src/protocol/dcr/limits.ts';
import { PrefixMap } from '../../../src/protocol/dcr/prefix-map.ts';
import { prefixesOf, withPrefixes } from './prefixes.ts';
import { rulesOf, sip } from './request.ts';

function poolOf(rules: Rules, uri: string, headers = ''): PoolResult {
  return rules.sipPool!(sip(`INVITE ${uri} SIP/2.0\n${headers}`));
}

function shown(text: string): string {
  const read = prefixesOf(text);
  if (!read.ok) return read.errors.map(formatRuleError).join('\n');
  const { rows } = read.table;
  return `${rows.size} rows: 44=${rows.get('44')?.pool} 4420=${rows.get('4420')?.pool}`;
}

describe('a prefix file', () => {
  const files: Record<string, string | Buffer> = {
    'no header': '+44,a\n+4420,b',
    'a BOM and CRLF': Buffer.from('\ufeffprefix,pool\r\n+44,a\r\n+4420,b\r\n'),
    'UTF-16 and tabs': Buffer.from('\ufeffPrefix\tPool\r\n44\ta\r\n4420\tb\r\n', 'utf16le'),
    'no-break spaces and CR': 'Vorwahl;Pool\r+44;a;Ä\r+44\u00a020;b',
    'a sep= line': 'sep=;\n44;a;x,y,z\n4420;b;x,y,z',
    'commas in notes': '44;a;England, Wales\n4420;b;London, City',
    'quotes with line ends': '"44","a","one\n""two"""\n"4420" , "B"',
    'cells that are kept as text': '="+44",a\n"=""+44""",a\n\'+4420,b',
    'typed numbers': '0044,a\n+44 (0)20,b\n(+44) 2\u20130,b\n\u202a+44-20\u202c,b',
    'other columns first': 'id,Pool name,Country code,Prefix\n1,a,44,44\n2,b,44,4420',
    'a title, an empty column and empty rows':
      ',Numbers,2026-01-31\n,,\n,Vorwahl,Pool\n,44,a\n\n,,\n# London\n,4420,b\n',
  };
  for (const [name, file] of Object.entries(files))
    it(`may have ${name}`, () => {
      assert.equal(shown(lenientText(Buffer.from(file))), '2 rows: 44=a 4420=b');
    });

  for (const [text, error] of [
    ['4.42E+11,a', /^n\.csv:1:1: error: the spreadsheet has rounded this prefix to 4\.42E\+11/],
    ['44;a\n4,42E+11;a', /^n\.csv:2:1: .*scientific notation/],
    ['#ERROR!,a\n44.0,a', /^n\.csv:1:1: .*into #ERROR!; format.*\nn\.csv:2:1: .*into 44\.0/],
    ['x44,a\n49,a', /^n\.csv:1:1: error: "x44" is not a prefix/],
    ['44,a,"x\ny"\n+44,b', /^n\.csv:3:1: .*pool b here, but the pool a on line 1/],
    ['44,paris\n45,paris\n46,a', /^n\.csv:1:2: error: unknown pool "paris"; if only [^\n]*$/],
    ['44,a\n,a\n45', /2:1: error: the prefix is missing.*\n.*3:2: error: the pool is missing/],
    ['1234567890123456,a', /is not a prefix; write up to 15 digits/],
    ['prefix,pool\n', /the file has no prefixes/],
    ['x,a\n'.repeat(300), /:201:1: error: further errors [^\n]*$/],
  ] as const)
    it(`is rejected with ${error.source}`, () => assert.match(shown(text), error));

  it('has a limited number of prefixes', (t) => {
    t.mock.property(dcrLimits, 'prefixesMax', 2);
    assert.match(shown('1,a\n2,a\n3,a\n4,a'), /^n\.csv:3:1: .*more than 2 prefixes[^\n]*$/);
  });

  it('is split into the cells that were written, and no text makes the reader throw', async () => {
    const text = fc.string({ unit: fc.constantFrom(...Array.from('a4+,;"\' \t\r\n\\#=')) });
    const table = fc.array(fc.array(text, { minLength: 1 }), { minLength: 1 });
    await fc.assert(
      fc.property(table, text, (rows, noise) => {
        const lines = rows.map((cells) => cells.map((it) => `"${it.replaceAll('"', '""')}"`));
        const read = [...recordsOf(lines.join('\r\n'), ',')].slice(0, rows.length);
        assert.deepEqual(
          read.map(({ cells }) => cells),
          rows.map((cells) => cells.map((it) => it.trim())),
        );
        prefixesOf(noise);
      }),
    );
  });
});

describe('a prefix table', () => {
  const table = '+44,a\n+4420,b\n020,b\n91,a';
  const rules = withPrefixes(table);
  for (const [uri, pool] of [
    ['sip:+441615550100@x', 'a'],
    ['sips:+442079460000@x;user=phone', 'b'],
    ['tel:+44-20-7946-0000;npdi', 'b'],
    ['SIP:%2B44%32079460000@x', 'b'],
    ['sip:+442079460000;npdi;rn=+4416@x', 'b'],
    ['sip:442079460000@x', 'b'],
    ['sip:00442079460000@x', 'b'],
    ['sip:02079460000@x', 'b'],
    ['sip:+4@x', null],
    ['sip:911@x', null],
    ['sip:4420-room-one@x', null],
    ['sip:44.20.79.146', null],
    ['urn:service:sos', null],
  ] as const)
    it(`gives ${uri} the pool ${pool}`, () => assert.equal(poolOf(rules, uri), pool));

  it('finds the same prefix as a search through all of them', async () => {
    const digits = (maxLength: number) =>
      fc.string({ unit: fc.constantFrom('0', '1', '9'), minLength: 1, maxLength, size: 'max' });
    await fc.assert(
      fc.property(
        fc.uniqueArray(digits(15), { maxLength: 60, size: 'max' }),
        digits(9),
        (prefixes, rest) => {
          const map = new PrefixMap<string>();
          for (const prefix of prefixes) map.add(prefix, prefix);
          for (const number of [rest, ...prefixes.map((prefix) => prefix + rest)]) {
            const [longest] = prefixes
              .filter((it) => number.startsWith(it))
              .sort()
              .reverse();
            assert.equal(map.longest(`+${number}@`, 1, number.length + 1), longest);
          }
        },
      ),
    );
  });

  it('applies only if no rule selects a pool, in every key scheme', () => {
    const byHeader = rulesOf(
      '<user-centric-rules><sip-pools><header name="P"><match>.+</match></header></sip-pools></user-centric-rules>',
    );
    const both = withPrefixes(table, byHeader).inScheme!('merged');
    assert.deepEqual([poolOf(both, 'sip:+441@x', 'P: b'), poolOf(both, 'sip:+441@x')], ['b', 'a']);
  });
});
