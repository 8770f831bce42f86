import assert from 'node:assert/strict';
import { join } from 'node:path';
import { describe, it, type TestContext } from 'node:test';
import { pathToFileURL } from 'node:url';
import * as fc from 'fast-check';
import { dcrLimits } from '../../../src/protocol/dcr/limits.ts';
import type { KeyResult, KeyScheme } from '../../../src/protocol/dcr/index.ts';
import { KeyDeriver } from '../../../src/cluster/routing/routing-key.ts';
import { releases, sourceOfRelease } from '../../support/versions.ts';
import * as today from './request.ts';

type Engine = Pick<typeof today, 'http' | 'rulesOf' | 'sip' | 'toolsOf'>;

/** A rule, and a request in which that rule reads the given text. */
type Reader = readonly [rule: string, request: (text: string) => string];

const invite = (uri: string, ...headers: string[]): string =>
  [`INVITE ${uri} SIP/2.0`, 'Call-ID: id-1', ...headers].join('\n');
const to = (uri: string): string => invite('sip:r@r.example', `To: <${uri}>`);
const get = (target: string, header = 'Host: web.example'): string =>
  `GET ${target} HTTP/1.1\n${header}`;
const query = (text: string): string => get(`/?n=${encodeURIComponent(text)}`);

const header = (name: string, suffix = ''): string =>
  `<header name="${name}" return="request.${name}${suffix}"><exist/></header>`;
const parameter = (suffix = ''): string =>
  `<request-uri parameter="n" return="parameter.n${suffix}"><exist/></request-uri>`;
const match = (expression: string, prefix = ''): string =>
  `<request-uri><match prefix="${prefix}">${expression}</match></request-uri>`;
const file = (sip: string, http: string): string =>
  `<user-centric-rules><sip-rules>${sip}</sip-rules><http-rules>${http}</http-rules></user-centric-rules>`;

const answers = { '+3120': 'sip:Known@ENUM.example' };

function keysOf(engine: Engine, xml: string, scheme?: KeyScheme): (request: string) => KeyResult {
  const compiled = engine.rulesOf(xml, engine.toolsOf(answers));
  const rules = scheme === undefined ? compiled : compiled.inScheme!(scheme);
  return (request) =>
    request.includes(' SIP/2.0')
      ? rules.sipKey(engine.sip(request))
      : rules.httpKey(engine.http(request));
}

/** Only a valid host name or number is used in a place that requires one. */
const asHost = (text: string): string =>
  /^(?:[a-z][\w.-]*|\[.*\])$/i.test(text) ? text : 'h.example';
