import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { describeStore, parsePostgresUrl } from '../../../src/base/store-address.ts';
import { defaultStore } from '../../../src/cli/local-cluster/cluster-store.ts';
import { formatProblem, parseConfig } from '../../../src/host/config/index.ts';
import { shownConfig, storeOf, type ConfigResult } from '../../../src/host/config/index.ts';

const url = 'postgres://app:hunter2@db.example.com/calls';
const seeds = { gossip: { seeds: ['127.0.0.1:7000'] } };

function parsed(application: object, more: object = {}): ConfigResult {
  const content = {
    stamps: { keys: [{ id: 'k', secret: 'a secret of the tests alone' }] },
    http: { listeners: [{}] },
    application: { kind: 'embedded', module: 'app.mjs', ...application },
    ...more,
  };
  const world = { hostname: 'h', env: { URL: url }, readFile: () => Buffer.from(`${url}\n`) };
  return parseConfig(JSON.stringify(content), '/etc/site/peer.yaml', world);
}

/** Returns the store of a valid configuration, or else its errors. */
function outcome(application: object, more?: object): string {
  const result = parsed(application, more);
  return result.ok ? String(storeOf(result.config)) : result.problems.map(formatProblem).join();
}

describe('application.store', () => {
  it('defaults to a file in the data folder, and for the demo to memory', () => {
    assert.equal(outcome({}, { dataDir: 'data' }), '/etc/site/data/sessions.db');
    assert.equal(outcome({}), 'undefined');
    assert.equal(outcome({ module: 'demo' }, seeds), 'memory');
  });

  it('is required of a peer that can join a cluster', () => {
    const dns = [{ name: 'peers.example.com', type: 'address', port: 7946 }];
    const open = { listen: { address: '192.0.2.1' }, insecure: true };
    for (const more of [seeds, { gossip: open }, { gossip: { discovery: { dns } } }]) {
      assert.match(outcome({}, more), /can join a cluster.*store: postgres:.*store: memory/u);
      assert.equal(outcome({ store: 'memory' }, more), 'memory');
    }
  });

  it('resolves paths from the file, also those in a URL', () => {
    assert.equal(outcome({ store: '../s.sqlite' }), '/etc/s.sqlite');
    const address = parsePostgresUrl(outcome({ store: `${url}?sslrootcert=a%20b.pem` }));
    assert.equal(typeof address === 'object' && address.sslrootcert, '/etc/site/a b.pem');
  });

  it('reads a URL from a secret, and never shows its password', () => {
    for (const store of [url, { env: 'URL' }, { file: 'store.url' }]) {
      const result = parsed({ store });
      assert.ok(result.ok);
      assert.equal(storeOf(result.config), url);
      assert.doesNotMatch(JSON.stringify(shownConfig(result.config)), /hunter2/u);
    }
    assert.equal(describeStore(url), 'PostgreSQL at db.example.com:5432/calls');
    assert.equal(describeStore('postgresql://[::1]:6/d?password=x'), 'PostgreSQL at [::1]:6/d');
    assert.equal(describeStore('postgres://u@/d?host=/run/pg'), 'PostgreSQL at /run/pg:5432/d');
  });

  for (const store of [
    ...['', 'Memory', 'postgres', ':memory:', 'sqlite:hunter2.db', 'mysql://u:hunter2@h/a.db'],
    ...['host=h password=hunter2 dbname=a.db', 'postgres:///hunter2', 'postgres://u:hunter2@a,b/d'],
    ...['/', '?', '#', '%'].map((mark) => `postgres://u:12${mark}hunter2@h/d`),
    ...['sslmod=require', 'sslmode=prefer', 'port=x'].map((query) => `${url}?${query}`),
  ])
    it(`rejects "${store}" without quoting it`, () => {
      assert.match(outcome({ store }), /^(?!.*hunter2).* error: .*application\.store/u);
    });
});

it('sailring cluster keeps one file for each module and port', () => {
  const file = defaultStore('/srv/app.mjs', 5060);
  assert.match(file, /\/clusters\/app-\w+-5060\.db$/u);
  assert.notEqual(defaultStore('/other/app.mjs', 5060), file);
});
