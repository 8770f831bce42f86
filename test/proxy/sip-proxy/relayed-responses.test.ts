import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { buildResponse } from '../../../src/protocol/sip/index.ts';
import { clusterView } from '../../support/pipeline-parts.ts';
import { callOf, connected, PipelinePeer } from '../../support/pipeline-peer.ts';

const two = { a: 'ready', b: 'ready' } as const;

/** Sends an INVITE through peer a to the instance of peer b, and returns that instance's 200 as text. */
function relayedCall(): { a: PipelinePeer; b: PipelinePeer; ok: string } {
  const a = new PipelinePeer('a', clusterView('a', two));
  const b = new PipelinePeer('b', clusterView('b', two));
  connected([a, b]);
  assert.equal(a.route({ callId: callOf('b', two) }), 'b');
  return { a, b, ok: buildResponse(b.served[0]!.message, { status: 200 }).toString('latin1') };
}

describe("A server's response to a request that entered at another peer", () => {
  it('is relayed unchanged, and the ingress peer sends it to the client', () => {
    const { a, b, ok } = relayedCall();
    b.pipeline.receiveResponse(Buffer.from(ok, 'latin1'), 'b');
    assert.equal(b.relayed[0]?.message.toString('latin1'), ok);
    a.pipeline.receiveResponse(b.relayed[0].message);
    assert.equal(a.answered[0]?.message.status, 200);
  });

  for (const [reason, from, to] of [
    ['response-not-ours', '~u0~', '~t1~'],
    ['bad-response', 'Content-Length: 0', 'Content-Length: 9'],
  ] as const) {
    it(`is checked only by the ingress peer, which drops it as ${reason}`, () => {
      const { a, b, ok } = relayedCall();
      b.pipeline.receiveResponse(Buffer.from(ok.replace(from, to), 'latin1'), 'b');
      a.pipeline.receiveResponse(b.relayed[0]!.message);
      assert.deepEqual([a.answered, a.relayed, b.answered], [[], [], []]);
      assert.equal(a.counters.get('sip_drops', reason), 1);
    });
  }

  it('is not relayed unchecked if it does not come from a server of this peer', () => {
    const { b, ok } = relayedCall();
    b.pipeline.receiveResponse(Buffer.from(ok.replace('~u0~', '~t1~'), 'latin1'));
    assert.deepEqual(b.relayed, []);
    assert.equal(b.counters.get('sip_drops', 'response-not-ours'), 1);
  });
});
