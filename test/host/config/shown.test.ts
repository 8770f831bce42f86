import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { stringify } from 'yaml';
import {
  parseConfig,
  poolHealth,
  effectiveConfig,
  shownConfig,
  type Config,
} from '../../../src/host/config/index.ts';

/** Every place that takes a secret, each with its own, in every form that a secret has. */
const secretive = `
name: peer-1
stamps: { keys: [{ id: a, secret: plain-stamp-secret }, { id: b, secret: { env: STAMP } }] }
gossip:
  keys: [{ file: gossip.key }]
  discovery: { etcd: { endpoints: ['http://127.0.0.1:2379'], username: u, password: plain-password } }
admin: { token: { file: token } }
hep: { address: homer, password: plain-password-of-homer }
http:
  listeners:
    - port: 8080
      requestHeaders: { set: { Authorization: Basic plain-login, X-Api-Key: plain-api, X-From: cluster } }
application: { kind: embedded, module: demo }
`;

const embedded = 'application: { kind: embedded, module: demo }';

const gossipKey = Buffer.alloc(16, 7).toString('base64');

function read(text: string): Config {
  const result = parseConfig(text, '/etc/sailring/peer.yaml', {
    hostname: 'host',
    env: { STAMP: 'hidden-stamp-secret' },
    readFile: (path) => Buffer.from(path.endsWith('token') ? 'hidden-token-of-admin' : gossipKey),
  });
  assert.ok(result.ok, JSON.stringify(result));
  return result.config;
}

