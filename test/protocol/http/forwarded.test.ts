import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import { Counters } from '../../../src/base/counters.ts';
import { httpLimits } from '../../../src/protocol/http/limits.ts';
import {
  clientOrigin,
  endToEndRequestHeaders,
  type ForwardedHop,
  forwardedLines,
  HeaderBlock,
} from '../../../src/protocol/http/index.ts';

const proxy: ForwardedHop = {
  remoteAddress: '10.0.0.2',
  isTls: false,
  isTrusted: true,
  host: 'shop.example',
};

/** What the application is told: addresses, scheme, port, host, Forwarded. */
function told(lines: string, hop: Partial<ForwardedHop> = {}): readonly (string | undefined)[] {
  const received = HeaderBlock.checked(lines.replaceAll('\n', '\r\n'));
  const headers = HeaderBlock.read(forwardedLines(received, { ...proxy, ...hop }));
  assert.ok(headers !== undefined);
  const names = ['for', 'proto', 'port', 'host'].map((name) => `x-forwarded-${name}`);
  return [...names, 'forwarded'].map((name) => headers.get(name));
}

interface Row {
  readonly says: string;
  readonly hop?: Partial<ForwardedHop>;
  readonly told: readonly [
    addresses: string,
    scheme: string,
    port: string,
    host: string | undefined,
    forwarded: string,
  ];
}

const client = '192.0.2.7, 10.0.0.2';
const asked = ';proto=https;host="shop.example"';
const both = `for=192.0.2.7${asked}, for=10.0.0.2`;
const ends = 'X-Forwarded-For: 192.0.2.7\nX-Forwarded-Proto: https\n';

const rows: Readonly<Record<string, Row>> = {
  'ends TLS and says no port': {
    says: ends,
    told: [client, 'https', '443', 'shop.example', both],
  },
  'ends TLS at another port': {
    says: ends,
    hop: { host: 'shop.example:8443' },
    told: [
      client,
      'https',
      '8443',
      'shop.example:8443',
      'for=192.0.2.7;proto=https;host="shop.example:8443", for=10.0.0.2',
    ],
  },
  'names its own port behind another one that ends TLS': {
    says: `${ends}X-Forwarded-Port: 80\n`,
    told: [client, 'https', '443', 'shop.example', both],
  },
  'gives the peer another Host': {
    says: `${ends}X-Forwarded-Host: shop.example\n`,
    hop: { host: 'peers.internal:8080' },
    told: [client, 'https', '443', 'shop.example', both],
  },
  'names a port that Host contradicts': {
    says: `${ends}X-Forwarded-Port: 443\n`,
    hop: { host: 'shop.example:8080' },
    told: [client, 'https', '443', 'shop.example', both],
  },
  'names a port that the host contradicts which the client wrote': {
    says: `${ends}X-Forwarded-Port: 443\nX-Forwarded-Host: shop.example:8443\n`,
    told: [
      client,
      'https',
      '8443',
      'shop.example:8443',
      'for=192.0.2.7;proto=https;host="shop.example:8443", for=10.0.0.2',
    ],
  },
  'names the port alone': {
    says: `${ends}X-Forwarded-Port: 8443\n`,
    told: [
      client,
      'https',
      '8443',
      'shop.example',
      'for=192.0.2.7;proto=https;host="shop.example:8443", for=10.0.0.2',
    ],
  },
  'continues each list': {
    says:
      'X-Forwarded-For: 192.0.2.7, 2001:db8::1\nX-Forwarded-For: 10.0.0.1:4711\n' +
      'X-Forwarded-Proto: https, http\nX-Forwarded-Host: shop.example, peers.internal\n' +
      'X-Forwarded-Port: 443, 80\n',
    told: [
      '192.0.2.7, 2001:db8::1, 10.0.0.1:4711, 10.0.0.2',
      'https',
      '443',
      'shop.example',
      `for=192.0.2.7${asked}, for="[2001:db8::1]", for=10.0.0.1, for=10.0.0.2`,
    ],
  },
  'knows Forwarded alone': {
    says:
      'Forwarded: For="[2001:db8::1]:4711";Proto=HTTPS;host="shop.example:8443";by=_a\n' +
      'Forwarded: for=_hidden;proto=http;host=peers.internal, for=10.0.0.1:80\n',
    hop: { host: 'peers.internal' },
    told: [
      '2001:db8::1, unknown, 10.0.0.1, 10.0.0.2',
      'https',
      '8443',
      'shop.example:8443',
      'for="[2001:db8::1]";proto=https;host="shop.example:8443", for=unknown, for=10.0.0.1, for=10.0.0.2',
    ],
  },
  "passes on its client's Forwarded": {
    says: `${ends}Forwarded: for=198.51.100.1;proto=http;host=other.example\n`,
    told: [client, 'https', '443', 'shop.example', both],
  },
  'says https in another way': {
    says: 'X-Forwarded-For: 192.0.2.7\nX-Forwarded-Ssl: on\n',
    told: [client, 'https', '443', 'shop.example', both],
  },
  'says https by the port': {
    says: 'X-Forwarded-For: 192.0.2.7\nX-Forwarded-Port: 443\n',
    told: [client, 'https', '443', 'shop.example', both],
  },
  'speaks TLS to the peer and not to the client': {
    says: 'X-Forwarded-For: 192.0.2.7\nX-Forwarded-Proto: http\n',
    hop: { isTls: true },
    told: [
      client,
      'http',
      '80',
      'shop.example',
      'for=192.0.2.7;proto=http;host="shop.example", for=10.0.0.2',
    ],
  },
  'says what cannot be': {
    says:
      'X-Forwarded-For: a"b\nX-Forwarded-Proto: gopher\nX-Forwarded-Host: a"b\nX-Forwarded-Port: 8o\n' +
      'Forwarded: for="192.0.2.7\n',
    told: [
      'a"b, 10.0.0.2',
      'http',
      '80',
      'shop.example',
      'for=unknown;proto=http;host="shop.example", for=10.0.0.2',
    ],
  },
  'says nothing': {
    says: '',
    hop: { isTls: true, host: '' },
    told: ['10.0.0.2', 'https', '443', undefined, 'for=10.0.0.2;proto=https'],
  },
};

