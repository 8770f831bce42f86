import assert from 'node:assert/strict';
import { afterEach, describe, it } from 'node:test';
import { gossipLimits } from '../../../../src/protocol/gossip/limits.ts';
import { UnknownSources, type UnknownSourceKind } from '../../../../src/protocol/gossip/index.ts';
import { freeSipPorts } from '../../../support/free-port.ts';
import { useIdleClock } from '../../../support/idle-clock.ts';
import { stopAgents, Watched } from '../../../support/watched-agent.ts';

useIdleClock({ isFast: true });

afterEach(stopAgents);

const seed = { address: '192.0.2.1', port: 7946 };
const key = (fill: number): Uint8Array => Buffer.alloc(32, fill);

function given(): { unknownSources: UnknownSources; changes: () => number } {
  let changes = 0;
  return { unknownSources: new UnknownSources(() => changes++), changes: () => changes };
}

describe('strangers of gossip', () => {
  it('have turned this peer away until one takes it, or is gone', () => {
    for (const end of [undefined, 'unreachable']) {
      const { unknownSources, changes } = given();
      for (const nowMs of [0, 500]) unknownSources.outgoingEnded(seed, 'stream-ended', nowMs);
      assert.equal(unknownSources.isTurnedAway(500), true);
      assert.deepEqual(unknownSources.list(gossipLimits.unknownSourceMs), [
        { kind: 'turned-away', address: '192.0.2.1:7946' },
      ]);
      unknownSources.outgoingEnded(seed, end, 1_000);
      assert.deepEqual([unknownSources.isTurnedAway(1_000), changes()], [false, 2]);
    }
  });

  it('turn nobody away for ever once they are not tried any more, as when a name has another address', () => {
    const { unknownSources } = given();
    unknownSources.outgoingEnded(seed, 'stream-ended', 0);
    assert.equal(unknownSources.isTurnedAway(gossipLimits.unknownSourceMs), false);
    assert.equal(unknownSources.list(gossipLimits.unknownSourceMs).length, 1);
    assert.deepEqual(unknownSources.list(gossipLimits.forgetFailedMs), []);
  });

  it('are remembered for a while, and only so many', () => {
    const { unknownSources } = given();
    for (let host = 0; host <= gossipLimits.unknownSourcesMax; host++)
      unknownSources.incomingFailed(`10.0.0.${host}`, 'wrong-key', host);
    assert.equal(unknownSources.list(100).length, gossipLimits.unknownSourcesMax);
    assert.deepEqual(
      unknownSources.list(gossipLimits.unknownSourceMs + gossipLimits.unknownSourcesMax),
      [],
    );
  });

  it('are none where a port was scanned or looked at', () => {
    const { unknownSources } = given();
    for (const errorCode of ['label-missing', 'stream-ended', 'malformed', 'truncated'])
      unknownSources.incomingFailed('192.0.2.9', errorCode, 0);
    assert.deepEqual(unknownSources.list(0), []);
  });

  const set: readonly (readonly [string, UnknownSourceKind, object, object])[] = [
    ['another key', 'other-key', { keys: [key(1)] }, { keys: [key(2)] }],
    ['no key', 'other-key', { keys: [key(1)] }, {}],
    ['another cluster', 'other-cluster', {}, { label: 'other' }],
  ];
  for (const [what, kind, one, other] of set)
    it(`are peers with ${what}, and both sides know`, { timeout: 30_000 }, async () => {
      const [port = 0] = await freeSipPorts(1);
      const first = new Watched('one', { ...one, listen: { address: '127.0.0.1', port } });
      await first.agent.start();
      const second = new Watched('two', { ...other, seeds: [first.seed] });
      await second.agent.start();
      const seen = (agent: Watched): readonly UnknownSourceKind[] =>
        agent.agent.unknownSources.list(performance.now()).map((stranger) => stranger.kind);
      await second.until(() => second.agent.unknownSources.isTurnedAway(performance.now()));
      assert.deepEqual([seen(first), seen(second)], [[kind], ['turned-away']]);
    });
});
