import assert from 'node:assert/strict';
import { beforeEach, describe, it } from 'node:test';
import { KeyOverrides } from '../../../src/cluster/affinity/key-overrides.ts';
import { digestOf } from '../../../src/cluster/routing/routing-key.ts';
import type { Arrival } from '../../../src/proxy/sip-proxy/arrival.ts';
import { slowLinkLimits } from '../../../src/proxy/sip-proxy/limits.ts';
import { arrivalOf, clusterView } from '../../support/pipeline-parts.ts';
import { callOf, connected, PipelinePeer, routesOf } from '../../support/pipeline-peer.ts';
import type { RequestOptions } from '../../support/sip-text.ts';

const statuses = { a: 'ready', b: 'ready', c: 'ready' } as const;

describe('What belongs to an instance that may only be held up', () => {
  const overTcp = arrivalOf({ transport: 'TCP', flow: 't1-7' });
  let peer: PipelinePeer;
  let invite: RequestOptions;
  let bye: RequestOptions;

  beforeEach(() => {
    peer = new PipelinePeer('a', clusterView('a', statuses));
    invite = { callId: callOf('b', statuses) };
    assert.equal(peer.route(invite), 'b');
    bye = { ...invite, method: 'BYE', cseq: 2, toTag: 't', extra: routesOf(peer.last.message) };
    peer.unreachable.add('b');
    peer.silent.add('b');
  });

  it('is left to retransmission, and reaches it when it is back', () => {
    const [delivered, answered] = [peer.delivered.length, peer.answered.length];
    for (const request of [bye, invite, { ...invite, method: 'CANCEL' }]) {
      peer.hear(request);
      peer.letAnswersArrive();
    }
    assert.equal(peer.delivered.length, delivered);
    assert.equal(peer.answered.length, answered);
    assert.equal(peer.counters.get('sip_drops', 'instance-silent'), 3);
    peer.unreachable.clear();
    assert.equal(peer.route(bye), 'b');
  });

  it('goes to the successor once it refuses, or is known to be dead', () => {
    peer.silent.clear();
    assert.notEqual(peer.route(bye), 'b');
    peer.silent.add('b');
    peer.view = clusterView('a', { a: 'ready', c: 'ready' });
    assert.notEqual(peer.route({ ...bye, cseq: 3 }), 'b');
    assert.equal(peer.counters.get('sip_drops', 'instance-silent'), 0);
  });

  it('is held if it came on a connection, and gets 503 once its source has no room', () => {
    const [delivered, answered] = [peer.delivered.length, peer.answered.length];
    for (let at = 0; at <= slowLinkLimits.heldMax; at++) peer.hear({ ...bye, cseq: at }, overTcp);
    const held = peer.counters.get('sip_slow_links', 'held');
    assert.equal(held, slowLinkLimits.heldMax);
    peer.hear(bye, { ...overTcp, address: '198.51.100.8', flow: 't1-9' });
    assert.equal(peer.delivered.length, delivered);
    assert.deepEqual(
      peer.answered.slice(answered).map(({ message }) => message.status),
      [503],
    );
  });

  it('does not compare a held request with the earlier ones of its call', (t) => {
    const comparisons = t.mock.method(Buffer.prototype as Buffer, 'equals');
    for (let at = 0; at < 200; at++) peer.hear({ ...bye, cseq: 1 + (at % 100) }, overTcp);
    assert.equal(peer.counters.get('sip_slow_links', 'held'), 100);
    assert.ok(comparisons.mock.callCount() <= 200);
  });

  it('is also an INVITE that came to it by another peer, and comes again here', () => {
    const names = Object.keys(statuses);
    const { a, b, c } = connected(
      names.map((name) => new PipelinePeer(name, clusterView(name, statuses))),
    );
    const calls = Array.from({ length: 100 }, (_, at) => ({ callId: `call-${at}` }));
    const given = calls.filter((call) => c!.route(call) === 'b');
    a!.unreachable.add('b');
    a!.silent.add('b');
    const others = [a!, c!].map(({ delivered }) => delivered.length);
    for (const call of given) {
      a!.hear(call);
      a!.letAnswersArrive();
    }
    assert.deepEqual(
      [a!, c!].map(({ delivered }) => delivered.length),
      others,
      'a second phone would ring',
    );
    assert.equal(a!.counters.get('sip_drops', 'instance-silent'), given.length);
    assert.ok(given.length > 10 && b!.delivered.length === given.length);
  });

  it('is what belongs to calls of a server that will soon be served from here', () => {
    peer.silent.clear();
    peer.expected.add('b');
    const delivered = peer.delivered.length;
    peer.hear(bye);
    assert.equal(peer.delivered.length, delivered);
    assert.equal(peer.counters.get('sip_drops', 'instance-silent'), 1);
    assert.notEqual(peer.route(invite), 'b', 'by another peer it would look like a loop');
  });

  it('is not what begins: that need not wait', () => {
    const other = { callId: callOf('b', statuses), fromTag: 'from1', cseq: 7 };
    assert.notEqual(peer.route({ ...other, method: 'MESSAGE' }), 'b');
    assert.equal(peer.counters.get('sip_drops', 'instance-silent'), 0);
  });
});

