import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { forwardingLimits } from '../../src/proxy/sip-proxy/limits.ts';
import type { ClientTransport } from './site/peer-sockets.ts';
import { Site, type SiteOptions } from './site/site.ts';
import type { Behaviour } from './site/strict-agent.ts';

/** Twelve calls behind a per-packet sprayer, so that their copies and CANCELs enter at all peers. */
function scene(
  transport: ClientTransport,
  behaviour: Behaviour,
  options: Partial<SiteOptions> = {},
) {
  const site = new Site({
    ...{ seed: 1, peers: 3, remoteServers: 2, serverTransport: 'UDP' },
    ...{ publicSpread: 'random', serverSpread: 'fixed', ...options },
  });
  const servers = [...site.servers.values()];
  for (const server of servers)
    server.behaviour = (_, { method }) => (method === 'INVITE' ? behaviour : {});
  const phone = site.client('phone', transport);
  const heard: { callId: string; method: string; status: number }[] = [];
  phone.admits = (it) =>
    heard.push({ callId: it.first('call-id'), method: it.method, status: it.status }) > 0;
  const calls = Array.from({ length: 12 }, () => phone.call('sip:100@example.com'));
  return {
    ...{ site, servers, phone, calls, heard },
    run: (durationMs: number): void => site.cluster.clock.run(durationMs),
    legs: () => servers.flatMap(({ received }) => received),
    /** Returns the different sequences of statuses that the calls have had, without repetitions. */
    statuses: (method = 'INVITE') => {
      const of = (callId: string) =>
        heard.filter((it) => it.callId === callId && it.method === method).map((it) => it.status);
      return [...new Set(calls.map(({ callId }) => [...new Set(of(callId))].join(' ')))];
    },
  };
}

it('a call ends at its server if the first response crosses the queries for its CANCEL', () => {
  for (let delayMs = 1_000; delayMs <= 1_006; delayMs++) {
    const { run, calls, legs } = scene('UDP', { omitsTrying: true, delayMs });
    for (const call of calls) call.cancel();
    run(10_000);
    assert.deepEqual(
      legs().map(({ endedBy }) => endedBy),
      calls.map(() => 'cancel'),
      `${delayMs} ms`,
    );
  }
});

for (const transport of ['UDP', 'TCP'] as const)
  describe(`a call over ${transport} without a response`, () => {
    it('gets 100 Trying after a second, and 408 after 32 s', () => {
      const { run, statuses, heard } = scene(transport, { isSilent: true });
      const seen = [forwardingLimits.tryingMs - 10, 50, 30_900, 200].map(
        (ms) => (run(ms), statuses()),
      );
      assert.deepEqual(seen, [[''], ['100'], ['100'], ['100 408']]);
      assert.equal(heard.filter(({ status }) => status === 100).length, 12);
    });

    it('is retransmitted until its server gets it', () => {
      const { run, servers, statuses, legs } = scene(transport, { ringMs: 100 });
      for (const server of servers) server.admits = ({ method }) => method !== 'INVITE';
      run(5_000);
      for (const server of servers) server.admits = () => true;
      run(40_000);
      assert.deepEqual([statuses(), legs().length], [['100 180 200'], 12]);
    });

    for (const delayMs of [700, 3_000])
      it(`rings on if its first response comes after ${delayMs} ms, whichever peers have a copy`, () => {
        const { run, statuses, calls, legs } = scene(transport, { omitsTrying: true, delayMs });
        run(60_000);
        assert.deepEqual(statuses(), [delayMs < 1_000 ? '180' : '100 180']);
        for (const call of calls) call.cancel();
        run(1_000);
        assert.ok(legs().every(({ endedBy }) => endedBy === 'cancel'));
      });

    for (const serverTransport of ['UDP', 'TCP'] as const)
      it(`can be cancelled at once, and then ends at its server over ${serverTransport}`, () => {
        const late = { omitsTrying: true, delayMs: 5_000 };
        const { run, statuses, calls, legs } = scene(transport, late, { serverTransport });
        for (const call of calls) call.cancel();
        run(1_100);
        assert.deepEqual([statuses(), statuses('CANCEL')], [['100 487'], ['200']]);
        run(10_000);
        assert.deepEqual(
          legs().map(({ endedBy }) => endedBy),
          calls.map(() => 'cancel'),
        );
      });

    it('stops ringing after a CANCEL although its provisional responses were lost', () => {
      const { site, run, calls, legs } = scene(transport, {});
      site.wire.barriers.add((from) => (from.endsWith('-app') ? 'lost' : undefined));
      for (const call of calls) call.cancel();
      run(1_200);
      site.wire.barriers.clear();
      run(10_000);
      assert.deepEqual(
        legs().map(({ endedBy }) => endedBy),
        calls.map(() => 'cancel'),
      );
    });

    it('does not ring again once its server has forgotten the cancelled INVITE', () => {
      const { run, servers, calls, legs } = scene(transport, { omitsTrying: true, delayMs: 2_000 });
      for (const call of calls) call.cancel();
      // Timer I ends the transaction 5 s after the ACK (RFC 3261 section 17.2.1).
      run(7_100);
      for (const server of servers) server.transactions.crash();
      run(30_000);
      assert.equal(legs().length, calls.length);
    });

    it('gets 100 Trying within 2 s while a peer is dead', () => {
      const { site, run, statuses } = scene(
        transport,
        { isSilent: true },
        { publicSpread: 'floating' },
      );
      site.killPeer('p3', 'host');
      run(1_600);
      assert.deepEqual(statuses(), ['100']);
    });

    it('gets the 100 Trying of FreeSWITCH at once, and 408 after progressMs', () => {
      const config = { sip: { failover: { progressMs: 2_000 } } };
      const { run, statuses, servers } = scene(transport, { delayMs: 60_000 }, { config });
      for (const server of servers) server.transactions.hasShortTrying = true;
      run(100);
      assert.deepEqual(statuses(), ['100']);
      run(4_500);
      assert.deepEqual(statuses(), ['100 408']);
    });
  });

for (const isLost of [true, false])
  it(`the peer's 408 is ${isLost ? 'repeated without an ACK' : 'not repeated after its ACK'}`, () => {
    const { run, phone, heard } = scene('UDP', { isSilent: true }, { publicSpread: 'floating' });
    const { admits } = phone;
    phone.admits = (message, transport) =>
      admits(message, transport) && !(isLost && message.status > 100);
    run(70_000);
    const copies = heard.filter(({ status }) => status === 408).length / 12;
    assert.equal(copies, isLost ? 1 + forwardingLimits.failureRepeats : 1);
  });
