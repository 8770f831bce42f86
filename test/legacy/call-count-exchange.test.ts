import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { callCountLimits, dialogLimits } from '../../src/calls/limits.ts';
import { transactionLimits } from '../../src/sip/limits.ts';
import { FullInstances } from '../../src/availability/full-instances.ts';
import { ServerCalls } from '../../src/legacy/server-calls.ts';
import { createRing } from '../../src/ring/index.ts';
import type { SipMessage } from '../../src/sip/index.ts';
import type { ClusterView } from '../../src/cluster/view/index.ts';
import { CallCountPeers } from '../support/call-count-peers.ts';
import { clusterView, instanceOf, parsed } from '../support/pipeline-parts.ts';
import * as text from '../support/sip-text.ts';
import type { CallEvent } from '../../src/cluster/messages/index.ts';

const names = ['a', 'b', 'c'] as const;

/** Peers `a`, `b` and `c`, or these, and the server `s` that runs none. */
function viewOf(self: string, peers: readonly string[] = names): ClusterView {
  const ready = Object.fromEntries(peers.map((name) => [name, 'ready'] as const));
  const view = clusterView(self, ready);
  const instances = new Map([...view.instances, ['s', instanceOf('s', 19, { isServer: true })]]);
  return { ...view, instances, peers: createRing(peers.map((name) => ({ name, weight: 1 }))) };
}

const request = (options: text.RequestOptions): SipMessage => parsed(text.request(options));

function answer(callId: string, status: string, branch = 'z9hG4bKclient1'): SipMessage {
  const lines = [
    `SIP/2.0 ${status}`,
    `Via: SIP/2.0/UDP 198.51.100.7:5070;branch=${branch}`,
    'From: <sip:bob@example.com>;tag=from1',
    'To: <sip:alice@example.com>;tag=t',
    `Call-ID: ${callId}`,
    'CSeq: 1 INVITE',
    'Content-Length: 0',
  ];
  return parsed(text.sip(lines));
}

const calls = Array.from({ length: 30 }, (_, at) => `call-${at}`);

describe('Calls of a server without a peer', () => {
  const heard = (given: CallCountPeers): readonly (number | undefined)[] =>
    [...given.countExchange.values()].map(({ counts }) => counts.callsOf('s'));

  it('are known to all peers, whichever of them saw their beginning, answer and end', () => {
    const given = new CallCountPeers(names, (name) => viewOf(name));
    const [a, b, c] = [...given.countExchange.values()];
    for (const callId of calls) a!.sentTo('s', request({ callId }));
    for (const callId of calls) b!.receivedFrom('s', answer(callId, '200 OK'));
    given.tick();
    assert.deepEqual(heard(given), [30, 30, 30]);
    for (const callId of calls.slice(0, 20))
      c!.sentTo('s', request({ method: 'BYE', callId, toTag: 't' }));
    for (const callId of calls.slice(10, 25))
      b!.receivedFrom('s', request({ method: 'BYE', callId, toTag: 't' }));
    // Copies that took a slow way.
    for (const callId of calls) b!.sentTo('s', request({ callId }));
    for (const callId of calls) a!.receivedFrom('s', answer(callId, '200 OK'));
    given.tick();
    assert.deepEqual(heard(given), [5, 5, 5]);
  });

  it('go to other keepers when peers come and go; what was lost heals', () => {
    const given = new CallCountPeers(names, (name) => viewOf(name, ['a', 'b']));
    const [a, b, c] = [...given.countExchange.values()];
    for (const callId of calls) a!.receivedFrom('s', answer(callId, '200 OK'));
    for (const peer of given.peers.values()) peer.view = viewOf(peer.name);
    given.tick();
    given.tick();
    assert.deepEqual(heard(given), [30, 30, 30]);
    // Peer b dies with what it keeps.
    for (const peer of given.peers.values()) peer.view = viewOf(peer.name, ['a', 'c']);
    given.countExchange.delete('b');
    for (let ms = 0; ms <= callCountLimits.lifeMs; ms += callCountLimits.reportIntervalMs)
      given.tick();
    const left = a!.counts.callsOf('s')!;
    assert.ok(left > 0 && left < 30, `${left} of 30`);
    assert.equal(c!.counts.callsOf('s'), left);
    for (const callId of calls) a!.sentTo('s', request({ method: 'BYE', callId, toTag: 't' }));
    given.tick();
    assert.equal(a!.counts.callsOf('s'), 0);
    assert.notEqual(b, undefined);
  });

  it('that it begins count once they are answered', () => {
    const given = new CallCountPeers(['a'], (name) => viewOf(name, ['a']));
    const [a] = [...given.countExchange.values()];
    a!.receivedFrom('s', request({ callId: 'x' }));
    assert.equal(a!.counts.callsOf('s'), undefined);
    a!.sentTo('s', answer('x', '200 OK'));
    assert.equal(a!.counts.callsOf('s'), 1);
  });

  it('that it did not take are over', () => {
    const given = new CallCountPeers(['a'], (name) => viewOf(name, ['a']));
    const [a] = [...given.countExchange.values()];
    a!.sentTo('s', request({ callId: 'x' }));
    a!.undelivered('s', request({ callId: 'x' }));
    assert.equal(a!.counts.callsOf('s'), 0);
    a!.sentTo('s2', request({ callId: 'x' }));
    assert.equal(a!.counts.callsOf('s2'), 1);
  });
});

