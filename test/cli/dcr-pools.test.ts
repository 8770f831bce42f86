import assert from 'node:assert/strict';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, describe, it } from 'node:test';
import { digestInPool } from '../../src/protocol/ring/pool-digest.ts';
import { digestOf } from '../../src/cluster/routing/routing-key.ts';
import { run } from './recorded-output.ts';

const folder = mkdtempSync(join(tmpdir(), 'sailring-dcr-pools-'));
after(() => {
  rmSync(folder, { recursive: true });
});
const rules = join(import.meta.dirname, '../../dcr-examples/site-pools.xml');
const request = 'GET /api/x?room=7 HTTP/1.1\nHost: a\n';

function file(name: string, content: string): string {
  writeFileSync(join(folder, name), content);
  return join(folder, name);
}

describe('pools in the dcr commands', () => {
  it('are listed by check', async () => {
    const { out } = await run(['dcr', 'check', rules]);
    assert.match(out, /1 http pool rules; named pools: sockets, api, pages\)/);
  });

  it('are shown by explain, with the digest within the pool', async () => {
    const { out } = await run(['dcr', 'explain', rules, file('request.txt', request)]);
    assert.match(out, /^pool +api$/m);
    assert.ok(out.includes(digestInPool(digestOf('7'), 'api')), out);
  });

  it('are compared by test, also among requests that must meet', async () => {
    const cases = [
      { http: request, pool: 'pages' },
      { same: [{ http: request }, { http: request.replace('/api', '') }] },
    ];
    const path = file('site.cases.yaml', JSON.stringify({ cases }));
    const { exitCode, err } = await run(['dcr', 'test', rules, '--cases', path]);
    assert.equal(exitCode, 1);
    assert.match(err, /has the pool "api" by .*; expected the pool "pages"\n/);
    assert.match(err, /has the pool "pages" by .*; expected the pool "api", as "GET \/api/);
  });
});
