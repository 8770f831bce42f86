import assert from 'node:assert/strict';
import { join } from 'node:path';
import { describe, it, type TestContext } from 'node:test';
import { plainRequest } from '../../../src/observability/diagnostics/explain/index.ts';
import { temporaryTree } from '../../support/file-tree.ts';
import { run } from '../recorded-output.ts';

const yaml = `name: peer-1
instances:
  list:
    - { name: a, sip: '127.0.0.1:5081', http: '127.0.0.1:8081' }
    - { name: b, pool: partners, sip: '127.0.0.1:5082', http: '127.0.0.1:8082' }
trunks: [{ name: cheap, gateways: [192.0.2.7] }, { name: good, gateways: [192.0.2.8] }]
outbound: [{ trunks: [cheap] }]
sip: { country: GB, listeners: [{ transport: udp }] }
http:
  listeners: [{}]
  contextRoots:
    - { path: /, kind: web }
    - { path: /shop, kind: web, pool: partners }
    - { path: /closed, kind: web, access: { deny: [all] } }
rules: { script: route.mjs, scriptTimeoutMs: 50 }`;

function explain(t: TestContext, script: string, ...args: string[]) {
  const folder = temporaryTree(t, { 'peer.yaml': yaml, 'route.mjs': script });
  return run(['explain', '-c', join(folder, 'peer.yaml'), ...args]);
}

describe('sailring explain with a routing script', () => {
  for (const request of ['sip:42@example.com', 'http://example.com/'])
    it(`says that it has skipped the script for ${request}`, async (t) => {
      const { out } = await explain(t, 'throw new Error("imported")', request);
      assert.match(out, /^script +skipped$/mu);
      assert.match(out, /The routing script was skipped, so the real result may differ\.\n$/u);
    });

  const call = 'sip:+442079460123@example.com';
  for (const [body, expected, ...args] of [
    ['return { status: 403 }', /script +status 403\n[^]*by the peer itself: 403 Forbidden\.\n$/u],
    [
      "return { challenge: 'phones' }",
      /script +status 407\n[^]*by the peer itself: 407 Proxy Auth/u,
    ],
    [
      "return { pool: 'partners', key: request.callee }",
      /goes to b, .*the routing script gives that key\. It belongs to the pool partners\.\n$/u,
    ],
    ['await new Promise(() => {})', /failed: .*not decided within 50 ms[^]*itself: 500/u],
    [
      "return { trunks: ['good'] }",
      /script +trunks good\n[^]*through the trunk good, .* the routing script \(good\)/u,
      '--from',
      '127.0.0.1:5081',
    ],
  ] as const)
    it(`follows "${body}" with --run-script`, async (t) => {
      const script = `export async function sip(request) { await null; ${body} }`;
      const { out, err } = await explain(t, script, call, '--run-script', ...args);
      assert.match(out + err, expected);
    });

  for (const [body, expected, path = '/page'] of [
    ['', /script +passed\n[^]*\ba\b.*the pool default\.\n$/u],
    ['return { status: 403 }', /script +status 403\n[^]*by the peer itself: 403 Forbidden\./u],
    [
      "return { pool: 'partners', key: request.path }",
      /goes to b, .*the routing script gives that key\. It belongs to the pool partners\.\n$/u,
    ],
    ["return { pool: 'absent' }", /itself: 404 Not Found.*absent/u],
    ["return { target: '/shop?a' }", /script +path \/shop\n[^]*the pool partners\.\n$/u],
    ["return { target: '/closed' }", /script +path \/closed\n[^]*itself: 403 because/u],
    ['await new Promise(() => {})', /failed: .*not decided within 50 ms[^]*itself: 500/u],
    ['return { status: 200 }', /script +skipped\n[^]*itself: 403 because/u, '/closed'],
    ['return { status: 200 }', /is ambiguous[^]*itself: 400 because/u, '//page'],
  ] as const)
    it(`follows "${body}" for ${path} with --run-script, which runs it at most once`, async (t) => {
      const script = `let runs = 0;
        export async function http(request) { if (++runs > 1) throw new Error(); ${body} }`;
      const { out, err } = await explain(t, script, `http://example.com${path}`, '--run-script');
      assert.match(out + err, expected);
    });

  it('shows the challenge for a URI, and says why a saved request that is as short gets none', async (t) => {
    const uri = 'sip:1@a.test';
    const short = join(temporaryTree(t, { 'invite.txt': plainRequest(uri)! }), 'invite.txt');
    const script = "export const sip = () => ({ challenge: 'phones.example.com' })";
    assert.match((await explain(t, script, uri, '--run-script')).out, /peer itself: 407 /u);
    const { out } = await explain(t, script, short, '--run-script');
    assert.match(
      out,
      /is dropped: the peer's own response would be more than 1\.5 times as large/u,
    );
  });

  it('does not run the script at a running peer', async () => {
    const { exitCode, err } = await run(['explain', call, '--run-script']);
    assert.equal(exitCode, 1);
    assert.match(err, /needs --config/u);
  });
});