describe('One call, as messages tell it', () => {
  const cases: readonly [news: string, size: number][] = [
    ['began:1', 1],
    ['began:1 began:1', 1],
    ['began:1 rejected:1', 0],
    ['began:1 rejected:1 began:1', 0],
    ['began:1 rejected:1 began:2', 1],
    ['rejected:1 began:1', 0],
    // A server that tries several phones.
    ['began:1 began:2 rejected:2', 1],
    ['began:1 began:2 rejected:2 answered:3 answered:1 ended', 0],
    // A re-INVITE that is refused.
    ['began:1 answered:1 began:2 rejected:2', 1],
    ['began:1 answered:1 ended', 0],
    ['began:1 answered:1 ended answered:1', 0],
    ['ended began:1', 0],
    // Its keeper is new.
    ['answered:2', 1],
  ];
  for (const [text, size] of cases)
    it(`${text}: ${size}`, () => {
      const kept = new ServerCalls();
      for (const each of text.split(' ')) {
        const [type, invite = ''] = each.split(':') as [CallEvent['type'], string?];
        assert.ok(kept.take({ type, call: 'x', invite }, 's', 0));
      }
      assert.equal(kept.sizes.get('s') ?? 0, size);
    });

  it('is forgotten when nobody tells its end', () => {
    const lives = [
      ['began', dialogLimits.earlyMs, 1],
      ['answered', dialogLimits.confirmedMs, 1],
      ['ended', transactionLimits.timeoutMs, 0],
    ] as const;
    for (const [type, lifeMs, size] of lives) {
      const kept = new ServerCalls();
      kept.take({ type, call: 'x', invite: '1' }, 's', 0);
      kept.sweep(lifeMs - 1, () => false);
      kept.sweep(lifeMs - 1, () => false);
      assert.equal(kept.sizes.get('s') ?? 0, size);
      kept.sweep(lifeMs, () => false);
      assert.equal(kept.sizes.get('s') ?? 0, 0);
      kept.take({ type: 'began', call: 'x', invite: '1' }, 's', lifeMs);
      assert.equal(kept.sizes.get('s'), 1);
    }
  });

  it('does not count above the limit', () => {
    const kept = new ServerCalls();
    for (let call = 0; call < callCountLimits.callsMax; call++)
      kept.take({ type: 'began', call: String(call), invite: '1' }, 's', 0);
    assert.equal(kept.take({ type: 'began', call: 'x', invite: '1' }, 's', 0), false);
    assert.equal(kept.sizes.get('s'), callCountLimits.callsMax);
  });
});

describe('An instance with callsMax', () => {
  it('is full until it has some calls less', () => {
    const full = new FullInstances();
    const limits = new Map([['a', 100]]);
    const steps = [99, 100, 99, 95, 94, 99, 100].map((size) => {
      const changed = full.judge(limits, () => size);
      return `${size} ${full.has('a') ? 'full' : 'free'} ${changed.join()}`;
    });
    assert.deepEqual(steps, [
      '99 free ',
      '100 full a',
      '99 full ',
      '95 full ',
      '94 free a',
      '99 free ',
      '100 full a',
    ]);
    assert.deepEqual(
      full.judge(new Map(), () => 100),
      ['a'],
    );
  });

  it('that may have one call gets the next one when that has ended', () => {
    const full = new FullInstances();
    const limits = new Map([['a', 1]]);
    const states = [0, 1, 0].map((size) => {
      full.judge(limits, () => size);
      return full.has('a');
    });
    assert.deepEqual(states, [false, true, false]);
  });
});
