import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { atOnce } from '../../../src/base/steps.ts';
import { Ladder } from '../../../src/host/admin/ladder.ts';
import { composeOverview } from '../../../src/observability/status/compose.ts';
import { Reports } from '../../../src/observability/status/reports.ts';
import { Counters } from '../../../src/base/counters.ts';
import { callNamed } from '../../../src/observability/diagnostics/trace/index.ts';
import { defineTimedTables } from '../../../src/sessions/recovery/duration/timed-calls.ts';
import { recoveryLimits } from '../../../src/sessions/recovery/limits.ts';
import { publicAddress } from '../../../src/testing/configs.ts';
import { StatelessProxy } from '../../sim/site/stateless-proxy.ts';
import type { Call, Dialog } from '../../sim/site/strict-agent.ts';
import { platformLogin } from '../../sim/site/trunk-login.ts';
import { RecoverySite, type RecoverySiteOptions } from './recovery-site.ts';

const limitMs = 20_000;
const trunksWith = (limits: object) =>
  ['acme', 'other'].map((name, at) => {
    const hosts = [`203.0.113.${at + 1}`];
    return { name, sources: hosts, gateways: hosts, ...(at === 0 && { limits }) };
  });

class TimedSite extends RecoverySite {
  readonly gateway = this.phone('gateway', 'UDP', '203.0.113.1:5060');
  readonly other = this.phone('other', 'UDP', '203.0.113.2:5060');
  readonly server = [...this.servers.values()][0]!;
  readonly cluster = this.site.cluster;
  readonly #startMs = this.cluster.clock.nowMs;

  constructor(
    { keys, ...options }: RecoverySiteOptions = {},
    limits: object = { callDurationMs: limitMs },
  ) {
    super({
      lostCalls: 'ignore',
      ...options,
      keys: { health: {}, trunks: trunksWith(limits), ...keys },
    });
  }

  callIn(user = '200', headers: string[] = []): Dialog[] {
    return this.endsOf(this.gateway.call(`sip:${user}@example.com`, undefined, { headers }));
  }

  callOut(user = '+15550100', headers: string[] = [], trunk = 'acme'): Dialog[] {
    return this.endsOf(
      this.server.call(`sip:${user}@${trunk}.trunk.invalid`, undefined, { headers }),
    );
  }

  /** Returns the dialogs of the caller and the callee. */
  endsOf(call: Call): Dialog[] {
    this.run(100);
    assert.equal(call.status, 200);
    const all = [...this.received.keys()].flatMap(({ received }) => received);
    return [
      this.dialogOf(call),
      ...all.filter((it) => it.callId === call.callId && it.wasAnswered),
    ];
  }

  reload(limits: object): void {
    this.keys = { ...this.keys, trunks: trunksWith(limits) };
    for (const { name } of this.cluster.running) this.cluster.reload(name);
  }

