import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { pipelineLimits } from '../../../src/proxy/sip-proxy/limits.ts';
import type { ClusterView } from '../../../src/cluster/view/index.ts';
import { suspected, clusterView } from '../../support/pipeline-parts.ts';
import { callOf, connected, PipelinePeer } from '../../support/pipeline-peer.ts';

const three = { a: 'ready', b: 'ready', c: 'ready' } as const;

/** Three peers; those named have an application that takes a request and then does not. */
function given(...refusing: readonly string[]): Readonly<Record<string, PipelinePeer>> {
  const peers = Object.keys(three).map((name): PipelinePeer => {
    const peer: PipelinePeer = new PipelinePeer(name, clusterView(name, three), {
      events: { requestReturnedBy: (instance) => (peer.view = without(instance, peer.view)) },
    });
    return peer;
  });
  const all = connected(peers);
  for (const name of refusing) all[name]!.refuses = true;
  return all;
}

function without(instance: string, view: ClusterView): ClusterView {
  const known = view.instances.get(instance)!;
  const instances = new Map(view.instances).set(instance, { ...known, health: 'gone' });
  return { ...view, instances, unavailable: suspected(...view.unavailable.keys(), instance) };
}

/** Who has served the request in the end; each refusal and each answer of a directory has come. */
function servedBy(peers: Readonly<Record<string, PipelinePeer>>): readonly string[] {
  for (let round = 0; round < 40; round++) {
    for (const peer of Object.values(peers)) {
      peer.refuseWaiting();
      peer.letAnswersArrive();
    }
  }
  return Object.values(peers).flatMap(({ name, served }) => served.map(() => name));
}

describe('a request that an application does not take', () => {
  for (const [what, owner] of [
    ['here', 'a'],
    ['behind a link', 'b'],
  ] as const) {
    it(`goes to the next instance, with its stamps (${what})`, () => {
      const peers = given(owner);
      peers['a']!.hear({ callId: callOf(owner, three) });
      const [server, ...others] = servedBy(peers);
      assert.ok(server !== undefined && server !== owner);
      assert.deepEqual(others, []);
      const [recorded = ''] = peers[server]!.served[0]!.message.headers('record-route');
      assert.match(recorded, new RegExp(`beroute=${server}\\b`));
      assert.deepEqual(peers['a']!.answered, []);
    });
  }

  it('is another one than that whose session is at its ingress peer', () => {
    const peers = given();
    const [a, b] = [peers['a']!, peers['b']!];
    a.hear({ callId: callOf('b', three) });
    servedBy(peers);
    const [{ message, envelope }] = b.served as [(typeof b.served)[0]];
    const passedOn = { ...envelope, instance: 'a', reason: 'memory', hop: 2 } as const;
    a.pipeline.receiveRelayed(message.bytes, passedOn);
    assert.deepEqual([a.served.length, a.counters.get('sip_failovers', 'untaken')], [1, 0]);
  });

  it('is refused once when nobody takes it', () => {
    const peers = given('a', 'b', 'c');
    peers['a']!.hear({ callId: callOf('b', three) });
    assert.deepEqual(servedBy(peers), []);
    const statuses = peers['a']!.answered.map(({ message }) => message.status);
    assert.deepEqual(statuses, [500]);
  });

  it('is refused when it came too long ago', () => {
    const peers = given('b');
    const a = peers['a']!;
    a.hear({ callId: callOf('b', three) });
    for (let later = 0; later < pipelineLimits.recentRequestsMax; later++) {
      a.hear({ callId: `later-${later}-${callOf('a', three)}`, method: 'MESSAGE' });
    }
    servedBy(peers);
    assert.ok(a.answered.some(({ message }) => message.status === 500));
  });
});
