import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { dialogLimits } from '../../src/cluster/calls/limits.ts';
import { digestOf } from '../../src/cluster/routing/routing-key.ts';
import { tableLimits } from '../../src/cluster/tables/limits.ts';
import { rulesOf, section } from '../protocol/dcr/request.ts';
import { CallSite } from './call-site.ts';
import type { SiteOptions } from './site/site.ts';
import type { Call } from './site/strict-agent.ts';

const rule = '<header name="X-Room" return="request.X-Room"><exist/></header>';
const rules = rulesOf(section('sip', rule));
const carrier = '203.0.113.1';
const trunks = [
  { name: 'acme', sources: [carrier], gateways: [carrier], limits: { callsMax: 10_000 } },
];
const callCount = 2 * dialogLimits.promptWritesBurst;

/** Peers with a rule and two remote servers, which answer at once. */
class BusySite extends CallSite {
  constructor(options: Partial<SiteOptions> = {}) {
    super({ remoteServers: 2, rules, ...options });
    for (const server of this.site.servers.values()) server.behaviour = () => ({ ringMs: 0 });
  }

  get cores() {
    return this.site.cluster.running.map(({ core }) => core);
  }

  dial(room: string, caller = this.phone): Call {
    return caller.call('sip:room@example.com', undefined, { headers: [`X-Room: ${room}`] });
  }

  /** Counts the messages between the peers for each of 200 calls a second, once their burst of prompt writes is spent. */
  messagesPerCall(dial: (at: number) => Call) {
    const place = (first: number): void => {
      for (let at = first; at < first + callCount; at++) {
        const { dialogs } = dial(at);
        this.site.cluster.clock.after(500, () => dialogs.values().next().value!.hangUp());
        this.run(5);
      }
    };
    place(0);
    const sent = { frames: 0, records: 0, notes: 0, queries: 0 };
    for (const { world } of this.cores) {
      const { sendTables, sendNote, ask } = world.links;
      Object.assign(world.links, {
        sendTables: (peer: string, json: Buffer) => {
          sent.frames++;
          sent.records += String(json).split('["calls",').length - 1;
          return sendTables(peer, json);
        },
        sendNote: (...given: Parameters<typeof sendNote>) => {
          sent.notes++;
          return sendNote(...given);
        },
        ask: (...given: Parameters<typeof ask>) => {
          sent.queries++;
          return ask(...given);
        },
      });
    }
    place(callCount);
    const { frames, records, notes, queries } = sent;
    assert.ok(this.counted > 70, `${this.counted} calls count`);
    this.run(500 + 2 * tableLimits.batchMs);
    assert.equal(this.counted, 0);
    return {
      frames: frames / callCount,
      records: records / callCount,
      notes: notes / callCount,
      queries: queries / callCount,
    };
  }
}

describe('three busy peers', () => {
  for (const [kind, config] of [
    ['', {}],
    [', although a trunk has a limit', { trunks }],
  ] as const)
    it(`send an ordinary call twice to each other, in batches${kind}`, () => {
      const site = new BusySite({ config });
      const sent = site.messagesPerCall((at) => site.dial(`r${at}`));
      assert.ok(sent.frames < 1, `${sent.frames} frames`);
      assert.ok(sent.records > 3.5 && sent.records < 4.5, `${sent.records} records`);
      assert.ok(sent.notes < 1.5, `${sent.notes} notes`);
      assert.equal(sent.queries, 0);
    });

  it('send a call on a trunk with a limit at once', () => {
    const site = new BusySite({ config: { trunks } });
    const [gateway] = site.site.carrier('carrier.example', 'UDP', ['gw1'], [carrier]);
    const { frames } = site.messagesPerCall((at) => site.dial(`r${at}`, gateway));
    assert.ok(frames > 3, `${frames} frames`);
  });

  it("send a call at once if its routing key is not at the ring's choice", () => {
    const site = new BusySite();
    const [core] = site.cores;
    const home = core!.affinity.keyOverrides.ownerOf(digestOf('lobby'), core!.view())!;
    site.drain(home);
    const [first] = site.place(1, () => site.dial('lobby'));
    for (const { state } of site.cores) void state.setInstance(home, undefined);
    site.run(40_000);
    site.site.cluster.clock.after(500, () => first!.caller.hangUp());
    const { frames } = site.messagesPerCall(() => site.dial('lobby'));
    assert.ok(frames > 3, `${frames} frames`);
  });

  it('send each call at once while they shut down', () => {
    const site = new BusySite();
    for (const { life } of site.cores) void life.drained();
    const { frames } = site.messagesPerCall((at) => site.dial(`r${at}`));
    assert.ok(frames > 3, `${frames} frames`);
  });
});

describe('after a peer has died', () => {
  for (const peers of [3, 5])
    it(`the calls in its last batch keep their routing keys, if their ACKs have passed a keeper among ${peers} peers`, () => {
      const site = new BusySite({ peers });
      const { cluster } = site.site;
      const acknowledged = new Set<string>();
      for (const { name, core } of cluster.running) {
        const { tracking, tables } = core;
        const observe = tracking.observe.bind(tracking);
        tracking.observe = (instance, message, ...rest) => {
          if (name !== 'p1' && tables.keeps(instance) && message.method === 'ACK')
            acknowledged.add(message.callId);
          observe(instance, message, ...rest);
        };
      }
      cluster.peer('p1').environment.links.interceptTables = (from) =>
        from === 'p1' ? [] : undefined;
      let serial = 0;
      site.place(60, () => site.dial(`r${serial++}`));
      site.site.killPeer('p1', 'process');
      site.run(dialogLimits.earlyMs + 10_000);
      const records = ['s1', 's2'].flatMap((name) => {
        const owner = site.cores.find(({ tables }) => tables.owns(name))!;
        return Array.from(owner.tracker.of(name).all(), ([, call]) => call);
      });
      const keyed = new Set(records.flatMap(([, digest, callId]) => (digest ? callId : [])));
      assert.ok(acknowledged.size > 15);
      assert.deepEqual(acknowledged.difference(keyed), new Set());
    });

  it('the ACK of a 481 to a re-INVITE revives no call at any of six peers', () => {
    const site = new CallSite({ peers: 6, config: { health: { probeCalls: false } } });
    const calls = site.place(30);
    site.phone.admits = ({ method }) => method !== 'BYE';
    for (const { callee } of calls) callee.hangUp();
    site.run(120_000);
    for (const { caller } of calls)
      for (const server of site.site.servers.values()) server.forget(caller.callId);
    site.site.killPeer('p6', 'process');
    site.run(10_000);
    const statuses = new Set<number>();
    for (const { caller } of calls)
      caller.send('INVITE', [], (status) => void statuses.add(status));
    site.run(10_000);
    assert.deepEqual([[...statuses], site.counted], [[481], 0]);
  });
});