const asNumber = (text: string): string => (/^[+%0(]/.test(text) ? text : '+1');

const withUser = [
  (text: string) => `tel:${asNumber(text)}`,
  (text: string) => `sip:${text}@Gw.example`,
  (text: string) => `sip:${text}@gw.example;user=phone`,
];
const withHost = (text: string): string => `sip:u@${asHost(text)}`;

const sipReaders: readonly Reader[] = [
  ...['.uri', '.uri.user', '.uri.host', '.uri.resolve', '.uri.resolve.user'].flatMap((suffix) =>
    [...withUser, withHost].map((uri): Reader => [header('To', suffix), (text) => to(uri(text))]),
  ),
  [header('Room'), (text) => invite('sip:r@r.example', `Room: ${text}`)],
  [parameter(), (text) => invite(`sip:r@r.example;n=${text}`)],
  ...['', 'Room-'].flatMap((prefix): Reader[] => [
    [match('^tel:(.+)', prefix), (text) => invite(`tel:${asNumber(text)}`)],
    [match('^sips?:([^@]+)@', prefix), (text) => invite(`sip:${text}@gw.example`)],
    [match('^sip:(.+)', prefix), (text) => invite(withHost(text))],
    [match('@([^;]+)', prefix), (text) => invite(withHost(text))],
  ]),
];

const httpReaders: readonly Reader[] = [
  [parameter(), query],
  [parameter(), (text) => get(`/?n=${text}`)],
  [parameter(), (text) => query(`u@${asHost(text)}`)],
  ...[...withUser, withHost].flatMap((uri) =>
    ['', '.uri', '.uri.user', '.uri.host', '.uri.resolve.user'].map((suffix): Reader => [
      parameter(suffix),
      (text) => query(uri(text)),
    ]),
  ),
  [header('Host'), (text) => get('/', `Host: ${asHost(text)}`)],
  [header('Room'), (text) => get('/', `Host: web.example\nRoom: ${text}`)],
  [
    '<cookie name="n" return="cookie.n"><exist/></cookie>',
    (text) => get('/', `Host: web.example\nCookie: n=${text}`),
  ],
  [match('^/rooms/(.+)'), (text) => get(`/rooms/${text}`)],
  [match('^/rooms/(.+)', 'Room-'), (text) => get(`/rooms/${text}`)],
];

const joined = (...parts: string[]): fc.Arbitrary<string> =>
  fc.array(fc.constantFrom(...parts), { maxLength: 4 }).map((all) => all.join(''));

/** Texts that rules normalize in some places and leave unchanged in others. */
const texts = fc.oneof(
  fc
    .tuple(fc.constantFrom('+31', '%2B31', '0', '(0)'), joined('-', '.', '20', '(5)', '%2D'))
    .map((parts) => parts.join('')),
  fc
    .tuple(fc.constantFrom('PBX', 'pbx', 'Acme'), joined('.Example', '.com', '-A'), joined('.'))
    .map(([first, rest, dots]) => first + rest + dots.slice(0, 1)),
  joined('%41', '%2541', '%C3%A9', '%E9', '%40', '%20', '+', '//b', 'B').map((rest) => `a${rest}`),
  fc.constantFrom('+31-20', '[2001:DB8::A]'),
);

async function engineOf(t: TestContext, commit: string): Promise<Engine | undefined> {
  const folder = await sourceOfRelease(t, commit);
  if (folder === undefined) return undefined;
  return (await import(pathToFileURL(join(folder, 'test/protocol/dcr/request.ts')).href)) as Engine;
}

/** Calls `check` with many rule files, each with calls and pages that carry the same texts. */
async function forAllFiles(
  check: (xml: string, requests: readonly string[]) => void,
): Promise<void> {
  const property = fc.property(
    fc.constantFrom(...sipReaders),
    fc.constantFrom(...httpReaders),
    fc.array(texts, { minLength: 8, maxLength: 8 }),
    ([sipRule, call], [httpRule, page], values) =>
      check(file(sipRule, httpRule), [...values.map(call), ...values.map(page)]),
  );
  await fc.assert(property, { numRuns: 2_000 });
}

describe('the routing keys of the previous release', () => {
  for (const commit of releases)
    for (const scheme of ['merged', 'distinct'] as const)
      it(`are unchanged since ${commit} in the scheme ${scheme}`, async (t) => {
        const release = await engineOf(t, commit);
        if (release === undefined) return;
        await forAllFiles((xml, requests) =>
          assert.deepEqual(
            requests.map(keysOf(today, xml, scheme)),
            requests.map(keysOf(release, xml, scheme)),
          ),
        );
      });
});

describe('normalized routing keys', () => {
  const byUser = file(header('To', '.uri.user'), parameter());
  const byHost = file(header('To', '.uri.host'), parameter());
  const byHeader = file(header('Room'), parameter());

  const rows: readonly [what: string, xml: string, key: string, ...requests: string[]][] = [
    ['drop the separators of a number', byUser, '+31205550142',
      to('tel:+31-20-5550142'), get('/?n=+31-20-5550142'), get('/?n=%2B31205550142'), get('/?n=+31+20+5550142')],
    ['have host names in lower case', byHost, 'acme.example', to('sip:a@ACME.example'), query('ACME.example'), query('acme.example.')],
    ['keep the case of a user', byUser, 'John.Smith', to('sip:John.Smith@a.example'), query('John.Smith')],
    ['keep the hyphens of a name', byUser, 'conf-1-23', to('sip:conf-1-23@a.example'), query('conf-1-23')],
    ['keep a number without a plus sign apart', byUser, '3120', query('3120')],
    ['keep the dots of an IPv4 address', byUser, '10.1.11.1', query('10.1.11.1')],
    ['keep separators if no rule reads a number', byHeader, '1-23', query('1-23')],
    ['keep case if no rule reads a host', byHeader, 'Acme.Example', query('Acme.Example')],
    ['keep escapes if no rule decodes them', byHeader, 'a%41', query('a%41')],
    ['keep case if an expression reads the user', file(match('^sip:([^@]+)@a\\.example'), parameter()), 'Lobby', query('Lobby')],
    ['keep separators if an expression reads a name', file(match('^sip:conf-([0-9-]+)@'), parameter()), '1-23', query('1-23')],
    ['keep the separators of a number without a plus sign', byUser, '2-23', to('sip:2-23@a.example'), query('2-23')],
    ['keep the spaces of a number if no rule reads pages', file(header('Room') + header('To', '.uri.user'), ''), '+31 20', invite('sip:r@r.example', 'Room: +31 20')],
    ['keep the parameters of a number', byUser, '+31-20;ext=1', query('+31-20;ext=1')],
    ['keep the case of a name without a dot', byHost, 'aB3xZ', query('aB3xZ')],
    ['keep the case of a dotted name if rules also read users', file(header('From', '.uri.host') + header('To', '.uri.user'), parameter()), 'John.Smith', query('John.Smith')],
    ['keep escapes and slashes', file(header('Room'), match('^/(.+)')), 'a%20b//c', invite('sip:r@r.example', 'Room: a%20b//c')],
    ['have the domain of an address in lower case', file(header('To', '.uri'), parameter()), 'Al@pbx.example', query('Al@PBX.example')],
    ['keep the result of <upper>', file(`<upper>${header('To', '.uri.host')}</upper>`, parameter()), 'A.EXAMPLE', to('sip:a@a.example'), query('A.EXAMPLE')],
  ]; // prettier-ignore

  for (const [what, xml, key, ...requests] of rows) {
    it(what, () => {
      for (const request of requests) assert.equal(keysOf(today, xml)(request), key, request);
    });
  }

  it('wait for the ENUM lookup of a plain number if a rule resolves numbers', () => {
    const tools = { ...today.toolsOf(), numbers: { resolve: () => undefined } };
    const rules = today.rulesOf(file(header('To', '.uri.resolve.user'), parameter()), tools);
    assert.deepEqual(rules.httpKey(today.http(query('+31-20'))), { number: '+3120' });
  });

  it('decode a limited number of nested escapes', () => {
    const keyOf = keysOf(today, file(header('Room'), match('^/(.+)')), 'merged');
    const nested = (depth: number): string =>
      invite('sip:r@r.example', `Room: %${'25'.repeat(depth - 1)}41`);
    assert.equal(keyOf(nested(dcrLimits.keyNormalizationPassesMax)), 'A');
    assert.equal(keyOf(nested(dcrLimits.keyNormalizationPassesMax + 1)), '%41');
  });

  it('include the value of an affinity parameter', () => {
    const keys = new KeyDeriver(today.rulesOf(today.section('sip', header('To', '.uri.user'))));
    assert.deepEqual(keys.affinity('+31-20'), keys.sip(today.sip(to('tel:+31-20')), 'id-1'));
  });

  it('include the Call-ID of a call without a rule key, which a page may name', () => {
    const keys = new KeyDeriver(today.rulesOf(file(match('^sip:conf-(.+)'), parameter())));
    const ofPage = keys.http(today.http(query('a84@PC33.example')), '192.0.2.1', 1);
    assert.deepEqual(keys.sip(today.sip(invite('sip:r@r.example')), 'a84@PC33.example'), {
      kind: 'key',
      digest: ofPage.kind === 'key' && ofPage.digest,
      reason: 'fallback',
    });
  });
});
