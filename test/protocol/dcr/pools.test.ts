import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { constantPools, createPluginRules, parseRules } from '../../../src/protocol/dcr/index.ts';
import { KeyDeriver } from '../../../src/cluster/routing/routing-key.ts';
import { http, httpKeyOf, rulesOf, section, sip, sipKeyOf, toolsOf } from './request.ts';

const pools = (protocol: 'sip' | 'http', body: string): string =>
  section(protocol, body).replaceAll(`${protocol}-rules`, `${protocol}-pools`);
const always = (variable: string): string =>
  `<header name="X-Absent" return="${variable}"><notexist/></header>`;
const invite = (uri: string, headers = '', method = 'INVITE'): string =>
  `${method} ${uri} SIP/2.0\nFrom: <sip:a@a.example>;tag=1\nTo: <${uri}>\nCall-ID: 1\nCSeq: 1 ${method}\n${headers}`;
const get = (target: string, host = 'a.example', headers = ''): string =>
  `GET ${target} HTTP/1.1\nHost: ${host}\n${headers}`;
const httpPool = (body: string, request: string): unknown =>
  new KeyDeriver(rulesOf(pools('http', body))).httpPool(http(request));
const sipPool = (body: string, request: string): unknown =>
  new KeyDeriver(rulesOf(pools('sip', body))).sipPool(sip(request));

describe('pool rules', () => {
  it('fold a name to lower case, and do not normalize it as a routing key', () => {
    const keys = `<sip-rules>${always('request.to.uri.user')}${always('request.uri.user')}</sip-rules>`;
    const rules = rulesOf(
      pools('sip', always('request.X-Pool')).replace('<sip-pools>', `${keys}<sip-pools>`),
    );
    assert.equal(rules.normalizedKey?.('+10-2'), '+102');
    assert.equal(rules.sipPool?.(sip(invite('sip:b@b', 'X-Pool: +10-2'))), '+10-2');
    assert.equal(rules.sipPool(sip(invite('sip:b@b', 'X-Pool: Berlin'))), 'berlin');
  });

  it('select the default pool if no rule has a value', () => {
    assert.equal(sipPool(always('request.X-Pool'), invite('sip:b@b')), 'default');
  });

  it('are absent from a file without their section, and leave routing keys alone', () => {
    const flags = (xml: string): boolean[] => {
      const keys = new KeyDeriver(rulesOf(xml));
      return [keys.hasRules, keys.hasSipPools, keys.hasHttpPools];
    };
    assert.deepEqual(flags(section('sip', always('request.A'))), [true, false, false]);
    assert.deepEqual(flags(pools('http', always('request.A'))), [false, false, true]);
  });

  it('wait for an ENUM lookup', () => {
    const tools = { ...toolsOf(), numbers: { resolve: () => undefined } };
    const keys = new KeyDeriver(rulesOf(pools('sip', always('request.uri.resolve.host')), tools));
    assert.deepEqual(keys.sipPool(sip(invite('tel:+4930'))), { kind: 'pending', number: '+4930' });
  });

  it('list the constants that can be a result, and warn about an impossible name', () => {
    const body = `<and>${always('constant.test')}${always('constant.A')}</and>
      <and separator="-">${always('constant.part')}${always('request.B')}</and>
      <replace match="x" with="b">${always('constant.x')}</replace>
      <if>${always('request.C')}<else return="constant.c d"/></if>`;
    const parsed = parseRules(Buffer.from(pools('sip', body)), 'f.xml');
    assert.ok(parsed.ok);
    assert.deepEqual(
      constantPools(parsed.document).map(({ pool }) => pool),
      ['a', 'b', 'c d'],
    );
    assert.deepEqual(
      parsed.warnings.map(({ line }) => line),
      [4],
    );
  });

  it('come from a plug-in, whose failure selects no valid pool', () => {
    const faults: unknown[] = [];
    const plugin = {
      httpPool: (): string => 'API',
      sipPool: (): string => {
        throw new Error('broken');
      },
    };
    const keys = new KeyDeriver(
      createPluginRules(plugin, toolsOf(), (fault) => faults.push(fault)),
    );
    assert.equal(keys.httpPool(http(get('/'))), 'api');
    assert.equal(keys.sipPool(sip(invite('sip:b@b'))), '(plug-in error)');
    assert.deepEqual(faults, [{ protocol: 'sip', text: 'broken', isPool: true }]);
  });
});