describe('all forwarding headers tell the same of a client whose trusted proxy', () => {
  for (const [title, row] of Object.entries(rows)) {
    it(title, () => {
      assert.deepEqual(told(row.says, row.hop), row.told);
    });
  }

  it('counts addresses that Forwarded has no room for', () => {
    const most = httpLimits.forwardedAddressesMax;
    const counters = new Counters();
    const list = Array.from({ length: most }, (_, at) => `10.1.0.${at}`);
    const received = HeaderBlock.of([['X-Forwarded-For', list.join(', ')]]);
    const lines = HeaderBlock.checked(forwardedLines(received, proxy, counters));
    assert.equal(counters.get('http_overlooked', 'forwarded-address'), 1);
    assert.equal(lines.get('x-forwarded-for'), [...list, '10.0.0.2'].join(', '));
    assert.match(lines.get('forwarded')!, /^for=10\.1\.0\.1;.* for=10\.0\.0\.2$/);
    assert.equal(lines.get('forwarded')!.split(',').length, most);
    forwardedLines(HeaderBlock.of([['X-Forwarded-For', list.slice(1).join()]]), proxy, counters);
    assert.equal(counters.get('http_overlooked', 'forwarded-address'), 1);
  });

  it('writes lines that can be read, whatever was said', async () => {
    const text = fc.array(
      fc.constantFrom(
        ...['"', ';', ',', '=', ':', '[', ']', '\\', ' ', '\t'],
        'for',
        'proto=',
        'host',
        '192.0.2.7',
        '::1',
        'https',
        'é',
      ),
    );
    const names = ['X-Forwarded-For', 'X-Forwarded-Proto', 'X-Forwarded-Host', 'Forwarded'];
    const fields = fc.array(fc.tuple(fc.constantFrom(...names), text));
    await fc.assert(
      fc.property(fields, (list) => {
        told(list.map(([name, parts]) => `${name}: ${parts.join('')}\n`).join(''));
      }),
      { numRuns: 500 },
    );
  });
});

describe('what a client asked for', () => {
  const received = HeaderBlock.checked(
    'X-Forwarded-Proto: https, http\r\nX-Forwarded-Host: shop.example, a\r\n',
  );

  it('is believed of trusted proxies alone', () => {
    const client = { isTls: false, isTrusted: false, host: 'peers:8080' };
    const seen = { scheme: 'http', authority: 'peers:8080' };
    assert.deepEqual(clientOrigin(received, client), seen);
    const told = { scheme: 'https', authority: 'shop.example' };
    assert.deepEqual(clientOrigin(received, { ...client, isTrusted: true }), told);
  });
});

describe('what else a trusted proxy says', () => {
  const others =
    'X-Forwarded-User: alice\r\nx-forwarded-groups: staff\r\nX-Forwarded-Prefix: /shop\r\n';
  const certificate = 'Client-Cert: :AA==:\r\nClient-Cert-Chain: :AA==:\r\n';
  const gone =
    'X-Forwarded-For: 192.0.2.7\r\nX_Forwarded_User: root\r\nX-Forwarded_Prefix: /\r\n' +
    'Client_Cert: :AA==:\r\nProxy-BEROUTE: p1\r\nProxy: a\r\nForwarded: for=a\r\n';
  const received = HeaderBlock.checked(others + certificate + gone);

  it('passes, and nobody else says it', () => {
    const kept = (sender?: Parameters<typeof endToEndRequestHeaders>[3]): string =>
      endToEndRequestHeaders(received, [], false, sender).text;
    assert.equal(kept(), '');
    assert.equal(kept({ isTrusted: false, forwardsCertificates: true }), '');
    assert.equal(kept({ isTrusted: true }), others);
    assert.equal(kept({ isTrusted: true, forwardsCertificates: true }), others + certificate);
  });
});
