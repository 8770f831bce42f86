import assert from 'node:assert/strict';
import { join } from 'node:path';
import { describe, it } from 'node:test';
import { pathToFileURL } from 'node:url';
import { compileRules, parseRules } from '../../../src/protocol/dcr/index.ts';
import type { KeyResult, KeyScheme } from '../../../src/protocol/dcr/index.ts';
import { releases, sourceOfRelease } from '../../support/versions.ts';
import { http, section, sip, toolsOf } from './request.ts';
import type { rulesOf } from './request.ts';

const invite = (uri: string, ...headers: string[]): string =>
  [`INVITE ${uri} SIP/2.0`, 'To: <sip:to@to.example>', 'Call-ID: id-1', ...headers].join('\n');
const from = (value: string): string => invite('sip:r@r.example', `From: ${value}`);
const get = (target: string, ...headers: string[]): string =>
  [`GET ${target} HTTP/1.1`, 'Host: web.example', ...headers].join('\n');

const always = (variable: string): string =>
  `<or><header name="Call-ID" return="${variable}"><exist/></header></or>`;
const page = (variable: string): string =>
  `<or><header name="Host" return="${variable}"><exist/></header></or>`;
const match = (expression: string, more = ''): string =>
  `<request-uri${more}><match><![CDATA[${expression}]]></match></request-uri>`;

const answers = { '+4681': 'sip:Known@ENUM.example' };

type KeyOf = (request: string) => KeyResult;

const isSip = (request: string): boolean => request.includes(' SIP/2.0');

/** Asks rules for the protocol of the example. */
function asked(rules: string, example: string, values?: KeyScheme): KeyOf {
  const parsed = parseRules(Buffer.from(section(isSip(example) ? 'sip' : 'http', rules)), 'f.xml');
  assert.ok(parsed.ok, parsed.ok ? '' : JSON.stringify(parsed.errors));
  const compiled = compileRules(parsed.document, toolsOf(answers), values);
  return (request) =>
    isSip(example) ? compiled.sipKey(sip(request)) : compiled.httpKey(http(request));
}

