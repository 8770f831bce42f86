import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { localConfig } from '../../../src/cli/local-cluster/cluster-config.ts';
import { clusterPorts } from '../../../src/cli/local-cluster/cluster-ports.ts';
import { startFiles } from '../../../src/cli/local-cluster/watched-files.ts';
import { temporaryTree } from '../../support/file-tree.ts';
import { formatProblem, storeOf } from '../../../src/host/config/index.ts';

const ports = clusterPorts(3, 20_000);
const secret = 's'.repeat(43);

function read(settings: string | undefined, options: object = {}) {
  const path = settings === undefined ? undefined : '/site/settings.yaml';
  const plan = {
    ports,
    secret,
    memberSecret: secret,
    folder: '/tmp/c',
    isWatched: false,
    settings: path,
    ...options,
  };
  const readFile = (name: string) => Buffer.from(name === path ? settings! : '');
  return localConfig(plan, ports.peers[1]!, { hostname: 'x', env: {}, readFile });
}

function configOf(settings?: string, options?: object) {
  const { result } = read(settings, options);
  assert.ok(result.ok, result.ok ? '' : result.problems.map(formatProblem).join('\n'));
  return result.config;
}

describe('the configuration of a peer of "sailring cluster"', () => {
  it('knows the other peers and the public address', () => {
    const config = configOf(undefined, { rules: '/rules.xml' });
    assert.equal(config.name, 'peer-2');
    assert.deepEqual(config.gossip.seeds, ['127.0.0.1:20014', '127.0.0.1:20034']);
    assert.equal(config.sip.publicAddress, '127.0.0.1:20000');
    assert.equal(config.rules.file, '/rules.xml');
    assert.equal(storeOf(config), 'memory');
    assert.equal(Buffer.from(config.stamps.keys[0]!.secret).toString(), secret);
  });

  it('has a routing script that --watch follows, with its imports', async (t) => {
    const folder = temporaryTree(t, {
      'site.yaml': 'rules: { script: route.ts }',
      'route.ts': "export { sip } from './checks.ts';",
      'checks.ts': 'export function sip() {}',
    });
    const settings = `${folder}/site.yaml`;
    const files = await startFiles({ ports, secret, memberSecret: secret, folder, settings });
    for (const name of ['route.ts', 'checks.ts']) assert.ok(files.includes(`${folder}/${name}`));
  });

  it("takes a site's trunks, but neither its addresses nor its database", () => {
    const settings = `application: { kind: embedded, module: app.mjs, store: postgres://db/production }
sip: { publicAddress: 192.0.2.1:5060, listeners: [{ name: out, transport: tls }] }
trunks: [{ name: acme, gateways: [sip.example.com], transport: tls, listener: out }]`;
    const config = configOf(settings);
    assert.equal(config.trunks[0]!.name, 'acme');
    assert.equal(config.sip.publicAddress, '127.0.0.1:20000');
    assert.match(storeOf(config)!, /clusters.*\.db$/u);
    const ignored = ['application.store', 'sip.publicAddress', 'sip.listeners', 'trunks.listener'];
    assert.deepEqual(read(settings).ignoredKeys, ignored);
  });

  it('uses media engines only if all are on this machine', () => {
    const media = (address: string) =>
      `media: { engines: [{ name: a, address: 127.0.0.1:2223 }, { name: b, address: ${address}:2223 }] }`;
    assert.equal(configOf(media('127.0.0.2')).media?.engines.length, 2);
    assert.equal(configOf(media('192.0.2.1')).media, undefined);
  });

  it('lets the options override the settings', () => {
    const settings = 'application: { kind: embedded, module: a.mjs }\nrules: { file: a.xml }';
    const config = configOf(settings, { module: '/b.mjs', rules: '/b.xml', store: 'memory' });
    assert.partialDeepStrictEqual(config.application, { module: '/b.mjs', store: 'memory' });
    assert.equal(config.rules.file, '/b.xml');
  });

  it("runs the demo instead of the site's servers", () => {
    const settings = `instances: { list: [{ name: a, http: 192.0.2.1:80 }] }
application: { kind: upstream, sip: { host: 192.0.2.2 } }`;
    assert.partialDeepStrictEqual(configOf(settings).application, { module: 'demo' });
    assert.deepEqual(read(settings).ignoredKeys, ['instances', 'application']);
  });

  it('reports a mistake at its line in the settings', () => {
    const { result } = read('name: a\ntrunks: [{ nmae: acme }]');
    assert.match(result.ok ? '' : formatProblem(result.problems[0]!), /settings\.yaml:2:/u);
  });
});
