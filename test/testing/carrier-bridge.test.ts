import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { CreateApplication } from '../../src/sessions/module/interface.ts';
import { simulate } from '../../src/testing/index.ts';

process.env['CARRIERS'] = '198.51.100.1:5060,198.51.100.2:5060';
process.env['CALLERS'] = 'pbx';
const file = new URL('../../docs/examples/carrier-bridge.mjs', import.meta.url);
const example = (await import(file.href)) as { createApplication: CreateApplication };

interface CallRecord {
  readonly attempts: readonly { readonly status: number }[];
  readonly by: string;
  readonly cause: string;
  readonly reason?: string;
}

const number = 'sip:+15550100@example.com';

async function site({ trunk = 'pbx' } = {}) {
  const records: CallRecord[] = [];
  const cluster = await simulate(async (context) => {
    const application = await example.createApplication({
      ...context,
      log: (_level, line) =>
        void records.push(JSON.parse(line.slice(line.indexOf('{'))) as CallRecord),
    });
    // The simulated cluster has no trunks, so the test names the caller's trunk itself.
    return {
      ...application,
      sip: (request) =>
        application.sip?.(Object.defineProperty(request, 'source', { value: { trunk } })),
    };
  });
  const first = cluster.phone('sip:+15550100@198.51.100.1:5060');
  const second = cluster.phone('sip:+15550100@198.51.100.2:5060');
  const ends = (): string[] => records.map(({ by, cause }) => `${by} ${cause}`);
  return { cluster, records, ends, first, second, ann: cluster.phone('sip:ann@192.0.2.1') };
}

describe('the carrier bridge', () => {
  it('skips a silent carrier after 2 s, filters headers, and records the end after a failover', async () => {
    const { cluster, records, ends, first, second, ann } = await site();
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
      [call.state, ends(), records[0]?.reason],
      ['ended', ['callee hangup'], 'Q.850;cause=16'],
    );
    assert.deepEqual(
      records[0]?.attempts.map(({ status }) => status),
      [408, 200],
    );
  });

  it('tries no other carrier for a busy callee, and rejects strangers', async () => {
    const { cluster, ends, first, second, ann } = await site();
    first.whenCalled = 486;
    const call = ann.call(number);
    await cluster.run(1_000);
    assert.deepEqual([call.status, second.calls, ends()], [486, [], ['callee unanswered']]);
    const other = await site({ trunk: 'acme' });
    const rejected = other.ann.call(number);
    await other.cluster.run(1_000);
    assert.equal(rejected.status, 403);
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