/** All requests of a row mean the same, so all have its key. */
const rows: readonly [what: string, rules: string, key: string | null, ...requests: string[]][] = [
  ['a host', always('request.from.uri.host'), 'example.com',
    from('<sip:a@example.com>'), from('<sip:a@EXAMPLE.com:5062>'), from('sip:a@Example.Com.;tag=1'), from('<SIP:Example.com.:5060;lr>')],
  ['an IPv6 host', always('request.from.uri.host'), '[2001:db8::a]', from('<sip:a@[2001:DB8::A]>'), from('<sip:[2001:db8::a]:5060>')],
  ['a whole URI', always('request.uri'), 'sip:conf-1@example.com;x=Y',
    invite('sip:conf-1@example.com;x=Y'), invite('SIP:conf%2D1@Example.COM.;x=Y')],
  ['a whole URI with what would end its user', always('request.uri'), 'sip:a%40b@example.com', invite('sip:a%40b@Example.com')],
  ['a whole number', always('request.uri'), 'tel:+4682;isub=1', invite('tel:+46-8-2;isub=1'), invite('TEL:%2B46(8)2;isub=1')],
  ['the URI of a header', always('request.from.uri'), 'sip:+4682@gw.example', from('<sip:+46-8-2@GW.example>'), from('<sip:%2B4682@gw.example>;tag=1')],
  ['the number of a caller', always('request.from.uri.user'), '+4682',
    from('<tel:+46-8-2>'), from('tel:+46.8.2;tag=1'), from('<sip:+46-8-2@gw.example>'), from('<sip:%2B46-8-2@gw.example;user=phone>')],
  ['a local number', always('request.from.uri.user'), '0708', from('<tel:070-8;phone-context=+46>'), from('<sip:070-8@gw.example;user=phone>')],
  ['a name with a dash', always('request.from.uri.user'), '070-8', from('<sip:070-8@gw.example>')],
  ['a resolved number', always('request.from.uri.resolve'), '+4682',
    from('<tel:+46-8-2>'), from('<sip:+46-8-2@gw.example>'), from('<sip:+4682@gw.example;user=phone>')],
  ['a number that ENUM knows', always('request.from.uri.resolve.user'), 'Known',
    from('<tel:+46-8-1>'), from('<sip:+46-8-1@gw.example>'), from('<sip:+4681@gw.example;user=phone>')],
  ['the URI that ENUM knows', always('request.from.uri.resolve'), 'sip:Known@enum.example', from('<tel:+46-8-1>'), from('<sip:Known@enum.Example>')],
  ['the company of a caller with a number', always('request.from.uri.resolve.host'), 'company.example', from('<sip:+4681@Company.example>')],
  ['one of several addresses', always('request.P-Asserted-Identity.uri.host'), 'home.example',
    invite('sip:r@r.example', 'P-Asserted-Identity: <sip:a@home.example>, <tel:+4682>'),
    invite('sip:r@r.example', 'P-Asserted-Identity: <tel:+4682>, <sip:a@home.example>'),
    invite('sip:r@r.example', 'P-Asserted-Identity: <tel:+4682>', 'P-Asserted-Identity: <sip:a@home.example>')],
  ['an address in a list of another header', always('request.X-Callers.uri.user'), '+4682',
    invite('sip:r@r.example', 'X-Callers: tel:+4682, tel:+4683'), invite('sip:r@r.example', 'X-Callers: "Ann, A." <tel:+4682>')],
  ['the host part of Via', always('request.via.uri.host'), '192.0.2.1',
    invite('sip:r@r.example', 'Via: SIP/2.0/UDP 192.0.2.1:5060;branch=z9hG4bK1, SIP/2.0/TCP other.example'), invite('sip:r@r.example', 'v: SIP / 2.0 / TLS 192.0.2.1;branch=z9hG4bK2')],
  ['what an expression finds in a SIP URI', match('^sips?:conf-([^@;]+)@example\\.com'), 'a@1',
    invite('sip:conf-a%401@example.com'), invite('SIP:conf%2Da%401@EXAMPLE.com.;lr')],
  ['what an expression finds in a number', match('^tel:(\\+[0-9]+)'), '+4682', invite('tel:+46-8-2'), invite('tel:%2B4682;x=1')],
  ['what an expression finds in a header', match('sip:(?:conf-)?([^@]+)', ' return="request.from.match"'), '1', from('<sip:conf-1@a.example>'), from('<sip:conf%2D1@a.example>')],
  ['a segment of a path', match('^/calls/([^/?]+)'), 'a/4@pc.example',
    get('/calls/a%2F4@pc.example/hold'), get('/calls/%61%2f4%40pc.example?x=1'), get('http://web.example/calls/a%2F4@pc.example'), get('/calls/a%2F4@pc.example;jsessionid=1F.i1'), get('//calls//a%2F4@pc.example/')],
  ['a number in a path', match('^/subscribers/(\\+[0-9]+)$'), '+4682', get('/subscribers/+4682'), get('/subscribers/%2B4682')],
  ['a person in a path', match('^/presence/([^/@]+)'), 'Zoë', get('/presence/Zo%C3%AB@a.example'), get('/presence/Zo%c3%ab%40a.example')],
  ['an escape that is escaped', match('^/rooms/(.+)'), '%41', get('/rooms/%2541')],
  ['a path of another encoding', match('^/rooms/(.+)'), '%E9', get('/rooms/%E9')],
  ['an expression that spells an escape out', match('^/calls/([^/]+)%40pc'), 'a4', get('/calls/a4%40pc.example')],
  ['a path alone', match('^(/)$'), '/', get('/'), get('http://web.example')],
  ['a resolved address in a path', match('^/presence/([^/]+)', ' return="match.resolve.user"'), 'alice', get('/presence/alice'), get('/presence/alice%40a.example'), get('/presence/sip:alice@a.example')],
  ['a resolved number in a path', match('^/subscribers/([^/]+)', ' return="match.resolve.user"'), '+4682', get('/subscribers/%2B46-8-2'), get('/subscribers/tel:+4682')],
  ['a cookie', page('cookie.room'), 'Café 1', get('/', 'Cookie: a=b; room=Caf%C3%A9%201'), get('/', 'Cookie: room="Café 1"')],
  ['a cookie with what is no escape', page('cookie.room'), '100%', get('/', 'Cookie: room=100%')],
  ['a number in a parameter', page('parameter.n'), '+4682', get('/?n=%2B4682'), get('/?n=+4682')],
  ['a text in a parameter', page('parameter.n'), 'room 4682', get('/?n=room+4682'), get('/?n=room%204682')],
  ['the number of a parameter', page('parameter.n.uri.resolve.user'), '+4682',
    get('/?n=%2B4682'), get('/?n=+46-8-2'), get('/?n=%2B46%208-2'), get('/?n=tel:%2B4682'), get('/?n=tel:+4682'), get('/?n=sip:+4682@gw.example;user=phone'), get('/?n=%3Csip%3A%2B4682%40gw.example%3E,%3Ctel:1%3E')],
  ['the user of a parameter', page('parameter.n.uri.user'), 'alice',
    get('/?n=sip:alice@a.example'), get('/?n=alice@a.example'), get('/?n=alice%40a.example'), get('/?n=pres:alice@a.example'), get('/?n=XMPP:alice@a.example'), get('/?n=%22A%22%20%3Calice@a.example%3E')],
  ['a parameter that names nobody', page('parameter.n.uri.user'), null, get('/?n=alice'), get('/?n=two+words'), get('/?n=urn:service:sos'), get('/?n=@')],
  ['the user of a header', page('request.X-3GPP-Asserted-Identity.uri.user'), 'alice',
    get('/', 'X-3GPP-Asserted-Identity: "sip:alice@a.example"'), get('/', 'X-3GPP-Asserted-Identity: "sip:alice@a.example", "tel:+4682"'), get('/', 'X-3GPP-Asserted-Identity: ""', 'X-3GPP-Asserted-Identity: alice@a.example')],
  ['the host of a page', '<header name="host" return="request.host"><exist/></header>', 'shop.example:8080',
    'GET / HTTP/1.1\nHost: shop.example:8080', 'GET / HTTP/1.1\nHost: Shop.Example.:8080'],
]; // prettier-ignore

