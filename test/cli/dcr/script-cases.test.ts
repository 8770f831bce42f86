import assert from 'node:assert/strict';
import { join } from 'node:path';
import { describe, it, type TestContext } from 'node:test';
import { temporaryTree } from '../../support/file-tree.ts';
import { Child } from '../child.ts';
import { run } from '../recorded-output.ts';

const script = `
export async function sip({ callee, listener, clientHost, trunk, server }) {
  if (server) return { trunks: ['acme'] };
  if (callee === 'free') return undefined;
  if (callee === 'phone') return { challenge: 'phones' };
  if (callee === 'typo') return { staus: 403 };
  if (trunk === undefined) return { status: 403 };
  return { pool: listener, headers: { 'X-From': trunk + ' ' + clientHost, 'X-Old': null } };
}`;

function files(t: TestContext, cases: readonly string[], text = script): string {
  const yaml = `cases:\n${cases.map((it) => `  - { ${it} }\n`).join('')}`;
  return join(temporaryTree(t, { 'route.mjs': text, 'route.cases.yaml': yaml }), 'route.mjs');
}

describe('sailring dcr test with a routing script', () => {
  it('passes the inputs to the script, and compares its decisions', async (t) => {
    const file = files(t, [
      'sip: "sip:free@a.test", decision: null',
      'sip: "sip:phone@a.test", decision: { challenge: phones }',
      'sip: "sip:1@a.test", decision: { status: 403 }',
      'sip: "sip:1@a.test", server: pbx, decision: { trunks: [acme] }',
      'sip: "sip:1@a.test", listener: edge, client: 192.0.2.9, trunk: acme, decision: { pool: edge, headers: { X-From: acme 192.0.2.9, X-Old: null } }',
    ]);
    const expected = { exitCode: 0, out: `${file}: ok (5 messages)\n`, err: '' };
    assert.deepEqual(await run(['dcr', 'test', file]), expected);
  });

  it('reports a wrong decision, and an invalid one even if the case expects it', async (t) => {
    const file = files(t, [
      'sip: "sip:1@a.test", decision: null',
      'sip: "sip:typo@a.test", decision: { staus: 403 }',
    ]);
    const { exitCode, err } = await run(['dcr', 'test', file]);
    assert.equal(exitCode, 1);
    assert.match(
      err,
      /yaml:2:\d+: error: .* has the decision \{"status":"403"\}; expected no decision/u,
    );
    assert.match(err, /yaml:3:\d+: error: .* makes the script fail: .*but not staus/u);
  });

  it('runs the function http for an HTTP case', async (t) => {
    const http = `export async function http({ path, listener, clientHost, header }) {
      if (path === '/admin') return { status: 403, body: listener + ' ' + clientHost };
      if (path === '/host') return { headers: { Host: 'b.test' } };
      return header('X-Tier') && { pool: header('X-Tier') };
    }`;
    const cases = [
      'http: "http://a.test/%41dmin", listener: web, client: 192.0.2.9, decision: { status: 403, body: web 192.0.2.9 }',
      'http: "http://a.test/\\nX-Tier: gold", decision: { pool: gold }',
      'http: "http://a.test/", decision: null',
      'sip: "sip:1@a.test", decision: { status: 403 }',
      'http: "http://a.test/admin", decision: null',
      'http: "http://a.test/host", decision: { headers: { Host: b.test } }',
      'http: "http://a.test//admin", decision: null',
    ];
    const { exitCode, err } = await run(['dcr', 'test', files(t, cases, script + http)]);
    assert.equal(exitCode, 1);
    assert.deepEqual(err.match(/(?<=yaml:)\d+/gu), ['6', '7', '8']);
    assert.match(err, /"status":"403"[^]*Host cannot be changed[^]*is ambiguous/u);
  });

  it('rejects a case without a decision, and a trunk for HTTP', async (t) => {
    const file = files(t, [
      'sip: "sip:1@a.test"',
      'http: "http://a.test/", trunk: a, decision: null',
    ]);
    assert.match((await run(['dcr', 'test', file])).err, /has no decision[^]*is an HTTP request/u);
  });

  it('exits with its code although the script keeps the process alive', async (t) => {
    const cases = ['sip: "sip:1@a.test", decision: null'];
    const file = files(t, cases, `setInterval(() => {}, 1000);${script}`);
    assert.deepEqual(await new Child(t, ['dcr', 'test', file]).closed, { code: 1, signal: null });
  });
});
