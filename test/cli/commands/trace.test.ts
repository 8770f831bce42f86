import assert from 'node:assert/strict';
import { describe, it, type TestContext } from 'node:test';
import { AdminServer, tracePages, type PeerStatus } from '../../../src/host/admin/index.ts';
import { Counters } from '../../../src/base/counters.ts';
import { trace, type TraceOptions } from '../../../src/cli/commands/trace.ts';
import { traceLimits } from '../../../src/observability/diagnostics/trace/limits.ts';
import { digestOf } from '../../../src/cluster/routing/routing-key.ts';
import {
  callNamed,
  type Hop,
  type TracedPeer,
  type Wanted,
} from '../../../src/observability/diagnostics/trace/index.ts';
import { AdminTokenFile } from '../../../src/host/peer/admin-token-file.ts';
import { run } from '../recorded-output.ts';

/** What the peers were asked: conditions, calls, and how far back. */
type Asked = readonly [Wanted, readonly number[] | undefined, number | undefined];

/** An admin server whose peers tell this. */
async function start(
  t: TestContext,
  tell: (look: number) => readonly TracedPeer[] = () => [{ ...told, hops: [] }],
): Promise<{ admin: string; asked: Asked[] }> {
  const asked: Asked[] = [];
  const source = {
    status: (): PeerStatus => assert.fail(),
    counters: new Counters(),
    drain: () => undefined,
    undrain: () => undefined,
    routes: tracePages({
      trace: (...question) => Promise.resolve(tell(asked.push(question))),
    }),
  };
  const config = { listen: { address: '127.0.0.1', port: 0 }, token: 'all', readToken: 'read' };
  const server = new AdminServer(config, source, () => undefined, new AdminTokenFile());
  const admin = `http://${await server.start()}`;
  process.env['SAILRING_ADMIN_TOKEN'] = 'read';
  t.after(async () => {
    delete process.env['SAILRING_ADMIN_TOKEN'];
    await server.stop();
  });
  return { admin, asked };
}

const call: Hop = {
  ...{ id: '1', atMs: 0, kind: 'given', protocol: 'sip', method: 'INVITE', name: 'one' },
  ...{ from: 'alice', to: 'bob', source: '192.0.2.7:5060', transport: 'UDP', taker: 'peer-2' },
  ...{ reason: 'rule', keyDigest: '', instead: '', repeats: 0 },
};
const told: TracedPeer = { peer: 'peer-1', hops: [call], omitted: 0, callsSinceMs: 0 };

