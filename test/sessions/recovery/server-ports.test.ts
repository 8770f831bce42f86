import assert from 'node:assert/strict';
import { it } from 'node:test';
import { RecoverySite } from './recovery-site.ts';

for (const port of [5080, 5082])
  it(`a quick restart ends a call from port ${port} of a server with two ports, although its INVITE was not saved`, () => {
    const instances = {
      list: [{ name: 's1', sip: '10.0.2.1:5080' }],
      overrides: [{ name: 's1', sip: { extraServerNodes: ['10.0.2.1:5082'] } }],
    };
    const rig = new RecoverySite({ remoteServers: 1, lostCalls: 'hang-up', keys: { instances } });
    const server = rig.servers.get('s1')!;
    if (port !== 5080) server.imitateFreeSwitch(port);
    const [confirmed] = rig.conference(1);
    rig.request(rig.dialogOf(confirmed!), 'BYE');
    const callee = rig.phone('callee');
    rig.behaviour = () => ({ ringMs: 2_000 });
    const setMode = (lostCalls: string): void => {
      rig.keys = { ...rig.keys, sip: { lostCalls } };
      for (const { name } of rig.site.cluster.running) rig.site.cluster.reload(name);
    };
    setMode('ignore');
    const call = server.call(`sip:callee@${callee.address}`);
    rig.run(1_000);
    setMode('hang-up');
    rig.run(40_000);
    assert.equal(call.status, 200);
    assert.equal(callee.received[0]!.state, 'established');
    server.crash();
    server.start();
    rig.run(20_000);
    assert.equal(callee.received[0]!.endedBy, 'remote-bye');
  });

for (const ringMs of [10, 8_000])
  it(`a server keeps the call that it places from its second port just after a restart, and that rings for ${ringMs} ms`, () => {
    const instances = {
      list: [{ name: 's1', sip: '10.0.2.1:5080' }],
      overrides: [{ name: 's1', sip: { extraServerNodes: ['10.0.2.1:5082'] } }],
    };
    // The peers probe the closed port at intervals, so the moment of the restart matters.
    for (let downMs = 5_000; downMs < 6_000; downMs += 250) {
      const rig = new RecoverySite({ remoteServers: 1, lostCalls: 'hang-up', keys: { instances } });
      const server = rig.servers.get('s1')!;
      server.imitateFreeSwitch(5082);
      rig.request(rig.dialogOf(rig.conference(1)[0]!), 'BYE');
      rig.run(2_000);
      rig.crash('s1');
      rig.phone('caller').call('sip:room1@example.com');
      rig.run(downMs);
      rig.restart('s1');
      const callee = rig.phone('callee');
      rig.behaviour = () => ({ ringMs });
      const { callId } = server.call(`sip:callee@${callee.address}`);
      rig.run(10_000);
      assert.equal(callee.received[0]!.state, 'established', rig.site.cluster.trace.ofCall(callId));
    }
  });
