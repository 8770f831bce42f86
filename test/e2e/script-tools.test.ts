import assert from 'node:assert/strict';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, it } from 'node:test';
import { fetchAdmin } from '../../src/host/admin/generated-token.ts';
import type { RulesStatus } from '../../src/host/admin/index.ts';
import { CallServer } from '../support/call-server.ts';
import { temporaryTree } from '../support/file-tree.ts';
import { freeSipPorts } from '../support/free-port.ts';
import { endPeerProcess, reloadPeerProcess, startPeerProcess } from '../support/peers.ts';
import { openUdpCaller } from '../support/sip-caller.ts';
import { asked } from '../support/waiting.ts';

const address = '127.0.0.1';

const rejecting = (status: number): string => `
  import { appendFileSync } from 'node:fs';
  export const sip = () => ({ status: ${status} });
  export const close = () => appendFileSync(import.meta.dirname + '/closed', '${status} ');`;

async function read(admin: string, path: string): Promise<string> {
  return (await fetchAdmin(`http://${admin}${path}`)).text();
}

async function rulesOf(admin: string): Promise<RulesStatus> {
  return (JSON.parse(await read(admin, '/status')) as { rules: RulesStatus }).rules;
}

describe('the routing script of real peers', () => {
  it('is reloaded and closed by each worker process, and a broken file on disk is reported', async (t) => {
    const folder = temporaryTree(t, { 'route.mjs': rejecting(403) });
    const script = join(folder, 'route.mjs');
    const [gossip, link, admin, internal, port] = await freeSipPorts(5, 2);
    const config = {
      processes: 2,
      rules: { script },
      application: {
        kind: 'upstream',
        sip: { host: address, port: await new CallServer().start(t) },
      },
      gossip: { listen: { address, port: gossip } },
      link: { listen: { address, port: link } },
      admin: { listen: { address, port: admin } },
      sip: {
        listeners: [{ transport: 'udp', address, port }],
        internal: { address, port: internal },
      },
      http: {},
    };
    const peer = await startPeerProcess(t, 'peer-1', config, undefined, () => undefined);
    const expectStatus = async (status: number): Promise<void> => {
      for (let call = 0; call < 8; call++)
        await assert.rejects((await openUdpCaller(t)).call('1', peer.sip.udp), {
          message: new RegExp(`INVITE ${status}`, 'u'),
        });
    };
    const digest = async (): Promise<string> => (await rulesOf(peer.admin)).digest;
    await expectStatus(403);
    const before = await digest();

    writeFileSync(script, 'export function sipp() {}');
    await asked(async () => (await read(peer.admin, '/overview')).includes('did you mean sip?'));
    assert.match(JSON.stringify(await reloadPeerProcess(peer, {})), /did you mean sip\?/u);
    await expectStatus(403);

    writeFileSync(script, rejecting(404));
    assert.deepEqual((await reloadPeerProcess(peer, {})).changed, ['rules.script']);
    await expectStatus(404);
    assert.notEqual(await digest(), before);

    await endPeerProcess(peer);
    assert.equal(
      readFileSync(join(folder, 'closed'), 'utf8').trim().split(' ').sort().join(),
      '403,403,404,404',
    );
  });

  it('has its decisions in the access log, without the values of headers', async (t) => {
    const folder = temporaryTree(t, {
      'route.mjs': `export const sip = ({ callee }) => callee === '0'
        ? { status: 405, headers: { Allow: 'secret' } }
        : { uri: 'sip:42@acme.test', headers: { 'X-Account': 'secret' } };`,
    });
    const peer = await startPeerProcess(t, 'peer-1', {
      application: { kind: 'embedded', module: 'demo' },
      rules: { script: join(folder, 'route.mjs') },
      log: { level: 'warn', access: join(folder, 'access.log') },
    });
    const caller = await openUdpCaller(t);
    await assert.rejects(caller.call('0', peer.sip.udp));
    await caller.within(await caller.call('1', peer.sip.udp), 'BYE', peer.sip.udp);
    await endPeerProcess(peer);
    const lines = readFileSync(join(folder, 'access.log'), 'utf8').trim().split('\n');
    assert.deepEqual(
      lines.map((line) => (JSON.parse(line) as { script?: string }).script),
      ['status 405, headers Allow', 'URI sip:42@acme.test, headers X-Account', undefined],
    );
  });

  it('shows a peer with another script as one with other rules', async (t) => {
    const folder = temporaryTree(t, { 'a.mjs': rejecting(403), 'b.mjs': rejecting(404) });
    const settings = (name: string): Record<string, unknown> => ({
      application: { kind: 'embedded', module: 'demo' },
      rules: { script: join(folder, name) },
    });
    const first = await startPeerProcess(t, 'peer-1', settings('a.mjs'));
    const second = await startPeerProcess(t, 'peer-2', {
      ...settings('a.mjs'),
      gossip: { seeds: [first.gossip] },
    });
    const oddCount = async (): Promise<number> => (await rulesOf(first.admin)).odd.length;
    await reloadPeerProcess(second, settings('b.mjs'));
    await asked(async () => (await oddCount()) === 1);
    await reloadPeerProcess(first, settings('b.mjs'));
    await asked(async () => (await oddCount()) === 0);
    for (const peer of [first, second]) await endPeerProcess(peer);
  });
});
