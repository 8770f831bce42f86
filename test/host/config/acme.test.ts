import assert from 'node:assert/strict';
import { it } from 'node:test';
import { acmeLimits } from '../../../src/host/features/acme/limits.ts';
import { parseConfig } from '../../../src/host/config/parse.ts';
import { acmeNamesOf, certificatesOf } from '../../../src/host/config/sections/acme.ts';

const withNames = (...lists: string[][]) => ({
  http: {
    listeners: [
      { address: '0.0.0.0', port: 80 },
      ...lists.map((acme) => ({ port: 0, tls: { acme } })),
    ],
  },
});
const names = (length: number) => Array.from({ length }, (_, at) => `host${at}.example.com`);

function parse(keys: object) {
  const valid = {
    ...withNames(['example.com']),
    acme: { agreeToTerms: true },
    stamps: { keys: [{ id: 'a', secret: 'a secret of this test alone' }] },
    instances: { list: [{ name: 'web', http: '127.0.0.1:3000' }] },
  };
  return parseConfig(JSON.stringify({ ...valid, ...keys }), 'peer.yaml');
}

it('orders one certificate for all spellings of the same names', () => {
  const result = parse(
    withNames(
      ['Example.COM.', 'bücher.example'],
      ['xn--bcher-kva.example', 'example.com', 'example.com'],
    ),
  );
  assert.ok(result.ok);
  assert.deepEqual(acmeNamesOf(result.config), [['xn--bcher-kva.example', 'example.com']]);
});

for (const name of [
  '*.example.com',
  '192.0.2.1',
  'https://example.com',
  'example.com/a',
  'example.com:443',
  'a.example b.example',
  '',
  '-a.test',
  'a%41.test',
])
  it(`rejects the name "${name}"`, () => {
    assert.match(JSON.stringify(parse(withNames([name]))), /is not a DNS name/u);
  });

for (const [keys, text] of [
  [{ acme: undefined }, 'needs your consent'],
  [{ stamps: undefined }, 'encrypts the private keys'],
  [{ acme: { agreeToTerms: true, directory: 'http://ca.example' } }, 'is not an https URL'],
  [{ http: { listeners: [{ tls: { acme: names(1) } }] } }, 'needs an HTTP listener without TLS'],
  [{ http: { listeners: [{}, { tls: { acme: names(1) } }] } }, 'listener on loopback'],
  [withNames(), 'acme has no effect'],
  [withNames(names(acmeLimits.namesMax + 1)), ` ${acmeLimits.namesMax} `],
] as const)
  it(`reports "${text}"`, () => {
    assert.match(JSON.stringify(parse(keys)), new RegExp(text, 'u'));
  });

it('defaults to RSA for the certificates that serve SIP, and obeys a key type', () => {
  const sip = { listeners: [{ transport: 'tls', tls: { acme: names(2) } }] };
  const instances = { list: [{ name: 'pbx', sip: '127.0.0.1:5080', http: '127.0.0.1:3000' }] };
  const web = withNames(names(2).reverse(), ['example.com']);
  const keyTypes = (keyType?: string) => {
    const result = parse({ sip, instances, ...web, acme: { agreeToTerms: true, keyType } });
    assert.ok(result.ok);
    return certificatesOf(result.config).map((it) => it.keyType);
  };
  assert.deepEqual(keyTypes(), ['rsa', 'ecdsa']);
  for (const keyType of ['rsa', 'ecdsa']) assert.deepEqual(keyTypes(keyType), [keyType, keyType]);
});