describe('What nobody knows while a peer is silent', () => {
  const strays = [
    { method: 'CANCEL', callId: 'c1' },
    { method: 'ACK', callId: 'c2', toTag: 't' },
    { method: 'BYE', callId: 'c3', toTag: 't', cseq: 2 },
  ];

  function hear(peer: PipelinePeer, arrival?: Arrival): void {
    for (const stray of strays) {
      peer.hear(stray, arrival);
      peer.letAnswersArrive();
    }
  }

  it('is left to retransmission: that peer may have its call', () => {
    const peer = new PipelinePeer('a', clusterView('a', statuses));
    peer.silent.add('b');
    hear(peer);
    assert.deepEqual([peer.delivered.length, peer.answered.length], [0, 0]);
    assert.equal(peer.counters.get('sip_drops', 'instance-silent'), strays.length);
    peer.silent.clear();
    hear(peer);
    assert.equal(peer.delivered.length, strays.length);
  });

  it('is held if it came on a connection', () => {
    const peer = new PipelinePeer('a', clusterView('a', statuses));
    peer.silent.add('b');
    hear(peer, arrivalOf({ transport: 'TCP', flow: 't1-7' }));
    assert.equal(peer.delivered.length, 0);
    assert.equal(peer.counters.get('sip_slow_links', 'held'), strays.length);
  });
});

describe('What waits while its peer closes', () => {
  it('is left to retransmission, which another peer gets', () => {
    const peer = new PipelinePeer('a', clusterView('a', statuses), { isEnding: () => true });
    for (const name of Object.keys(statuses)) peer.unreachable.add(name);
    peer.hear({ callId: 'c1' });
    assert.deepEqual([peer.delivered.length, peer.answered.length], [0, 0]);
    assert.equal(peer.counters.get('sip_drops', 'not-serving'), 1);
    peer.hear({ callId: 'c2' }, arrivalOf({ transport: 'TCP', flow: 't1-7' }));
    assert.equal(peer.answered[0]?.message.status, 500);
  });
});