describe('a configuration that is shown', () => {
  it('has no secret, wherever it came from', () => {
    const text = stringify(shownConfig(read(secretive)));
    assert.doesNotMatch(text, /plain-|hidden-/u);
    assert.ok(!text.includes(gossipKey));
    for (const name of ['X-From: cluster', 'id: a', 'username: u']) assert.ok(text.includes(name));
  });

  for (const section of ['requestHeaders', 'responseHeaders'])
    for (const change of ['set', 'add'])
      for (const header of [
        "authorization: { template: 'hidden $host' }",
        'X-API-KEY: { template: hidden }',
        'X-Origin-Verify: hidden',
        'X-Jwt: hidden',
        'X-Access-Code: hidden',
        'X-DbPass: hidden',
        'X-HubSig: hidden',
        'X-Api: ApiKey hidden',
        'X-Db-Passwd: hidden',
        'X-Session-Id: hidden',
        'X-Upstream: Bearer hidden',
        'X-Upstream: { template: basic hidden }',
        "X-Upstream: 'https://user:hidden@app.example/'",
      ])
        it(`hides ${section}.${change} with ${header}`, () => {
          const listener = `{ ${section}: { ${change}: { ${header}, X-Client: { template: $remote_addr } } } }`;
          const text = stringify(
            shownConfig(read(`http: { listeners: [${listener}] }\n${embedded}`)),
          );
          assert.doesNotMatch(text, /hidden/u);
          assert.match(text, /template: \$remote_addr/u);
        });

  it('hides the credentials in URLs and in the query of a health check', () => {
    const text = stringify(
      shownConfig(
        read(`${embedded}
http: { listeners: [{ locations: { 'http://u:hidden@a/': 'https://hidden@b/@me/' } }] }
health: { path: '/healthz?full=1&Access_Token=hidden&x=2' }
pools: { web: { health: { path: '/?apikey=hidden' } } }`),
      ),
    );
    assert.doesNotMatch(text, /hidden/u);
    for (const rest of ['@b/@me/', 'full=1&Access_Token=(secret)&x=2'])
      assert.ok(text.includes(rest));
  });

  it('leaves harmless headers as they are', () => {
    const value = 'a="https://a.example",b="mailto:x@y"';
    const headers = `{ X-Design: '${value}', X-Cache-Bypass: shown }`;
    const listener = `{ responseHeaders: { set: ${headers} } }`;
    const text = stringify(shownConfig(read(`http: { listeners: [${listener}] }\n${embedded}`)));
    for (const rest of [value, 'X-Cache-Bypass: shown']) assert.ok(text.includes(rest), rest);
  });

  it('is not quoted with the credentials of a URL in an error', () => {
    const text = `${embedded}\nhttp: { listeners: [{ locations: { 'ftp://u:hidden@a/': / } }] }`;
    assert.throws(() => read(text), /"message":"[^,]*ftp:\/\/\(secret\)@a/u);
  });

  for (const [what, text] of [
    [
      'an application beside the peer',
      'http: { listeners: [{}] }\napplication: { kind: upstream, http: { host: a, port: 1 } }',
    ],
    [
      'servers elsewhere and no application',
      `sip: { internal: { address: 192.0.2.1 }, listeners: [{ transport: udp }] }
stamps: { keys: [{ id: a, secret: 0123456789abcdef }] }
instances: { list: [{ name: a, sip: 'a.example:5060', transport: tcp, http: '[2001:db8::1]:80' }] }`,
    ],
    [
      'listeners of all kinds',
      `sip:
  publicAddress: sip.example.com:5060
  listeners: [{ transport: udp }, { transport: tcp, port: 5080, advertise: 'tls:sip.example.com:5061' }]
application: { kind: embedded, module: demo }`,
    ],
  ] as const)
    it(`is a file that means the same, with ${what}`, () => {
      const config = read(`name: peer-1\n${text}`);
      const again = read(stringify(shownConfig(config)).replace('(secret)', 'x'.repeat(16)));
      assert.deepEqual(shownConfig(again), shownConfig(config));
      const { stamps, health, application } = config;
      assert.deepEqual({ ...again, stamps, health, application }, config);
    });

  const demo = 'http: { listeners: [{}] }\napplication: { kind: embedded, module: demo }';

  it('names the switches that the file leaves to the peer, and reads them back as omitted', () => {
    const engines = "media: { engines: [{ name: a, address: '127.0.0.1:2223' }] }";
    const switches = ({ sip, health, media }: Config) => {
      const { budget, failFast } = sip.failover;
      return [budget, failFast, health.probeUp, health.probeCalls, media!.recover];
    };
    const config = read(`${demo}\n${engines}\nhealth: { probeCalls: false }`);
    const shown = effectiveConfig(config) as Config;
    assert.deepEqual(switches(shown), ['auto', true, 'auto', false, 'auto']);
    const again = read(stringify(shown));
    assert.deepEqual(switches(again), [undefined, true, undefined, false, undefined]);
    assert.deepEqual(effectiveConfig(again), shown);
  });

  it('has the default of health.path, which turns no active check on', () => {
    const config = read(
      `${demo}\nhealth: { probeUp: true }\npools: { a: { health: { probeMs: 2s } } }`,
    );
    const shown = shownConfig(config) as Config;
    assert.equal(shown.health.path, '/');
    assert.deepEqual(shown.pools, { a: { health: { probeMs: 2_000 } } });
    for (const pool of [undefined, 'a']) assert.equal(poolHealth(config, pool).path, undefined);
  });

  for (const [setting, shown, parsed] of [
    ['', 16_384, undefined],
    [', connectionsMax: 9', 9, 9],
  ] as const)
    it(`has a connectionsMax of ${shown}`, () => {
      const application = `application: { kind: upstream, http: { host: a${setting} } }`;
      const config = read(`http: { listeners: [{}] }\n${application}`);
      const valueIn = ({ application: own }: Config): unknown =>
        own.kind === 'upstream' && own.http?.connectionsMax;
      assert.deepEqual([valueIn(shownConfig(config) as Config), valueIn(config)], [shown, parsed]);
    });

  it('has the health.path of the file', () => {
    const shown = shownConfig(read(`${demo}\nhealth: { path: /healthz }`)) as Config;
    assert.equal(shown.health.path, '/healthz');
  });
});
