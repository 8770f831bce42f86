import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { StatelessProxy } from '../../sim/site/stateless-proxy.ts';
import { RecoverySite, type RecoverySiteOptions } from './recovery-site.ts';

const hosts = ['203.0.113.1'];
const trunks = [{ name: 'acme', sources: hosts, limits: { callDurationMs: 60_000 } }];

function timedSite(options: RecoverySiteOptions = {}) {
  const rig = new RecoverySite({ lostCalls: 'ignore', keys: { health: {}, trunks }, ...options });
  const gateway = rig.phone('gateway', 'UDP', `${hosts[0]}:5060`);
  const dial = () => {
    const call = gateway.call('sip:200@example.com');
    rig.run(2_000);
    return call;
  };
  return { rig, dial };
}

describe("a peer's own request in a dialog", () => {
  for (const remoteServers of [0, 3])
    it(`ends a call only at its ${remoteServers ? 'remote' : 'sidecar'} server, when that returns`, () => {
      const { rig, dial } = timedSite({ remoteServers });
      const call = dial();
      const { server, dialog } = rig.legOf(call);
      const { admits } = server;
      server.admits = () => false;
      rig.run(120_000);
      assert.equal(rig.requestsAt('server', call.callId, 'BYE').length, 0);
      server.admits = admits;
      rig.until(() => dialog.state === 'ended', 40_000, call.callId);
      assert.ok(dialog.bye!.cseq <= 2 ** 31 - 2 ** 12 + 8, 'the BYE was not repeated meanwhile');
    });

  it('moves the audio only at the server of the call', () => {
    const { rig, dial } = timedSite({ keys: {}, isAnchored: true, movesMedia: true });
    const call = dial();
    rig.crash(rig.legOf(call).name);
    rig.site.engines.find(({ sessions }) => sessions.length > 0)!.crash();
    rig.run(60_000);
    assert.equal(rig.requestsAt('server', call.callId, 'INVITE').length, 1);
  });

  it('leaves no timeout behind that could release the session of a later repair', () => {
    const { rig, dial } = timedSite({ keys: {}, isAnchored: true, movesMedia: true });
    const call = dial();
    rig.crash(rig.legOf(call).name);
    rig.run(10_000);
    const engine = rig.site.engines.find(({ sessions }) => sessions.length > 0)!;
    engine.crash();
    engine.start();
    rig.run(70_000);
    assert.ok(rig.count('lost_calls', 'not-moved') > 0);
    assert.equal(rig.count('media_sessions', 'abandoned'), 0);
  });

  it('fails over with proxyKeep', () => {
    const { rig, dial } = timedSite({ remoteServers: 0 });
    for (const name of rig.servers.keys()) {
      const [host, port] = rig.servers.get(name)!.address.split(':');
      const sip = { host, port: Number(port), transport: 'udp' };
      rig.keys = { ...rig.keys, application: { kind: 'upstream', sip, proxyKeep: true } };
      rig.site.killPeer(name, 'process');
      rig.startPeer(name);
      rig.run(10_000);
    }
    const call = dial();
    rig.crash(rig.legOf(call).name);
    rig.run(120_000);
    assert.equal(rig.requestsAt('server', call.callId, 'BYE').length, 1);
  });

  for (const dead of ['s1', 's2'])
    it(`passes another stateless proxy if ${dead} is dead`, () => {
      const { rig, dial } = timedSite({ remoteServers: 2 });
      const phone = rig.phone('phone');
      for (const name of rig.servers.keys())
        new StatelessProxy(rig.site, name, `sip:300@${phone.address}`);
      const call = dial();
      rig.crash(dead);
      rig.until(() => phone.received[0]!.bye !== undefined, 65_000, call.callId);
    });
});
