import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { pipelineLimits } from '../../src/proxy/sip-proxy/limits.ts';
import { lowerLimits } from '../support/lower-limits.ts';
import { account } from './site/account-carrier.ts';
import { Site } from './site/site.ts';
import type { StrictAgent } from './site/strict-agent.ts';
import { TrunkSite } from './site/trunk-site.ts';

interface Binding {
  readonly user?: string;
  readonly callId?: string;
  readonly port?: number;
  readonly instance?: string;
  readonly status?: number;
}

/** A phone on TCP, and a remote server that sends its requests to p1. */
class Rig {
  readonly site: Site;
  readonly server: StrictAgent;
  readonly phone: StrictAgent;
  /** The method and transport of each request that the phone has received. */
  readonly seen: string[] = [];
  #cseq = 0;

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

  register(binding: Binding = {}, agent = this.phone): void {
    const { user = 'ann', callId = 'one', port = 5060, instance, status = 200 } = binding;
    const parameter = instance === undefined ? '' : `;+sip.instance="<urn:${instance}>"`;
    const contact = `Contact: <sip:${user}@192.168.1.20:${port};transport=tcp>${parameter}`;
    const to = `<sip:${user}@example.com>`;
    this.server.reply = () => ({ status, headers: [contact] });
    const request = {
      ...{ method: 'REGISTER', uri: 'sip:example.com', to, cseq: ++this.#cseq },
      headers: [`From: ${to};tag=1`, `Call-ID: ${callId}`, contact],
      destination: ['TCP', agent.proxy] as const,
    };
    agent.transactions.request(request, agent.transactions.newBranch(), () => undefined);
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

  it('reaches a hidden trunk whose challenges the peer answers', () => {
    const rig = new TrunkSite({
      ...{ transport: 'TCP', trunk: { credentials: account, hideTopology: true } },
      ...{ remoteServers: 1, publicSpread: 'floating', serverSpread: 'fixed' },
    });
    const { site, gateways, servers } = rig;
    servers[0]!.usesOutboundProxy = true;
    site.moveAddresses();
    const [, callee] = rig.establish(gateways[0]!.call('sip:42@example.com'));
    site.wire.disconnect(gateways[0]!);
    assert.equal(rig.send(callee, 'BYE')?.status, 200);
    assert.equal(site.cluster.peer('p1').core.world.counters.get('sip_outgoing', 'redialled'), 1);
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

describe('the dialog of a phone that accepts no connections', () => {
  function start(holder: 'p1' | 'p2', ...bindings: Binding[]): Rig {
    const rig = new Rig(holder);
    rig.site.wire.close('TCP', rig.phone.address);
    for (const binding of bindings) rig.register(binding);
    rig.call();
    rig.site.moveAddresses();
    return rig;
  }

  for (const holder of ['p1', 'p2'] as const)
    it(`follows each new registration from ${holder}, until the last connection has closed`, () => {
      const rig = start(holder, {}, { user: 'bob' });
      for (let round = 0; round < 3; round++) {
        rig.disconnect();
        rig.register();
        assert.deepEqual([...rig.send('NOTIFY'), ...rig.send('INVITE')], [200, 200]);
        assert.deepEqual(rig.seen.splice(0), ['NOTIFY TCP', 'INVITE TCP', 'ACK TCP']);
        rig.site.moveAddresses();
      }
      rig.disconnect();
      assert.deepEqual(rig.send('NOTIFY'), [430]);
    });

  it('follows a new registration after its peer has left', () => {
    const rig = start('p2', {});
    rig.site.cluster.leave('p2');
    rig.disconnect();
    rig.run(3_000);
    rig.register();
    assert.deepEqual(rig.send('NOTIFY'), [200]);
  });

  const changed = { callId: 'two', port: 5062 };
  const cases: [string, number, Binding[], Binding][] = [
    ['the same instance', 200, [{ instance: 'a' }], { ...changed, instance: 'a' }],
    ['the same Call-ID', 200, [{}], { port: 5062 }],
    ['the same Contact', 200, [{}], { callId: 'two' }],
    ['another instance', 430, [{ instance: 'a' }], { instance: 'b' }],
    ['another device at the same address', 430, [{}], changed],
    ['another account of the same connection', 430, [{}, { user: 'bob' }], { user: 'bob' }],
    ['a rejection', 430, [{}], { status: 401 }],
  ];
  for (const [name, status, before, after] of cases)
    it(`gets ${status} after a REGISTER with ${name}`, () => {
      const rig = start('p2', ...before);
      rig.disconnect();
      rig.register(after);
      assert.deepEqual(rig.send('NOTIFY'), [status]);
    });

  it('stays on an open connection although an identical phone has registered', () => {
    const rig = start('p2', { instance: 'a' });
    rig.register({ instance: 'a' }, rig.site.client('twin', 'TCP'));
    assert.deepEqual([rig.send('NOTIFY'), rig.seen], [[200], ['NOTIFY TCP']]);
  });
});
