import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { formatProblem, parseConfig } from '../../../src/host/config/index.ts';

const world = { hostname: 'host', env: {}, readFile: () => undefined };
const application = 'application: { kind: upstream, http: { host: 127.0.0.1, port: 80 } }';
const trunk = (keys: string): string =>
  `trunks:\n  - name: acme\n    gateways: [192.0.2.1]\n    ${keys}`;

/** Returns the errors or warnings of a file, and asserts that they do not contain the secret `PW`. */
function problemsOf(text: string): string {
  const result = parseConfig(`${text}\n${application}\n`, 'peer.yaml', world);
  const problems = (result.ok ? result.warnings : result.problems).map(formatProblem).join('\n');
  assert.ok(!problems.includes('PW'), `${text}\n${problems}`);
  return problems;
}

describe('a mistyped secret', () => {
  for (const [keys, expected] of [
    ['credentials: { user: a, password: !PW }', /:4:39: .*tag.*in single quotes/u],
    ['credentials: { user: a, password: *PW }', /:4:39: .*alias.*in single quotes/u],
    ['credentials: { user: a, password: ab,PW }', /:4:42: .*unknown key.*comma in quotes/u],
    ['credentials: { user: a, password:PW }', /:4:29: .*unknown key.*space after/u],
    ['credentials: { password:PW user: a }', /:4:20: .*unknown key "password:…"/u],
    ['credentials: { user: a, pasword: PW }', /"pasword".*did you mean "password"/u],
    ['credentials: { user: a, pasword: }', /did you mean "password"/u],
    ['credentials: { user: "a:PWé", password: b }', /:4:26: .*is not a user name/u],
    ['register: a:PW@host', /:4:15: .*register must be true or false or a group/u],
    ['register: { user: "a:PW" }', /:4:23: .*user "a:…" is not the user part/u],
    ['register: { user: a, password: ab,PW }', /unknown key "password"/u],
    ['domain: sip:a:PW@host', /:4:13: .*domain "sip:…@host"/u],
  ] as const)
    it(`is located but not quoted in ${keys}`, () => {
      assert.match(problemsOf(trunk(keys)), expected);
    });

  it('is not quoted as part of a URL or a header name', () => {
    assert.match(
      problemsOf('gossip:\n  discovery: { etcd: { endpoints: ["https://a:PW@b/c"] } }'),
      /URL/u,
    );
    assert.match(
      problemsOf(
        'http: { listeners: [{ port: 80, requestHeaders: { set: { "X-Key: PW": a } } }] }',
      ),
      /header name/u,
    );
  });

  const marks = Array.from('!"#$%&\'()*+,-./:;<=>?@[\\]^_`{|}~ ');
  const values = [
    ...marks.flatMap((mark) => [`${mark}PW`, `a${mark}PW`, `${mark} PW`, `PW${mark}`]),
    ...['!!PW', '!a!PW', '!PW!', '!<PW>', '"a\\UPW"', '"a"PW"', '{PW}', '[PW]', 'a\n%PW'],
  ];
  for (const place of [
    trunk('credentials: { user: a, password:VALUE }'),
    trunk('credentials:\n      user: a\n      password:VALUE'),
    trunk('outgoingHeaders: { set: { X-Key:VALUE } }'),
    'http: { listeners: [{ port: 80, requestHeaders: { set: { Authorization:VALUE } } }] }',
    'admin: { token:VALUE }',
    'admin:\n  readToken:VALUE',
    'stamps: { keys: [{ id: a, secret:VALUE }] }',
    'gossip: { keys: [VALUE] }',
    'hep: { address: "192.0.2.1:9060", password:VALUE }',
    'hep:\n  address: 192.0.2.1:9060\n    password:VALUE',
    'gossip:\n  discovery: { etcd: { endpoints: ["http://a"], username: a, password:VALUE } }',
  ])
    it(`is not quoted with any punctuation in ${JSON.stringify(place)}`, () => {
      for (const value of values)
        for (const space of ['', ' ']) problemsOf(place.replace('VALUE', () => space + value));
    });
});