describe('sailring trace', () => {
  it('prints the routing key that was searched for, and the digest of any other', async (t) => {
    const hops = ['42', '43'].map((key) => ({ ...call, id: key, keyDigest: digestOf(key) }));
    const { admin } = await start(t, () => [{ ...told, hops }]);
    for (const args of [['42'], ['--key', '42']]) {
      const { out } = await run(['trace', ...args, '--peer', admin]);
      assert.deepEqual(out.match(/(?<=key ).*/gu), ['42', `digest ${digestOf('43')}`]);
    }
  });

  it('prints a routing key that is the callee or is in a pasted URL', async (t) => {
    const hops = ['bob', '42', 'secret'].map((key) => ({
      ...call,
      id: key,
      keyDigest: digestOf(key),
    }));
    const { admin } = await start(t, () => [{ ...told, hops }]);
    const { out } = await run(['trace', 'http://example.com/room?name=42', '--peer', admin]);
    assert.deepEqual(out.match(/(?<=key ).*/gu), ['bob', '42', `digest ${digestOf('secret')}`]);
  });

  it('filters by status, trunk and time', async (t) => {
    const { admin, asked } = await start(t);
    const filters = [
      '--status',
      'failed, 3XX',
      '--trunk',
      'acme',
      '--since',
      '1h',
      '--until',
      '1970-01-01T01:01+01:00',
    ];
    await run(['trace', ...filters, '--peer', admin]);
    const { nowMs, ...outcome } = asked[0]![0].outcome!;
    assert.deepEqual(outcome, {
      statuses: ['failed', '3xx'],
      trunk: 'acme',
      sinceMs: nowMs - 3_600_000,
      untilMs: 60_000,
    });
    for (const invalid of [
      ['--status', '40'],
      ['--since', '60'],
      ['--until', '2026-03-02T09:00'],
    ]) {
      const { exitCode, err } = await run(['trace', ...invalid, '--peer', admin]);
      assert.equal(exitCode, 1);
      assert.match(err, /invalid (?:status|time) ".+"; write /u);
    }
  });

  it('asks one peer for what was given, with the token of readers', async (t) => {
    const { admin, asked } = await start(t, () => [told]);
    const digest = digestOf('room-7');
    const cases: readonly (readonly [
      args: readonly string[],
      Wanted,
      calls?: readonly number[],
    ])[] = [
      [[], {}],
      [['a b&c'], { text: 'a b&c' }],
      [['--call-id', 'x@y'], {}, [callNamed('x@y')]],
      [['--caller', 'a', '--callee', 'b'], { caller: 'a', callee: 'b' }],
      [['--from', '192.0.2.7'], { address: '192.0.2.7' }],
      [['--from', '[2001:db8::7]:5060'], { address: '2001:db8::7', port: 5060 }],
      [['--path', '/shop', '--key', 'room-7'], { path: '/shop', keyDigest: digest }],
      [['http://127.0.0.1:8080/room?name=42#top'], { text: '/room' }],
      [['--path', '/room;id=1?name=42'], { path: '/room' }],
      [['--key', digest], { keyDigest: digest }],
    ];
    for (const [args, wanted, calls] of cases) {
      const { exitCode, out, err } = await run(['trace', ...args, '--peer', admin]);
      assert.deepEqual([exitCode, err], [0, '']);
      assert.match(out, /^Call-ID one, from alice to bob\n00:00:00\.000Z {2}INVITE .*\n$/u);
      assert.deepEqual(asked.pop(), [wanted, calls, undefined]);
    }
  });

  it('prints the answer as JSON', async (t) => {
    const { admin } = await start(t, () => [told]);
    const { out } = await run(['trace', '--json', '--peer', admin]);
    assert.deepEqual(JSON.parse(out), { peers: [told] });
  });

  it('refuses conditions that it does not know', async (t) => {
    const { admin } = await start(t);
    const ask = async (query: string): Promise<string> =>
      (
        await fetch(`${admin}/trace?${query}`, { headers: { authorization: 'Bearer read' } })
      ).text();
    assert.match(await ask('calller=a'), /unknown filter .+calller.+; use one of text, call-id, /u);
    assert.match(await ask('last=soon'), /expected last=MILLISECONDS/u);
  });

  /** Follows on a clock that runs when somebody waits, a hundred times too fast. */
  async function follow(
    admin: string,
    isRead: () => boolean,
  ): Promise<{ exitCode: number; out: string; err: string; nowMs: number }> {
    let [out, err, nowMs] = ['', '', 0];
    const output = {
      out: (text: string) => void (out += text),
      err: (text: string) => void (err += text),
      readStdin: () => Promise.resolve(Buffer.alloc(0)),
      isRead,
    };
    const clock = {
      now: () => nowMs,
      wait: (ms: number) => Promise.resolve(void (nowMs += 100 * ms)),
    };
    const options: TraceOptions = { admin, follow: true };
    const exitCode = await trace(undefined, options, output, clock);
    return { exitCode, out, err, nowMs };
  }

  it('follows what comes, and ends when nobody reads it any more', async (t) => {
    const answered = { ...call, answer: { status: 200, afterMs: 5_000 } };
    const { admin, asked } = await start(t, (look) => [
      { ...told, hops: look === 1 ? [] : [look < 4 ? call : answered] },
    ]);
    const { exitCode, out } = await follow(admin, () => asked.length < 6);
    assert.equal(exitCode, 0);
    assert.deepEqual(
      out.split('\n').map((line) => line.slice(0, 23)),
      [
        'No matching requests. T',
        'Call-ID one, from alice',
        '00:00:00.000Z  INVITE  ',
        '00:00:05.000Z    200   ',
        '',
      ],
    );
    const [first, second] = asked;
    assert.equal(first?.[2], undefined);
    assert.ok((second?.[2] ?? 0) > traceLimits.followMs);
  });

  it('follows for a limited time, and says so', async (t) => {
    const { admin } = await start(t);
    const { exitCode, err, nowMs } = await follow(admin, () => true);
    assert.deepEqual([exitCode, nowMs], [0, traceLimits.followMsMax]);
    assert.match(err, /stopped following after 60 minutes; run the command again to continue/u);
  });
});
