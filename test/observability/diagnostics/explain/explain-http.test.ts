import { withoutExtras } from '../../../support/http-pipeline-parts.ts';
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { Counters } from '../../../../src/base/counters.ts';
import {
  explain,
  type Explanation,
  type Source,
} from '../../../../src/observability/diagnostics/explain/index.ts';
import { defaultHttpRouting, type HttpRouting } from '../../../../src/proxy/http-proxy/routing.ts';
import { digestOf, KeyDeriver } from '../../../../src/cluster/routing/routing-key.ts';
import { Stamper } from '../../../../src/cluster/routing/stamp.ts';
import type { ClusterView } from '../../../../src/cluster/view/index.ts';
import { roomRules, stampKeys } from '../../../support/http-journeys.ts';
import { clusterView, pipelineOptions, RecordedPorts } from '../../../support/pipeline-parts.ts';

const view = clusterView('a', { a: 'ready', b: 'ready', c: 'ready' });
const stamper = new Stamper(stampKeys);

interface Setting {
  readonly routing?: Partial<HttpRouting>;
  readonly from?: Source;
  readonly view?: ClusterView;
  readonly unreachable?: string;
}

async function explained(request: string, setting: Setting = {}): Promise<Explanation> {
  const counters = new Counters();
  const keys = new KeyDeriver(roomRules);
  const seen = setting.view ?? view;
  const routing = {
    ...defaultHttpRouting,
    contextRoots: [{ path: '/', kind: 'converged' as const }],
    ...setting.routing,
  };
  const turn = { next: 1 };
  const found = await explain(`${request}\nHost: example.com`, setting.from, {
    surroundings: {
      self: 'a',
      isReached: (name) => name !== setting.unreachable,
      isSilent: () => false,
      numberKnown: () => Promise.resolve(),
    },
    stampKeys,
    sip: pipelineOptions('a', new RecordedPorts(), () => seen),
    http: {
      parts: {
        ...withoutExtras(),
        ...{ view: () => seen, keys: () => keys, stamper, counters, routing, turn },
        epochSeconds: () => 0,
      },
      entrances: { listeners: [{ port: 8080 }], trustedProxies: [] },
      issuerOf: () => undefined,
    },
  });
  assert.equal(counters.entries().size, 0);
  assert.equal(turn.next, 1);
  assert.ok(typeof found !== 'string', JSON.stringify(found));
  return found;
}

function cookie(name: 'bekey' | 'beroute', value: string): string {
  return `${name.toUpperCase()}=${value}.${stamper.sign(name, value)}`;
}

describe('the explanation of an HTTP request', () => {
  it('goes by the rules', async () => {
    const { outcome, key, stamp } = await explained('GET /x?room=7 HTTP/1.1');
    const instance = view.ring.owner(digestOf('7'));
    assert.deepEqual(outcome, { kind: 'instance', instance, by: 'rule', passedOver: [] });
    assert.deepEqual([key?.key, key?.owner, stamp.state], ['7', instance, 'none']);
  });

  it('applies access control, and shows the key of a JSON body under bounded load', async () => {
    const contextRoots = [
      { path: '/chat', kind: 'web', jsonKey: 'k', hashBalanceFactor: 2 },
      { path: '/admin', kind: 'web', access: { deny: ['all'] } },
    ] as const;
    const setting = { routing: { contextRoots } };
    assert.match((await explained('GET /admin HTTP/1.1', setting)).summary, /403.*not allowed/u);
    for (const body of ['{"k":"abc"}', 'b\n{"k":"abc"}\n0'])
      assert.equal(
        (await explained(`POST /chat HTTP/1.1\nHost: a\n\n${body}`, setting)).key?.key,
        'abc',
      );
  });

  it('goes on with a session by its stamps', async () => {
    const cookies = [cookie('beroute', 'c'), cookie('bekey', digestOf('x'))].join('; ');
    const { outcome, stamp } = await explained(`GET / HTTP/1.1\nCookie: ${cookies}`);
    assert.deepEqual(stamp, { state: 'valid', instance: 'c', digest: digestOf('x') });
    assert.deepEqual(outcome, { kind: 'instance', instance: 'c', by: 'stamp', passedOver: [] });
  });

  it('goes by the key of a session whose instance is gone, or is not told by a valid stamp', async () => {
    const bekey = cookie('bekey', digestOf('x'));
    for (const [beroute, why] of [
      [cookie('beroute', 'gone'), /has taken over from gone, the instance named in its stamp\.$/],
      [cookie('beroute', 'c').replace('=c.', '=b.'), /: no valid stamp names an instance\.$/],
    ] as const) {
      const { outcome, summary } = await explained(`GET / HTTP/1.1\nCookie: ${beroute}; ${bekey}`);
      assert.equal(outcome.kind === 'instance' && outcome.by, 'stamp-key');
      assert.match(summary, why);
    }
  });

  it('tells why a stamp is not valid', async () => {
    const forged = cookie('beroute', 'c').replace('=c.a.', '=c.old.');
    const { stamp } = await explained(`GET / HTTP/1.1\nCookie: ${forged}`);
    assert.equal(stamp.state, 'invalid');
    assert.equal(stamp.instance, 'c');
    assert.match(stamp.why, /a key "old", and stamps.keys .* only a$/);
  });

  it('names an owner that cannot be reached', async () => {
    const [owner, second] = view.ring.successors(digestOf('7'), 2);
    const { outcome } = await explained('GET /?room=7 HTTP/1.1', { unreachable: owner! });
    assert.deepEqual(outcome, {
      kind: 'instance',
      instance: second,
      by: 'rule',
      passedOver: [owner],
    });
  });

  it('does not guess where the client’s address decides', async () => {
    const { outcome, summary } = await explained('GET / HTTP/1.1');
    assert.deepEqual(outcome, { kind: 'any', by: 'fallback', instances: ['a', 'b', 'c'] });
    assert.match(summary, /which the saved request does not show/);
    const known = await explained('GET / HTTP/1.1', { from: { address: '192.0.2.7', port: 9 } });
    assert.equal(known.outcome.kind, 'instance');
  });

  it('says that instances take turns, and takes none', async () => {
    const { outcome } = await explained('GET / HTTP/1.1', { routing: { contextRoots: [] } });
    assert.deepEqual(outcome, { kind: 'any', by: 'round-robin', instances: ['a', 'b', 'c'] });
  });

  it('tells an answer of the peer itself', async () => {
    const nobody = { view: clusterView('a', {}) };
    const { outcome, summary } = await explained('GET / HTTP/1.1', nobody);
    assert.deepEqual(outcome, { kind: 'answer', status: 503, reason: 'Service Unavailable' });
    assert.equal(summary, 'This GET is answered by the peer itself: 503 Service Unavailable.');
  });
});
