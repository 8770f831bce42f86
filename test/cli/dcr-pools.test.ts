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

describe('the listener in the dcr commands', () => {
  const withRule = (section: string, rule: string): string =>
    file(
      'listener.xml',
      `<user-centric-rules><${section}>${rule}</${section}></user-centric-rules>`,
    );
  const returning = (variable: string): string =>
    `<header name="To" return="${variable}"><exist/></header>`;
  const testing = '<header name=":listener" return="constant.b"><match>^b$</match></header>';

  for (const rule of [returning('listener.name'), testing]) {
    it(`is stated for explain, test and try, and never read from a header: ${rule}`, async () => {
      const path = withRule('sip-pools', rule);
      assert.equal((await run(['dcr', 'check', path])).err, '');
      const sip = 'sip:1@example.com';
      assert.match((await run(['dcr', 'explain', path, sip, '--listener', 'b'])).out, /^pool +b$/m);
      const cases = [
        { sip, listener: 'b', pool: 'b' },
        { same: [{ sip }, { sip, listener: 'b' }], listener: 'b', pool: 'b' },
        { sip: `INVITE ${sip} SIP/2.0\nTo: <${sip}>\nlistener.name: b\nListener: b`, pool: null },
      ];
      file('listener.cases.yaml', JSON.stringify({ cases }));
      const tested = await run(['dcr', 'test', path]);
      assert.equal(tested.exitCode, 0, tested.err);
      assert.match(
        (await run(['dcr', 'try', path, '-'], sip)).out,
        /the listener \(see --listener/,
      );
      const { out } = await run(['dcr', 'try', path, '-', '--listener', 'b', '--json'], sip);
      assert.match(out, /"b"/);
      assert.doesNotMatch(out, /--listener/);
    });

    it(`cannot be part of a routing key: ${rule}`, async () => {
      const { err } = await run(['dcr', 'check', withRule('sip-rules', rule)]);
      assert.match(err, /error: .* is available only in sip-pools and http-pools/);
    });
  }

  for (const guess of ['listener', 'listener.port', 'listner.name', 'request.listener.name'])
    it(`is suggested for ${guess}`, async () => {
      const { err } = await run(['dcr', 'check', withRule('sip-pools', returning(guess))]);
      assert.match(err, /did you mean "listener.name"/);
    });

  it('reaches a plug-in', async () => {
    const path = file(
      'listener.mjs',
      'export const httpPool = ({ listener }) => listener ?? null;',
    );
    const { out } = await run(['dcr', 'explain', path, 'http://a/', '--listener', 'b']);
    assert.match(out, /^pool +b$/m);
  });
});
