import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { stringify } from 'yaml';
import { parseAdminAccess } from '../../../src/host/config/admin-access.ts';
import { formatProblem, formatWarning, parseConfig } from '../../../src/host/config/index.ts';

const world = { hostname: 'host', env: { NETWORK: '192.0.2.0/2' }, readFile: () => undefined };
const application = 'application: { kind: embedded, module: demo }\n';
const listeners = '  listeners: [{ transport: udp }]\n';

function linesOf(text: string): string[] {
  const result = parseConfig(text, 'peer.yaml', world);
  return result.ok ? result.warnings.map(formatWarning) : result.problems.map(formatProblem);
}

function warningsOf(settings: object): string {
  const text = stringify({ sip: { listeners: [{ transport: 'udp' }] }, ...settings });
  const lines = linesOf(text + application).join('\n');
  assert.doesNotMatch(lines, /: error: /u);
  return lines;
}

describe('a network that trusts more addresses than it seems to', () => {
  const trunk = (source: unknown): object => ({ trunks: [{ name: 'a', sources: [source] }] });
  for (const [source, expected] of [
    ['198.51.100.0/2', /beyond its prefix .* from 192\.0\.0\.0 to 255\.255\.255\.255;/u],
    ['198.51.100.7/24', /beyond its prefix .* from 198\.51\.100\.0 to 198\.51\.100\.255;/u],
    ['::ffff:10.0.0.1/120', /from 10\.0\.0\.0 to 10\.0\.0\.255;/u],
    ['2001:db8:1::/32', /from 2001:db8:: to 2001:db8:ffff:ffff:ffff:ffff:ffff:ffff;/u],
    ['192.0.0.0/2', /very wide .* from 192\.0\.0\.0 to 255\.255\.255\.255;/u],
    ['0.0.0.0/0', /very wide/u],
    ['2000::/3', /very wide/u],
    [{ env: 'NETWORK' }, /192\.0\.2\.0\/2 has bits/u],
  ] as const)
    it(`gets a warning: ${JSON.stringify(source)}`, () => {
      assert.match(warningsOf(trunk(source)), expected);
    });

  it('is none of the usual networks', () => {
    const usual =
      '192.0.2.7 192.0.2.7/32 10.0.0.0/8 100.64.0.0/10 ::1 fc00::/7 fe80::/10 2a00::/19';
    for (const source of usual.split(' ')) assert.equal(warningsOf(trunk(source)), '');
  });

  it('gets a warning in every list of networks', () => {
    const list = ['192.0.2.0/2'];
    const warnings = warningsOf({
      gossip: { allow: list },
      sip: { listeners: [{ transport: 'tcp', proxyProtocol: list }], protection: { allow: list } },
      http: { listeners: [{ proxyProtocol: list }], trustedProxies: list },
      instances: { register: { from: list } },
    });
    assert.equal(warnings.match(/^peer\.yaml:\d+:\d+: warning: .* has bits/gmu)?.length, 6);
  });
});

it('warns about a pattern where names are compared literally', () => {
  const warnings = warningsOf({
    sip: { listeners: [{ transport: 'udp' }], protection: { droppedUserAgents: ['^sip', 'a.b'] } },
    trunks: [{ name: 'a', sources: ['192.0.2.1'], incomingHeaders: { remove: ['X-*', 'X-.*'] } }],
    http: {
      listeners: [{ responseHeaders: { remove: ['Server|Via'] } }],
      cookies: { sessionCookies: ['ASPSESSIONID*'] },
    },
  });
  assert.deepEqual(warnings.match(/\S+(?= looks like a pattern)/gu), [
    'sip.protection.droppedUserAgents[0]',
    'trunks[0].incomingHeaders.remove[1]',
    'http.listeners[0].responseHeaders.remove[0]',
    'http.cookies.sessionCookies[0]',
  ]);
});

