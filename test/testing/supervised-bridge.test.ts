import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { DialogEnd } from '../../src/sessions/module/interface.ts';
import { simulate } from '../../src/testing/index.ts';

const number = 'sip:+15550100@example.com';
const carriers = ['sip:+15550100@198.51.100.1:5060', 'sip:+15550100@198.51.100.2:5060'] as const;

/** Starts a module that bridges each call to the first carrier that responds, and records how the call ends. */
async function site() {
  const statuses: number[] = [];
  const records: DialogEnd[] = [];
  const cluster = await simulate(() => ({
    probeIntervalMs: 60_000,
    async sip(request) {
      if (request.method !== 'INVITE') return;
      for (const uri of carriers) {
        const { status } = await request.connect({ uri, responseMs: 2_000 });
        statuses.push(status);
        if (status !== 408) return;
      }
    },
    ended({ isCaller }, end) {
      if (isCaller) records.push(end);
    },
  }));
  const [first, second] = [cluster.phone(carriers[0]), cluster.phone(carriers[1])];
  const ends = (): string[] => records.map(({ by, cause }) => `${by} ${cause}`);
  return {
    cluster,
    statuses,
    records,
    ends,
    first,
    second,
    ann: cluster.phone('sip:ann@192.0.2.1'),
  };
}

describe('a bridge to a carrier', () => {
  for (const hasFailover of [false, true])
    it(`ends with the hang-up although its BYE gets no response${hasFailover ? ' and its peer dies' : ''}`, async () => {
      const { cluster, records, first, ann } = await site();
      const call = ann.call(number);
      await cluster.run(1_000);
      ann.unplug();
      await first.calls[0]!.hangUp();
      const hungUpAtMs = cluster.now();
      await cluster.run(1_000);
      if (hasFailover) cluster.kill(cluster.holderOf(call));
      await cluster.run(60_000);
      assert.deepEqual(
        records.map(({ at }) => Math.abs(at - hungUpAtMs) < 100),
        [true],
      );
    });

  it('skips a silent carrier after 2 s, drops an asserted identity, and reports the end after a failover', async () => {
    const { cluster, statuses, records, ends, first, second, ann } = await site();
    first.whenCalled = 'silent';
    second.whenCalled = 'ring';
    const headers = [
      ['P-Asserted-Identity', '<sip:boss@example.com>'],
      ['User-to-User', '42'],
    ] as const;
    const call = ann.call(number, { headers });
    await cluster.run(2_500);
    const [far] = second.calls;
    assert.equal(far?.invite?.requestUri, second.uri);
    assert.deepEqual(
      headers.map(([name]) => far.invite?.header(name)),
      [undefined, '42'],
    );
    await cluster.run(40_000);
    far.answer();
    await cluster.run(1_000);
    cluster.kill(cluster.holderOf(call));
    await cluster.run(5_000);
    await far.hangUp({ headers: [['Reason', 'Q.850;cause=16']] });
    await cluster.run(1_000);
    assert.deepEqual(
      [call.state, ends(), records[0]?.header('Reason')],
      ['ended', ['callee hangup'], 'Q.850;cause=16'],
    );
    assert.deepEqual(statuses, [408, 200]);
  });

  it('keeps a call whose phones mishandle probes, and ends it when one vanishes after a failover', async () => {
    const { cluster, ends, first, ann } = await site();
    ann.whenRequested = ({ method }) => (method === 'OPTIONS' ? 'silent' : { status: 501 });
    first.whenRequested = ({ method }) => (method === 'OPTIONS' ? { status: 481 } : undefined);
    const call = ann.call(number);
    await cluster.run(200_000);
    assert.deepEqual([call.state, ends()], ['established', []]);
    cluster.kill(cluster.holderOf(call));
    ann.unplug();
    await cluster.run(235_000);
    assert.deepEqual([first.calls[0]?.state, ends()], ['ended', ['caller timeout']]);
  });

  it('goes on refreshing a session after a failover, and ends it before it expires', async () => {
    const { cluster, ends, first, ann } = await site();
    const timer = ['Session-Expires', '90;refresher=uac'] as const;
    first.whenCalled = { status: 200, headers: [timer, ['Allow', 'INVITE, UPDATE']] };
    first.whenRequested = () => ({ status: 200, headers: [timer] });
    const call = ann.call(number);
    await cluster.run(30_000);
    cluster.kill(cluster.holderOf(call));
    await cluster.run(70_000);
    const refreshes = first.requests.filter(({ method }) => method === 'UPDATE');
    assert.deepEqual(
      refreshes.map((each) => each.header(timer[0])),
      [timer[1], timer[1]],
    );
    first.unplug();
    await cluster.run(79_000);
    assert.deepEqual([call.state, ends()], ['ended', ['callee expired']]);
  });
});