describe('the request line in HTTP rules', () => {
  for (const [host, expected] of [
    ['A.Example.:8443', 'a.example'],
    ['[2001:DB8::1]:80', '[2001:db8::1]'],
    ['[::1]', '[::1]'],
  ] as const)
    it(`reads the host ${host} as ${expected}`, () => {
      assert.equal(httpKeyOf(always('request.uri.host'), get('/', host)), expected);
      assert.equal(httpPool(always('request.Host'), get('/', host)), expected);
    });

  const paths = [
    ['/a/b?c=/../d', '/a/b'],
    ['/a/./b/../c', '/a/c'],
    ['/a/%2e%2E/b', '/b'],
    ['/../../a/..', '/'],
    ['//a//../b/.', '/b/'],
    ['/%61pi/..x/.well-known', '/api/..x/.well-known'],
    ['/a/..%2Fb', '/a/..%2Fb'],
    ['/a/%252e%252e/b', '/a/%252e%252e/b'],
    ['http://b.example/a/../b', '/b'],
  ] as const;
  for (const [target, expected] of paths)
    it(`reads the path of ${target} as ${expected}`, () => {
      assert.equal(httpKeyOf(always('request.uri.path'), get(target)), expected);
    });

  it('resolves dot segments and accepts an empty group only in pool rules', () => {
    const rule = '<request-uri return="constant.api"><match>^/api(/|$)</match></request-uri>';
    assert.deepEqual(
      [httpPool(rule, get('/api/../x')), httpPool(rule, get('/api'))],
      ['default', 'api'],
    );
    assert.deepEqual(
      [httpKeyOf(rule, get('/api/../x')), httpKeyOf(rule, get('/api'))],
      ['api', null],
    );
  });
});

describe('match in header and cookie', () => {
  it('returns the group of the first value that matches', () => {
    const rule =
      '<header name="P-Asserted-Identity"><match prefix="n-">tel:\\+(49)</match></header>';
    const identities = 'P-Asserted-Identity: <sip:a@a>\nP-Asserted-Identity: <tel:+4930>';
    assert.equal(sipKeyOf(rule, invite('sip:b@b', identities)), 'n-49');
    assert.equal(sipKeyOf(rule, invite('sip:b@b')), null);
  });

  it('searches a decoded cookie', () => {
    const rule = '<cookie name="t"><match>^([a-z]+):</match></cookie>';
    assert.equal(httpPool(rule, get('/', 'a', 'Cookie: x=1; t=acme%3A7')), 'acme');
  });

  it('tests the method of either protocol', () => {
    const rule =
      '<header name=":method" return="constant.b"><match>^(REGISTER|GET)$</match></header>';
    assert.equal(sipPool(rule, invite('sip:b', '', 'REGISTER')), 'b');
    assert.equal(sipPool(rule, invite('sip:b')), 'default');
    assert.equal(httpPool(rule, get('/')), 'b');
  });

  for (const [rule, error] of [
    ['<header name="A"><exist/></header>', /attribute "return" is missing/],
    [
      '<header name=":path"><match>a</match></header>',
      /only :method, :listener may start with a colon/,
    ],
    ['<header name=":method" return="request.A"><exist/></header>', /only with <match>/],
  ] as const)
    it(`rejects ${rule}`, () => {
      const parsed = parseRules(Buffer.from(pools('sip', rule)), 'f.xml');
      assert.ok(!parsed.ok);
      assert.match(parsed.errors[0]!.text, error);
    });
});
