import assert from 'node:assert/strict';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, it } from 'node:test';
import { CallServer } from '../support/call-server.ts';
import { Desk } from '../support/desk.ts';
import { ringOf, startPeerProcess } from '../support/peers.ts';
import { openUdpCaller, type Call } from '../support/sip-caller.ts';
import { requireTool } from '../support/tools.ts';

const rules = `<user-centric-rules>
  <sip-pools><header name="Tenant" return="request.Tenant"><exist/></header></sip-pools>
</user-centric-rules>`;

describe('Two tenants with two servers each, behind two peers', () => {
  it("send no request to the other tenant when both of one tenant's servers are killed", async (t) => {
    if (!requireTool('kamailio', t)) return;
    const folder = await mkdtemp(join(tmpdir(), 'sailring-pools-'));
    t.after(() => rm(folder, { recursive: true, force: true }));
    await writeFile(join(folder, 'rules.xml'), rules);
    const desks = [await Desk.open(t, 'a1'), await Desk.open(t, 'a2')];
    const others = [new CallServer(), new CallServer()];
    const ports = await Promise.all(others.map((server) => server.start(t)));
    const list = [
      ...desks.map(({ name, port }) => ({ name, pool: 'a', sip: `127.0.0.1:${port}` })),
      ...ports.map((port, at) => ({ name: `b${at + 1}`, pool: 'b', sip: `127.0.0.1:${port}` })),
    ];
    const config = {
      instances: { list },
      rules: { file: join(folder, 'rules.xml') },
      log: { level: 'error' },
    };
    const first = await startPeerProcess(t, 'peer-1', config);
    const gossip = { listen: { address: '127.0.0.1', port: 0 }, seeds: [first.gossip] };
    const peers = [first, await startPeerProcess(t, 'peer-2', { ...config, gossip })];
    await ringOf(
      peers.map(({ admin }) => admin),
      list.length,
    );

    const caller = await openUdpCaller(t);
    let turn = 0;
    const nextPeer = (): string => peers[turn++ % peers.length]!.sip.udp;
    const call = (tenant: string): Promise<Call> =>
      caller.call('100', nextPeer(), [`Tenant: ${tenant}`]);
    const calls: Call[] = [];
    for (let at = 0; at < 6; at++) calls.push(await call('a'));
    for (const { instance } of calls) assert.match(instance, /^a[12]$/);
    await assert.rejects(call('nobody'), /INVITE 404/);

    await desks[0]!.kill();
    for (let at = 0; at < 6; at++) assert.equal((await call('a')).instance, 'a2');
    await desks[1]!.kill();
    for (let at = 0; at < 12; at++) await assert.rejects(call('a'), /INVITE 500/);
    for (const each of calls)
      assert.equal((await caller.within(each, 'BYE', nextPeer())).status, 500);

    assert.equal((await caller.within(await call('b'), 'BYE', nextPeer())).status, 200);
    assert.equal(others[0]!.calls + others[1]!.calls, 1);
    assert.deepEqual(
      others.flatMap(({ strays }) => strays),
      [],
    );
  });
});
