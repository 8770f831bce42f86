import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { dialogLimits } from '../../src/cluster/calls/limits.ts';
import { SharedFlows } from '../../src/proxy/sip-proxy/flows/shared-flows.ts';
import { loneTracker } from '../support/lone-tracker.ts';
import { Site } from './site/site.ts';

/** One browser and a cluster with one remote server, which sends its requests to p1. */
function start(peers = 4) {
  const spread = { publicSpread: 'floating', serverSpread: 'fixed' } as const;
  const site = new Site({ seed: 1, peers, remoteServers: 1, serverTransport: 'UDP', ...spread });
  const { cluster } = site;
  const server = site.servers.get('s1')!;
  server.behaviour = () => ({ ringMs: 10 });
  server.reply = (request) => ({ headers: request.all('contact').map((it) => `Contact: ${it}`) });
  const browser = site.client('ann', 'WS');
  const register = (): void => {
    browser.register('ann', () => undefined);
    cluster.clock.run(500);
  };
  /** The former connection stays open, so the test tells the connections apart by the peer that they lead to. */
  const reconnect = (): void => {
    site.moveAddresses();
    browser.transactions.pool.clear();
    register();
  };
  const call = (): void => {
    browser.call('sip:42@example.com');
    cluster.clock.run(500);
  };
  /** Hangs up at the server, and returns the peer from which the browser gets the BYE. */
  const byeFrom = (): string | undefined => {
    const sent: string[] = [];
    for (const { name, core } of cluster.running) {
      const { sip } = core.world;
      const send = sip.sendOnFlow.bind(sip);
      sip.sendOnFlow = (flow, target, message) => {
        if (message.toString().startsWith('BYE')) sent.push(name);
        return send(flow, target, message);
      };
    }
    server.received[0]!.hangUp();
    cluster.clock.run(500);
    assert.equal(server.received[0]!.byeStatus, 200);
    return sent[0];
  };
  site.moveAddresses();
  const { links } = cluster.peer('p1').environment;
  return { cluster, links, register, reconnect, call, byeFrom };
}

describe('a browser that has reconnected gets its BYE on the new connection', () => {
  it("after its server's peer has restarted", () => {
    const { cluster, register, reconnect, call, byeFrom } = start();
    register();
    cluster.leave('p1');
    cluster.clock.run(1_000);
    cluster.join('p1');
    cluster.clock.run(5_000);
    call();
    reconnect();
    assert.equal(byeFrom(), 'p3');
  });

  it('although all frames were lost while it reconnected twice', () => {
    const { cluster, links, register, reconnect, call, byeFrom } = start(10);
    links.interceptTables = () => [];
    register();
    call();
    reconnect();
    reconnect();
    links.interceptTables = undefined;
    cluster.clock.run(10_000);
    assert.equal(byeFrom(), 'p4');
  });
});

describe('the registered flows', () => {
  it('reach all peers only when a client has reconnected', () => {
    const { cluster, links, register, reconnect } = start(12);
    const receivers = new Set<string>();
    links.interceptTables = (_from, to, text) => {
      if (text.includes('-flows"')) receivers.add(to);
      return [0];
    };
    const receiversOf = (action: () => void): number => {
      receivers.clear();
      action();
      cluster.clock.run(10_000);
      return receivers.size;
    };
    const [first, repeated, moved, again] = [register, register, reconnect, register].map(
      receiversOf,
    );
    assert.ok(first! <= 2 && repeated! <= 2 && again! <= 2, `${first} ${repeated} ${again}`);
    assert.ok(moved! >= 11);
  });

  it('do not lead the next client on a reused flow to the previous one', () => {
    let unixMs = 0;
    const flows = new SharedFlows({ ...loneTracker(), clock: { unixMs: () => ++unixMs } });
    for (let number = 1; number <= 2 * dialogLimits.clientFlowsMax; number++)
      flows.registered('ann', `p1 w0-${number}`);
    assert.equal(flows.latestOf('p1 w0-1'), 'p1 w0-8');
    flows.registered('bob', 'p1 w0-1');
    assert.equal(flows.latestOf('p1 w0-1'), undefined);
  });

  it('are counted when they are evicted', () => {
    const { tables, counters } = loneTracker();
    const flows = new SharedFlows({ tables, counters, clock: { unixMs: () => 1 } });
    for (let at = 0; at <= dialogLimits.registeredFlowsMax; at++)
      flows.registered(`${at}`, `p1 w0-${at}`);
    assert.equal(counters.get('shared_tables', 'flows-full'), 1);
  });
});