  expectAt(atMs: number, dialogs: readonly Dialog[], state: Dialog['state']): void {
    this.run(Math.max(0, this.#startMs + atMs - this.cluster.clock.nowMs));
    for (const it of dialogs)
      if (it.state !== state)
        assert.fail(`not ${state} at ${atMs}\n${this.cluster.trace.ofCall(it.callId)}`);
  }

  expectEnd(dialogs: readonly Dialog[], atMs = limitMs, lateMs = 2_000): void {
    this.expectAt(atMs, dialogs, 'established');
    this.expectAt(atMs + lateMs, dialogs, 'ended');
    for (const { bye } of dialogs)
      assert.equal(bye?.first('reason'), 'Q.850;cause=16;text="Maximum call duration reached"');
  }

  entries(pattern = /^(?:timed|saved)-/u): string[] {
    const shards = this.cluster.running.flatMap(({ core }) => [...core.tables.snapshot().values()]);
    return shards.flatMap((it) => [...it.keys()]).filter((key) => pattern.test(key));
  }
}

describe('callDurationMs', () => {
  for (const remoteServers of [0, 3]) {
    const layout = remoteServers === 0 ? 'sidecar' : 'remote';
    it(`ends the calls of ${layout} servers, and sends them nothing else`, () => {
      const rig = new TimedSite({ remoteServers, isAnchored: true });
      const dialogs = [...rig.callIn(), ...rig.callOut()];
      for (const dialog of dialogs) rig.request(dialog, 'INVITE');
      const plain = new TimedSite({ remoteServers }, {});
      const [methods, usual] = [rig, plain].map(({ server }) => {
        const seen: string[] = [];
        server.admits = ({ method }) => method === 'BYE' || seen.push(method) > 0;
        return seen;
      });
      rig.expectEnd(dialogs);
      plain.run(limitMs + 2_000);
      assert.ok(methods!.length <= usual!.length);
      rig.finish();
      assert.deepEqual(
        [rig.count('sip_call_duration', 'ended'), rig.entries(/^timed-calls/u)],
        [2, []],
      );
    });

    for (const route of ['gateway phone', 'phone gateway', 'gateway gateway', 'other gateway'])
      it(`ends a call through a ${layout} proxy: ${route}`, () => {
        const rig = new TimedSite({ remoteServers, isAnchored: true });
        const phone = rig.phone('phone');
        const target = route.endsWith('phone') ? phone.address : 'acme.trunk.invalid';
        for (const name of rig.servers.keys())
          new StatelessProxy(rig.site, name, `sip:300@${target}`);
        const caller = [phone, rig.gateway, rig.other].find(({ name }) => route.startsWith(name))!;
        rig.expectEnd(rig.endsOf(caller.call('sip:200@example.com')));
        rig.received.clear();
        rig.finish();
      });
  }

  it('saves no call of another trunk or of a phone, and limits only its direction', () => {
    const rig = new TimedSite({}, { outgoing: { callDurationMs: limitMs } });
    const free = [
      ...rig.callOut('300', [], 'other'),
      ...rig.endsOf(rig.phone('a').call('sip:1@x')),
    ];
    assert.deepEqual(rig.entries(), []);
    free.push(...rig.callIn());
    rig.expectEnd(rig.callOut());
    rig.expectAt(2 * limitMs, free, 'established');
  });

  for (const trunks of [
    ['acme', 'other'],
    ['other', 'acme'],
  ])
    it(`follows a failover from ${trunks.join(' to ')}`, () => {
      const rig = new TimedSite({
        keys: { outbound: [{ prefixes: ['+1'], trunks }], sip: { country: 'US' } },
      });
      (trunks[0] === 'acme' ? rig.gateway : rig.other).behaviour = () => ({ rejection: 503 });
      const dialogs = rig.endsOf(rig.server.call(`sip:+15550100123@${publicAddress}`));
      rig.expectAt(limitMs + 2_000, dialogs, trunks[0] === 'acme' ? 'established' : 'ended');
    });

  it('spares emergency numbers, but not a call that only claims an emergency', () => {
    const rig = new TimedSite();
    const free = [...rig.callIn('112'), ...rig.callIn('999'), ...rig.callOut('911')];
    const marks = ['Priority: emergency', 'Resource-Priority: esnet.0'];
    const marked = [...rig.callIn('200', marks), ...rig.callOut('300', marks)];
    for (const dialog of free) rig.request(dialog, 'INVITE');
    rig.expectEnd(marked);
    rig.expectAt(2 * limitMs, free, 'established');
  });

  it('forgets a call after its BYE, unless that is rejected', () => {
    const rig = new TimedSite();
    for (const side of [0, 1])
      for (const ends of [rig.callIn(), rig.callOut()]) ends[side]!.hangUp();
    const [caller] = rig.callOut();
    rig.gateway.reply = () => ({ status: 403 });
    rig.request(caller!, 'BYE');
    rig.expectEnd([caller!]);
    rig.run(limitMs);
    for (const reason of ['ended', 'bye-rejected'])
      assert.equal(rig.count('sip_call_duration', reason), 1);
    assert.deepEqual(rig.entries(/^timed-calls/u), []);
  });

  for (const peer of ['p1', 'p2', 'p3'])
    for (const fault of ['crash', 'pause', 'wrong clock'])
      it(`holds despite a ${fault} of ${peer}`, () => {
        const rig = new TimedSite();
        const { clocksAheadMs } = rig.cluster.peer(peer).environment;
        if (fault === 'wrong clock') clocksAheadMs.set(peer, -3_600_000);
        const dialogs = [1, 2, 3].flatMap(() => [...rig.callIn(), ...rig.callOut()]);
        rig.run(fault === 'pause' ? 18_000 : 500);
        if (fault === 'crash') rig.site.killPeer(peer, 'host');
        else if (fault === 'pause') rig.site.pause(peer, 30_000);
        else clocksAheadMs.set(peer, 3_600_000);
        rig.expectEnd(dialogs, limitMs, fault === 'pause' ? 12_000 : 2_000);
        rig.run(35_000);
        assert.equal(rig.count('sip_call_duration', 'ended'), 6);
      });

  it("ends the carrier's side of a call whose BYE it has missed", () => {
    const rig = new TimedSite({}, { callDurationMs: 60_000 });
    const [caller, callee] = rig.callOut();
    rig.gateway.intercepts = ({ method }) => method === 'BYE';
    caller!.hangUp();
    rig.run(40_000);
    rig.gateway.intercepts = undefined;
    rig.expectEnd([callee!], 60_000);
  });

  it('holds at a peer that has no quorum', () => {
    const rig = new TimedSite({ peers: 2 });
    const dialogs = rig.callIn();
    rig.site.killPeer('p1', 'host');
    rig.expectEnd(dialogs, limitMs, recoveryLimits.quorumWaitMs + 2_000);
  });

  it('keeps the time through a re-INVITE and a restart of each peer', () => {
    const rig = new TimedSite({}, { callDurationMs: 60_000 });
    const dialogs = rig.callIn();
    rig.run(15_000);
    rig.request(dialogs[0]!, 'INVITE');
    for (const peer of ['p1', 'p2', 'p3']) {
      rig.run(8_000);
      rig.site.killPeer(peer, 'process');
      rig.run(2_000);
      rig.startPeer(peer);
    }
    rig.expectEnd(dialogs, 60_000, 3_000);
  });

  it('keeps the time through a recovery', () => {
    const rig = new TimedSite({ lostCalls: 'recover', isAnchored: true });
    const [party] = rig.callIn() as [Dialog];
    rig.run(8_000);
    rig.crash(rig.legsOf(party.callId)[0]!.name);
    rig.run(8_000);
    rig.expectEnd([party, rig.legsOf(party.callId)[0]!.dialog]);
    rig.finish();
    assert.equal(rig.count('lost_calls', 'hung-up'), 0);
  });

  it('ends the call of a dead server', () => {
    const rig = new TimedSite({ isAnchored: true });
    const [, party] = rig.callOut();
    rig.crash('s1');
    rig.expectEnd([party!]);
    rig.finish();
  });

  it('ends a call with direct media that has outlived its server', () => {
    const rig = new TimedSite({ lostCalls: 'hang-up', remoteServers: 1 });
    const [caller, inLeg, outLeg, callee] = [...rig.callIn(), ...rig.callOut()];
    [inLeg!.localSdp, outLeg!.localSdp] = [callee!.localSdp!, caller!.localSdp!];
    for (const leg of [inLeg!, outLeg!]) rig.request(leg, 'INVITE');
    rig.run(4_000);
    rig.crash('s1');
    // The end of one leg makes `lostCalls` hang up the other, so either Reason may come first.
    rig.expectAt(limitMs, [caller!, callee!], 'established');
    rig.expectAt(limitMs + 2_000, [caller!, callee!], 'ended');
    assert.equal(rig.count('lost_calls', 'left'), 2);
  });

  it('frees the channel and the media although nobody responds, and repeats both BYEs', () => {
    const rig = new TimedSite({ isAnchored: true }, { callDurationMs: limitMs, callsMax: 1 });
    const dialogs = rig.callOut();
    for (const agent of [rig.gateway, rig.server])
      agent.intercepts = ({ method }) => method === 'BYE';
    rig.run(limitMs + 2_000);
    dialogs.push(...rig.callOut());
    rig.run(60_000);
    assert.deepEqual(
      rig.site.engines.flatMap(({ sessions }) => sessions),
      [],
    );
    for (const agent of [rig.gateway, rig.server]) agent.intercepts = () => false;
    rig.expectAt(120_000, dialogs, 'ended');
  });

  for (const callDurationMs of [2_000, 30_000, undefined])
    it(`never shortens a running call in a reload to ${callDurationMs}`, () => {
      const rig = new TimedSite();
      const dialogs = rig.callIn();
      rig.reload(callDurationMs === undefined ? {} : { callDurationMs });
      if (callDurationMs === undefined) rig.expectAt(2 * limitMs, dialogs, 'established');
      else rig.expectEnd(dialogs, Math.max(limitMs, callDurationMs));
    });

  it('shows in the trace and the overview, and not as a problem', () => {
    const rig = new TimedSite({ keys: { trace: true }, countsRequests: true });
    const dialogs = rig.callOut();
    rig.expectEnd(dialogs);
    const reports = new Reports();
    const hops = rig.cluster.running.map(({ name, core }) => {
      atOnce(reports.add(name, core.monitor.report({ hasHistory: false, hasEvents: false })));
      return { peer: name, ...core.trace!.hops({ calls: [callNamed(dialogs[0]!.callId)] }) };
    });
    assert.match(
      new Ladder().lines(hops).join('\n'),
      /BYE .*hang-up after the trunk's callDurationMs/u,
    );
    const { notes = [], problems } = atOnce(
      composeOverview(rig.cluster.peer('p1').core.monitor.knowledge(), reports),
    );
    assert.match(
      notes.map(({ text }) => text).join(),
      /s1 had 1 call that reached a trunk's callDurationMs/u,
    );
    assert.deepEqual(problems, []);
  });

  it('rejects a call that is too large to be saved, unless it is an emergency call', () => {
    const rig = new TimedSite();
    const to = `sip:200@example.com;x=${'a'.repeat(recoveryLimits.headerBytesMax)}`;
    const calls = ['200', '911'].map((user) =>
      rig.gateway.call(`sip:${user}@x`, undefined, { to }),
    );
    rig.run(3_000);
    assert.deepEqual(
      calls.map(({ status }) => status),
      [513, 200],
    );
    assert.equal(rig.count('sip_call_duration', 'too-large'), 1);
  });

  it('ends the call of a trunk that logs in over WebSocket', () => {
    const trunks = [{ name: 'acme', accept: platformLogin, limits: { callDurationMs: limitMs } }];
    const rig = new TimedSite({ keys: { trunks } });
    const platform = Object.assign(rig.phone('platform', 'WS'), { login: platformLogin });
    const dialogs = rig.endsOf(platform.call('sip:200@example.com'));
    for (const dialog of dialogs) assert.equal(rig.request(dialog, 'INVITE').status, 200);
    rig.expectEnd(dialogs);
  });

  for (const [name, callId, tag] of [
    ['Call-ID', 'é', 'b'],
    ['tag', 'a', 'é'],
  ] as const)
    it(`rejects a call whose ${name} would make its BYE fail`, () => {
      const rig = new TimedSite();
      const lines = [
        'INVITE sip:200@x SIP/2.0',
        'Via: SIP/2.0/UDP 203.0.113.1:5060;branch=z9hG4bK1',
        `From: <sip:a@x>;tag=${tag}`,
        'To: <sip:200@x>',
        `Call-ID: ${callId}`,
        'CSeq: 1 INVITE',
        'Contact: <sip:a@203.0.113.1>',
        'Max-Forwards: 70\r\n\r\n',
      ];
      rig.gateway.transactions.pool
        .to('UDP', rig.gateway.proxy)
        .send(Buffer.from(lines.join('\r\n'), 'latin1'));
      rig.run(100);
      assert.equal(rig.received.get(rig.gateway)!.at(-1)?.status, 400);
    });

  it("keeps the limit after a rejected BYE that imitates a peer's Via", () => {
    const rig = new TimedSite();
    const dialogs = rig.callIn();
    const { transactions } = rig.gateway;
    const send = transactions.request.bind(transactions);
    transactions.request = (bye, ...rest) =>
      send({ ...bye, cseq: 0, source: 'party.recovery.invalid:5060' }, ...rest);
    dialogs[0]!.send('BYE', [], () => undefined);
    rig.expectEnd(dialogs);
  });

  it('keeps the limit after a BYE whose From and To are swapped', () => {
    const rig = new TimedSite();
    const dialogs = rig.callIn();
    const { transactions } = rig.gateway;
    const send = transactions.request.bind(transactions);
    transactions.request = (bye, ...rest) => {
      const from = bye.headers.find((it) => it.startsWith('From: '))!;
      const headers = bye.headers.map((it) => (it === from ? `From: ${bye.to}` : it));
      send({ ...bye, to: from.slice('From: '.length), headers }, ...rest);
    };
    assert.equal(rig.request(dialogs[0]!, 'BYE').status, 481);
    rig.expectEnd(dialogs);
  });

  it('bounds its tables, and counts evictions', () => {
    const counters = new Counters();
    const define = ({ entriesMax, onEvicted }: { entriesMax: number; onEvicted: () => void }) => {
      assert.equal(entriesMax, recoveryLimits.callsMax);
      onEvicted();
      return {} as never;
    };
    defineTimedTables({ define }, counters, () => undefined);
    for (const reason of ['calls-full', 'invites-full'])
      assert.equal(counters.get('sip_call_duration', reason), 1);
  });
});

it('a call that has followed a redirection to an unlisted host ends at the limit', () => {
  const rig = new TimedSite();
  rig.phone('further', 'UDP', '203.0.113.9:5060');
  const dial = (to: string) => rig.endsOf(rig.server.call('sip:1@203.0.113.9', undefined, { to }));
  const [redirected, direct] = ['acme.trunk.invalid', 'example.net'].map((it) =>
    dial(`sip:1@${it}`),
  );
  rig.expectAt(limitMs - 1_000, redirected!, 'established');
  rig.expectAt(limitMs + 3_000, redirected!, 'ended');
  rig.expectAt(limitMs + 3_000, direct!, 'established');
});

it('an emergency call that has followed a redirection to an unlisted host has no limit', () => {
  const rig = new TimedSite();
  rig.phone('further', 'UDP', '203.0.113.9:5060');
  const to = 'sip:911@acme.trunk.invalid';
  const ends = rig.endsOf(rig.server.call('sip:psap@203.0.113.9', undefined, { to }));
  rig.expectAt(limitMs + 3_000, ends, 'established');
});
