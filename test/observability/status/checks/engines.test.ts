import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { fetchAdmin } from '../../../../src/host/admin/generated-token.ts';
import type { JudgedPeer } from '../../../../src/observability/status/check.ts';
import { judgeEngines } from '../../../../src/observability/status/checks/engines.ts';
import type { Overview } from '../../../../src/observability/status/shape.ts';
import { waitForEngine } from '../../../../src/cli/commands/engine-command.ts';
import { HopTable } from '../../../../src/observability/diagnostics/trace/hop-table.ts';
import { useIdleClock } from '../../../support/idle-clock.ts';
import { bind } from '../../../proxy/media/rig/stream.ts';
import { startPeerHere } from '../../../support/peer-here.ts';
import { asked } from '../../../support/waiting.ts';

useIdleClock({ isFast: true });

/** Returns a peer that sees the engines e0, e1 and so on with these differences from a healthy one. */
function peer(name: string, changes?: object[]): JudgedPeer {
  const engines = changes?.map((it, at) => ({
    name: `e${at}`,
    address: 'host:1',
    state: 'up',
    ...it,
  }));
  const row = { name, processes: 1, isReporting: engines !== undefined };
  return {
    row,
    reports: engines ? [{ media: { engines } }] : [],
  } as unknown as JudgedPeer;
}

const [down, drained] = [{ state: 'down' }, { isDraining: true }];

describe('the problems of media engines', () => {
  const cases: Record<string, [JudgedPeer[], RegExp]> = {
    'not checked yet': [[peer('a', [{ state: 'unknown' }])], /^$/u],
    'drained and down': [[peer('a', [{ ...down, ...drained }, {}])], /^$/u],
    down: [[peer('a', [down, {}])], /^warning media engine e0 DOWN: no reply at host:1$/u],
    'down for one peer': [
      [peer('a', [{}, {}]), peer('b', [down, {}])],
      /^warning .*DEGRADED.*only from b$/u,
    ],
    'none for one peer': [
      [peer('a', [{}, drained]), peer('b', [down, drained])],
      /^critical .* at b are rejected/u,
    ],
    'rejects calls': [
      [peer('a', [{ ...down, isRejecting: true, cause: 'Ran out of ports' }, {}])],
      /^warning media engine e0 DOWN: it rejects calls \(Ran out of ports\)$/u,
    ],
    'lost fragments': [
      [peer('a', [{}]), peer('b', [{ losesFragments: true }])],
      /^warning .*DEGRADED: its large replies do not reach b$/u,
    ],
    'a peer without engines': [
      [peer('a', [{}]), { ...peer('b', []), reports: [{}] } as unknown as JudgedPeer],
      /^warning new calls at b are not anchored/u,
    ],
    'a missing interface': [
      [peer('a', [{ missingInterfaces: ['lan'] }])],
      /^warning .*named lan$/u,
    ],
    'few ports': [
      [peer('a', [{ freePorts: 99 }, { freePorts: 100 }])],
      /^warning .*only 99 ports are free$/u,
    ],
  };
  for (const [name, [peers, expected]] of Object.entries(cases))
    it(name, () => {
      assert.match(
        judgeEngines({ peers })
          .problems!.map((it) => `${it.severity} ${it.text}`)
          .join('\n'),
        expected,
      );
    });
});

describe('the wait for the drain of an engine', () => {
  const idle = peer('a', [{ ...drained, calls: 0 }]);
  const cases: Record<string, [JudgedPeer[], number]> = {
    'succeeds if the engine stays idle': [[idle], 0],
    'notices a late call': [[peer('a', [{ ...drained, calls: 1 }])], 1],
    'fails without a count': [[peer('a', [drained])], 1],
    'fails if a peer still uses the engine': [[idle, peer('b', [{}])], 1],
    'fails if a peer does not report': [[idle, peer('b')], 1],
  };
  for (const [name, [later, exitCode]] of Object.entries(cases))
    it(name, async () => {
      let nowMs = 0;
      const clock = { now: () => nowMs, wait: (ms: number) => Promise.resolve((nowMs += ms)) };
      const request = () =>
        Promise.resolve({
          status: 200,
          body: judgeEngines({ peers: nowMs === 0 ? [idle] : later }).engines![0],
        });
      const out = { out: () => undefined, err: () => undefined, readStdin: () => assert.fail() };
      const drain = {
        name: 'e0',
        timeoutMs: 9_000,
        isJson: false,
        client: { request },
        out,
        clock,
      };
      assert.equal(await waitForEngine(drain), exitCode);
    });
});

it('does not trace the engine of an earlier request in the same slot', () => {
  const table = new HopTable(1);
  table.begin(0, 1, 1);
  table.setMark(0, 'engine', 'e0');
  assert.equal(table.marks(0).engine, 'e0');
  table.begin(0, 1, 2);
  assert.equal(table.marks(0).engine, undefined);
});

it('drains an engine at all peers through one of them', { timeout: 60_000 }, async (t) => {
  const { address, port } = (await bind('127.0.0.1')).address();
  const media = { engines: [{ name: 'e0', address: `${address}:${port}` }] };
  const one = await startPeerHere(t, 'a', { media });
  const other = await startPeerHere(t, 'b', { media, gossip: { seeds: [one.gossip] } });
  const usedBy = async (): Promise<number> =>
    ((await (await fetch(`${other.admin}/overview`)).json()) as Overview).engines?.[0]?.usedBy
      .length ?? -1;
  await asked(async () => (await usedBy()) === 2);
  await fetchAdmin(`${one.admin}/engines/e0`, { method: 'PUT', body: '{"status":"draining"}' });
  await asked(async () => (await usedBy()) === 0);
});