describe('a pasted character', () => {
  for (const [text, expected] of [
    ['  sourceHeader:\u00a0X-A\n', /^2:16: .*U\+00A0 \(no-break space\)/u],
    ['\u2003\u2003listeners: []\n', /^2:1: .*U\+2003/u],
    [`${listeners}  sourceHeader: X-A\n   \u00a0\n`, /^4:4: .*U\+00A0/u],
    [`${listeners}  source\u00adHeader: X-A\n`, /^3:9: .*invisible character U\+00AD/u],
    [`${listeners}  sourceHeader: X-A\u200e\n`, /^3:20: .*invisible character U\+200E/u],
    ['  listeners:\n    \u2013 transport: udp\n', /^3:5: .*U\+2013.*replace it with -$/u],
    [`${listeners}  sourceHeader: \u201cX-A\u201d\n`, /^3:17: .*U\+201C/u],
    [`${listeners}  sourceHeader\uff1a X-A\n`, /^3:15: .*U\+FF1A/u],
    ['  listeners: [{ transport: ud\u0440 }]\n', /^2:30: .*U\+0440/u],
    ['  listeners:\n    - transport: udp\n    \tport: 5\n', /^4:5: .*tab.*indent with spaces$/u],
    ['  listeners: [\n\t{ transport: udp }]\n', /^3:1: .*tab/u],
  ] as const)
    it(`is the first error: ${expected.source}`, () => {
      assert.match(linesOf(`sip:\n${text}${application}`)[0].replace('peer.yaml:', ''), expected);
    });

  for (const [where, text] of [
    ['in a comment', 'name: [a # a\u00a0\u2013 b\n'],
    ['on another line', `dataDir: a\u00a0\u2013b\nname: []\n`],
    ['in another value of the line', `{ dataDir: 'a\u2013b', nam: a }\n`],
    ['in JSON, where tabs are allowed', '{\n\t"name": "a"\n\t"dataDir": "b"\n}\n'],
  ])
    it(`is not blamed for an error if it is ${where}`, () => {
      const lines = linesOf(text).join('\n');
      assert.match(lines, /: error: /u);
      assert.doesNotMatch(lines, /U\+/u);
    });

  it('gets a warning if it becomes part of a valid value, which is not shown', () => {
    for (const value of ['hunter2\u00a0# comment', 'hunter2\u200b', '\u201chunter2\u201d']) {
      const [warning] = linesOf(`dataDir: ${value}\nsip:\n${listeners}${application}`);
      assert.match(warning, /^peer\.yaml:1:10: warning: dataDir contains .*U\+/u);
      assert.doesNotMatch(warning, /hunter2/u);
    }
    assert.equal(warningsOf({ dataDir: 'donn\u00e9es\u00a0\u2013 1' }), '');
  });
});

describe('pasted YAML', () => {
  for (const [text, expected] of [
    ['```yaml\nname: a\n```\n', /^peer\.yaml:1:1: .*Markdown code fence[^\n]*$/u],
    ['Use this:\n\n  ~~~\n  name: a\n  ~~~\n', /^peer\.yaml:3:3: .*fence/u],
    ['name: a\n  ```\n', /^peer\.yaml:2:3: .*fence/u],
    ['dataDir: |\n  ```\nname: [\n', /^(?![^]*fence).*error/u],
    ['name: |\n  a\n  b\u00a0c\n', /^peer\.yaml:3:4: .*no-break/u],
  ] as const)
    it(`is explained in ${JSON.stringify(text)}`, () =>
      assert.match(linesOf(text).join('\n'), expected));

  it('does not send commands to the default admin port', () => {
    for (const indentation of ['\t', '\u00a0 ']) {
      const access = parseAdminAccess(`admin:\n${indentation}listen: { port: 1 }\n`, 'p', world);
      assert.ok(!access.ok);
      assert.match(formatProblem(access.problem), /^p:2:1: .*U\+00(?:09|A0)/u);
    }
  });
});

describe('a key that numbers may need', () => {
  const trunk = (name: string, numbers?: object) => ({ name, gateways: ['192.0.2.1'], numbers });

  it('is sip.country, as a code of ISO 3166', () => {
    assert.match(linesOf(`sip:\n${listeners}  country: UK\n${application}`)[0], /not a country/u);
  });

  it('is incomingPrefix, if a trunk with a prefix receives calls', () => {
    const ofKeys = (keys: object): string =>
      warningsOf({
        trunks: [{ ...trunk('a', { country: 'GB', ...keys }), sources: ['192.0.2.1'] }],
      });
    assert.match(ofKeys({ prefix: '99901' }), /incomingPrefix: '99901'/u);
    assert.equal(ofKeys({ prefix: '99901', incomingPrefix: '' }), '');
  });
});

describe('a SIP port that is restricted on one transport', () => {
  for (const [open, isWarned] of [
    [{}, true],
    [{ name: 'carriers' }, true],
    [{ trunksOnly: true }, false],
    [{ trunksOnly: false }, false],
    [{ name: 'phones' }, false],
    [{ port: 5080 }, false],
    [{ address: '127.0.0.2' }, false],
    [{ transport: 'ws', port: 5060 }, false],
  ] as const)
    it(`is ${isWarned ? '' : 'not '}reported beside ${JSON.stringify(open)}`, () => {
      const closed = { name: 'carriers', transport: 'udp', trunksOnly: true };
      const lines = warningsOf({ sip: { listeners: [closed, { transport: 'tcp', ...open }] } });
      assert.equal(/port 5060 is restricted over udp, .* over tcp/u.test(lines), isWarned);
    });
});
