import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { buildResponse } from '../../../src/protocol/sip/index.ts';
import { arrivalOf, clusterView, parsed } from '../../support/pipeline-parts.ts';
import { PipelinePeer } from '../../support/pipeline-peer.ts';
import { request } from '../../support/sip-text.ts';

describe('a SIP request and its answer', () => {
  it('are counted under the instance that served it, with the time between them', () => {
    const peer = new PipelinePeer('a', clusterView('a', { b: 'ready' }));
    peer.hear({ method: 'INVITE' });
    peer.nowMs += 250;
    const ringing = buildResponse(peer.last.message, { status: 180, reason: 'Ringing' });
    const busy = buildResponse(peer.last.message, { status: 486, reason: 'Busy' });
    for (const response of [ringing, busy, busy]) peer.pipeline.receiveResponse(response);
    assert.equal(peer.answered.length, 3);
    const { inviteTimes, sip } = peer.counters.requests.of('b');
    assert.deepEqual([...sip.get('INVITE')!.counts], [0, 0, 0, 0, 1, 0, 0]);
    assert.equal(inviteTimes.seconds, 0.25);
  });

  it('are counted where a module answers before it has returned', () => {
    const peer = new PipelinePeer('a', clusterView('a', { b: 'ready' }));
    const deliver = peer.deliver.bind(peer);
    peer.deliver = (message, envelope) => {
      const ok = buildResponse(parsed(message), { status: 200, reason: 'OK' });
      peer.pipeline.receiveResponse(ok);
      return deliver(message, envelope);
    };
    peer.hear({ method: 'BYE' });
    assert.equal(peer.counters.requests.of('b').sip.get('BYE')!.counts[2], 1);
  });

  it('are counted under nobody where the peer answers by itself', () => {
    const peer = new PipelinePeer('a', clusterView('a', {}));
    peer.pipeline.receive(request({ method: 'MESSAGE' }), arrivalOf());
    assert.equal(peer.counters.requests.of('none').sip.get('MESSAGE')!.counts[5], 1);
  });
});