describe('A retransmitted INVITE whose instance has died', () => {
  const four = { ...statuses, d: 'ready' } as const;
  const invite = { callId: callOf('b', four) };
  const digest = digestOf(invite.callId);
  const [, successor, other, last] = clusterView('a', four).ring.successors(digest, 4);

  function retransmit(
    meanwhile: (keyOverrides: KeyOverrides, peer: PipelinePeer) => void,
  ): PipelinePeer {
    const keyOverrides = new KeyOverrides();
    const peer = new PipelinePeer('a', clusterView('a', four), { keyOverrides });
    assert.equal(peer.route(invite), 'b');
    const instances = new Map(peer.view.instances);
    instances.set('b', { ...instances.get('b')!, health: 'gone' });
    peer.view = {
      ...peer.view,
      instances,
      ring: clusterView('a', { ...four, b: 'draining' }).ring,
    };
    meanwhile(keyOverrides, peer);
    peer.route(invite);
    return peer;
  }

  it('fails over although its routing key is pinned to that instance', () => {
    const peer = retransmit((keyOverrides) => keyOverrides.pin(new Map([[digest, 'b']])));
    assert.equal(peer.last.envelope.instance, successor);
  });

  it('ignores a pin to a suspect instance, as a new call does', () => {
    const pinned = other === 'a' ? last! : other!;
    const peer = retransmit((keyOverrides, it) => {
      keyOverrides.pin(new Map([[digest, pinned]]));
      it.view = { ...it.view, unavailable: new Map([[pinned, { untilMs: Infinity }]]) };
    });
    assert.equal(peer.last.envelope.instance, successor);
  });

  it('joins the calls of its routing key, and every peer learns that for its CANCEL', () => {
    const instance = other === 'a' ? last! : other!;
    const hold = { reporter: '', instance, basis: 'calls', sinceMs: 0 } as const;
    const peer = retransmit(({ holds }) => holds.put(digest, hold, 0));
    assert.equal(peer.last.envelope.instance, instance);
    const informed = peer.notes.filter((it) => it.assignment.instance === instance);
    assert.deepEqual([instance, ...informed.map((it) => it.peer)].sort(), ['b', 'c', 'd']);
  });
});

describe('What has waited while this peer stood still', () => {
  it('is dropped if its client or its ingress peer retransmits it, and is delivered otherwise', () => {
    let isResuming = false;
    const peer = new PipelinePeer('a', clusterView('a', statuses), {
      isResuming: () => isResuming,
    });
    const byStream = arrivalOf({ transport: 'TCP', flow: 't1-7' });
    peer.hear({ callId: 'c1' });
    peer.hear({ callId: 'c2' }, byStream);
    peer.hear({ callId: 'c3', method: 'MESSAGE' }, byStream);
    const relayed = peer.delivered.splice(0);
    isResuming = true;
    peer.hear({ callId: 'c4' });
    peer.hear({ callId: 'c5' }, byStream);
    for (const { message, envelope } of relayed) {
      peer.pipeline.receiveRelayed(message.bytes, { ...envelope, instance: 'a', hop: 1 });
    }
    assert.deepEqual(
      peer.delivered.map(({ message }) => message.callId),
      ['c5', 'c3'],
    );
    assert.equal(peer.counters.get('sip_drops', 'stood-still'), 3);
  });

  it('is taken where no other peer could have taken it', () => {
    const view = clusterView('a', { a: 'ready' });
    const peer = new PipelinePeer('a', view, { isResuming: () => true });
    peer.hear({ callId: 'c1' });
    assert.equal(peer.delivered.length, 1);
  });
});

describe('An instance that several peers give requests', () => {
  it('gets what belongs together by one address, and answers the peer that sent it', () => {
    const view = clusterView('a', statuses);
    const vias = ['a', 'a.2'].map((self, at) => {
      const sipInternal = `10.0.0.1:${5070 + 100 * at}`;
      const own = { ...view.instances.get('a')!, peer: self, sipInternal, sentBy: '10.0.0.1:5070' };
      const peer = new PipelinePeer(self, {
        ...view,
        ...{ self, instance: 'a', instances: new Map([...view.instances, ['a', own]]) },
      });
      peer.route({ callId: callOf('a', statuses) });
      return /^Via: (.*?;branch=[^;]*)/mu.exec(peer.last.message.text)?.[1];
    });
    assert.match(vias[0]!, /^SIP\/2\.0\/UDP 10\.0\.0\.1:5070;rport;branch=/u);
    assert.equal(vias[1], vias[0]);
  });
});
