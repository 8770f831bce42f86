import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { probeLimits } from '../../src/cluster/calls/limits.ts';
import { CallSite, vanish } from './call-site.ts';
import { registering, TrunkSite } from './site/trunk-site.ts';

/* The probes of a site that does not set `health.probeCalls`. */

const byDefault = { config: { health: {} } };

function drained(site: CallSite): number {
  for (const instance of site.site.servers.keys()) site.drain(instance);
  site.run(3_000);
  return site.counted;
}

describe('A lost BYE of an incoming call', () => {
  for (const [layout, options] of Object.entries({
    'a remote server': {},
    'sidecars with worker processes': { remoteServers: 0, workers: 2 },
    'ten peers': { peers: 10 },
  }))
    it(`is found at an Asterisk, with ${layout}`, () => {
      const site = new CallSite({ ...byDefault, ...options });
      for (const server of site.site.servers.values()) server.imitateAsterisk();
      vanish(site.place(6).slice(2));
      assert.equal(drained(site), 2);
    });

  for (const [header, probes] of [
    ['Server: FPBX-16.0.40(18.20.0)', 1],
    ['User-Agent: Asterisk PBX 13', 1],
    ['Server: kamailio (5.6.3), in front of Asterisk', 0],
    ['User-Agent: FreeSWITCH-mod_sofia/1.10', 0],
  ] as const)
    it(`leads to ${probes} probes at a server with "${header}"`, () => {
      const site = new CallSite(byDefault);
      site.server.tryingHeaders = [header];
      vanish(site.place(1));
      assert.deepEqual([drained(site), site.probes.length], [1 - probes, probes]);
    });

  it('leads to no probe with probeCalls: false', () => {
    const site = new CallSite({ config: { health: { probeCalls: false } } });
    site.server.imitateAsterisk();
    vanish(site.place(1));
    assert.deepEqual([drained(site), site.probes.length], [1, 0]);
  });

  it('leads to no probe if the Contact shows that a proxy has forwarded the responses', () => {
    const site = new CallSite(byDefault);
    site.server.imitateAsterisk();
    site.server.contactAddress = '10.0.9.9:5080';
    vanish(site.place(1));
    assert.deepEqual([drained(site), site.probes.length], [1, 0]);
  });

  it('leads to no probe at a server that only forwards the INVITEs of an Asterisk', () => {
    const site = new CallSite(byDefault);
    const headers = ['User-Agent: Asterisk PBX 22'];
    site.place(1, () => site.server.call(`sip:bob@${site.callee.address}`, undefined, { headers }));
    site.server.behaviour = () => ({ ringMs: 50, omitsTrying: true });
    vanish(site.place(1));
    assert.deepEqual([drained(site), site.probes.length], [2, 0]);
  });

  it('leads to no probe once another server has replaced the Asterisk', () => {
    const site = new CallSite(byDefault);
    const isAsterisk = (): boolean =>
      site.site.cluster.peer('p1').core.tracker.probeSafety.isAsterisk('s1');
    site.server.imitateAsterisk();
    site.place(1);
    site.server.tryingHeaders = [];
    site.place(1);
    assert.ok(isAsterisk(), 'the entry does not change with every call');
    site.run(probeLimits.factChangeMs);
    vanish(site.place(1));
    assert.deepEqual([drained(site), site.probes.length], [3, 0]);
  });
});

describe('A lost BYE of an outgoing call at an Asterisk', () => {
  for (const [carrier, sequences, isFreed] of [
    ['has begun a dialog above CSeq 0', [1], true],
    ['has sent no request yet', [], false],
    ['begins with CSeq 0', [0], false],
    ['sometimes begins with CSeq 0', [1, 0, 1], false],
  ] as const)
    it(`${isFreed ? 'is found' : 'leads to no probe'} if the carrier ${carrier}`, () => {
      const rig = new TrunkSite({
        remoteServers: 1,
        trunk: { ...registering, limits: { callsMax: 1 } },
      });
      const server = rig.servers[0]!;
      server.imitateAsterisk();
      // The requests of an incoming call are no evidence.
      rig.establish(rig.gateways[0]!.call('sip:100@example.com'))[0].hangUp();
      rig.run(1_000);
      const call = () =>
        rig.establish(rig.callOut(0, '+442079460123', ['User-Agent: Asterisk PBX 22']));
      for (const sequence of sequences) {
        for (const gateway of rig.gateways) gateway.firstCalleeSequence = sequence;
        call()[1].hangUp();
        rig.run(1_000);
      }
      const [caller, callee] = call();
      vanish([{ caller, callee }]);
      let probes = 0;
      server.admits = ({ method, cseq }) => (probes += Number(method === 'OPTIONS' && !cseq)) >= 0;
      rig.run(60_000);
      const next = rig.callOut();
      rig.run(2_000);
      assert.deepEqual([probes > 0, next.status === 200], [isFreed, isFreed]);
    });
});
