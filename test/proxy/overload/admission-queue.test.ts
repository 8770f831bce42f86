import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { admissionQueueLimits } from '../../../src/proxy/overload/limits.ts';
import { fullWindows } from '../../support/full-windows.ts';
import { arrivalOf, clusterView } from '../../support/pipeline-parts.ts';
import { PipelinePeer } from '../../support/pipeline-peer.ts';

const connection = arrivalOf({ transport: 'TCP', flow: 't1-7' });

/** Returns a peer whose only instance stays full, and a function that runs its timers at a later time. */
function peerInBurst() {
  const view = clusterView('a', { a: 'ready' });
  const timers = new Set<() => void>();
  const schedule = (_: number, fire: () => void) => {
    timers.add(fire);
    return () => void timers.delete(fire);
  };
  const peer = new PipelinePeer('a', view, { windows: fullWindows(view, ['a'], true), schedule });
  const pass = (ms: number): void => {
    peer.nowMs += ms;
    for (const fire of [...timers]) if (timers.delete(fire)) fire();
  };
  return { peer, pass, statuses: () => peer.answered.map(({ message }) => message.status) };
}

describe('a call that waits for room', () => {
  it('gets one 503 after the longest wait, however often it is retransmitted', () => {
    const { peer, pass, statuses } = peerInBurst();
    peer.hear({});
    pass(admissionQueueLimits.waitMsMax - 1);
    peer.hear({});
    assert.deepEqual(statuses(), [100, 100]);
    pass(1);
    assert.deepEqual([statuses(), peer.delivered.length], [[100, 100, 503], 0]);
  });

  it('gets 503 at once if its source has filled the queue, which still has room for others', () => {
    const { peer, statuses } = peerInBurst();
    for (let at = 0; at <= admissionQueueLimits.requestsMax; at++) peer.hear({ callId: `c${at}` });
    peer.hear({ callId: 'other' }, arrivalOf({ address: '203.0.113.9' }));
    assert.deepEqual([statuses(), peer.counters.get('sip_admission_queue', 'full')], [[503], 1]);
  });

  it('can be cancelled on its connection', () => {
    const { peer, pass, statuses } = peerInBurst();
    for (const method of ['INVITE', 'CANCEL']) peer.hear({ method }, connection);
    pass(admissionQueueLimits.waitMsMax);
    assert.deepEqual([statuses(), peer.delivered.length], [[200, 487], 0]);
  });

  it('gives its room back when it is cancelled', () => {
    const { peer, statuses } = peerInBurst();
    // Large requests reach the limit in bytes after a few hundred calls.
    const body = 'x'.repeat(32_768);
    for (let at = 0; at <= admissionQueueLimits.bytesMax / body.length; at++) {
      peer.hear({ callId: `c${at}`, body, extra: ['Content-Type: text/plain'] }, connection);
      peer.hear({ callId: `c${at}`, method: 'CANCEL' }, connection);
    }
    assert.deepEqual(new Set(statuses()), new Set([200, 487]));
  });

  it('cannot be cancelled from another address', () => {
    const { peer, statuses } = peerInBurst();
    peer.hear({}, connection);
    peer.hear({ method: 'CANCEL' }, { ...connection, address: '203.0.113.9', flow: 't1-8' });
    assert.ok(!statuses().includes(487));
    peer.hear({ method: 'CANCEL' }, connection);
    assert.deepEqual(statuses().slice(-2), [200, 487]);
  });
});
