import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { featureLevels } from '../../src/cluster/features.ts';
import { pipelineLimits } from '../../src/sip-proxy/limits.ts';
import { lowerLimits } from '../support/lower-limits.ts';
import { announceLevel } from './announce-level.ts';
import { Site } from './site/site.ts';
import type { StrictAgent } from './site/strict-agent.ts';

/** A phone on TCP, and a remote server that sends its requests to p1. */
class Rig {
  readonly site: Site;
  readonly server: StrictAgent;
  readonly phone: StrictAgent;
  /** The method and transport of each request that the phone has received. */
  readonly seen: string[] = [];

  constructor(holder: 'p1' | 'p2', serverTransport: 'UDP' | 'TCP' = 'UDP') {
    const spread = { publicSpread: 'floating', serverSpread: 'fixed' } as const;
    this.site = new Site({ seed: 1, peers: 3, remoteServers: 1, serverTransport, ...spread });
    this.server = this.site.servers.get('s1')!;
    this.server.behaviour = () => ({ ringMs: 10 });
    this.server.usesOutboundProxy = true;
    this.phone = this.site.client('ann', 'TCP');
    this.phone.admits = ({ status, method }, transport) => {
      if (status === 0) this.seen.push(`${method} ${transport}`);
      return true;
    };
    if (holder === 'p2') this.site.moveAddresses();
  }

  run(ms = 400): void {
    this.site.cluster.clock.run(ms);
  }

  call(): void {
    this.phone.call('sip:42@example.com');
    this.run();
  }

  disconnect(): void {
    this.site.wire.disconnect(this.phone);
  }

  /** Sends requests in the server's dialog at once, and returns their final statuses. */
  send(...methods: string[]): number[] {
    const statuses: number[] = [];
    for (const method of methods)
      this.server.received[0]!.send(method, [], (status) => statuses.push(status));
    this.run();
    return statuses.filter((status) => status >= 200);
  }
}

describe("a server's request for a closed connection", () => {
  for (const holder of ['p1', 'p2'] as const)
    for (const transport of ['UDP', 'TCP'] as const)
      it(`at ${holder} reaches a UDP Contact from a ${transport} server`, () => {
        const rig = new Rig(holder, transport);
        const { phone, site } = rig;
        phone.contactTransport = 'UDP';
        site.wire.listen('UDP', phone.address, () => phone);
        rig.call();
        rig.disconnect();
        assert.deepEqual([...rig.send('INVITE'), ...rig.send('BYE')], [200, 200]);
        assert.deepEqual(rig.seen, ['INVITE UDP', 'ACK UDP', 'BYE UDP']);
      });

  it('gets 430 if the Contact is unreachable', () => {
    const rig = new Rig('p2');
    rig.call();
    rig.disconnect();
    rig.site.wire.close('TCP', rig.phone.address);
    assert.deepEqual(rig.send('BYE'), [430]);
  });

  it('is not returned while the cluster has an older peer', () => {
    const rig = new Rig('p2');
    const { cluster } = rig.site;
    announceLevel(cluster, 'p1', featureLevels.returnedFlows - 1);
    rig.call();
    rig.disconnect();
    assert.deepEqual(rig.send('BYE'), [200]);
    assert.equal(cluster.peer('p2').core.world.counters.get('sip_outgoing', 'redialled'), 1);
  });

  it('still takes a new connection if newer requests have displaced its original', (t) => {
    lowerLimits(t, pipelineLimits, { returnableRequestsMax: 2 });
    const rig = new Rig('p2');
    rig.call();
    rig.disconnect();
    const burst = Array<string>(8).fill('INFO');
    assert.deepEqual(rig.send(...burst), Array(8).fill(200));
    const { counters } = rig.site.cluster.peer('p1').core.world;
    assert.ok(counters.get('sip_outgoing', 'returned-unknown') > 0);
  });
});