describe('values that mean the same', () => {
  for (const [what, rules, key, ...requests] of rows) {
    it(`are one key: ${what}`, () => {
      const keyOf = asked(rules, requests[0]!);
      for (const request of requests) assert.equal(keyOf(request), key, request);
    });
  }
});

interface RequestModule {
  readonly http: typeof http;
  readonly rulesOf: typeof rulesOf;
  readonly sip: typeof sip;
  readonly toolsOf: typeof toolsOf;
}

describe('values in the previous release', () => {
  for (const commit of releases) {
    it(`give the keys of ${commit}`, async (t) => {
      const folder = await sourceOfRelease(t, commit);
      if (folder === undefined) return;
      const file = pathToFileURL(join(folder, 'test/protocol/dcr/request.ts'));
      const release = (await import(file.href)) as RequestModule;
      const requests = new Set(rows.flatMap(([, , , ...ofRow]) => ofRow));
      for (const [what, rules, , example = ''] of rows) {
        const protocol = isSip(example) ? 'sip' : 'http';
        const released = release.rulesOf(section(protocol, rules), release.toolsOf(answers));
        const keyOf = asked(rules, example);
        for (const request of requests) {
          if (isSip(request) !== isSip(example)) continue;
          const key = isSip(request)
            ? released.sipKey(release.sip(request))
            : released.httpKey(release.http(request));
          assert.deepEqual(keyOf(request), key, `${what}: ${request}`);
        }
      }
    });
  }
});
