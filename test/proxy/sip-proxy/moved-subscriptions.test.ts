import assert from 'node:assert/strict';
import { it } from 'node:test';
import { sip as sipSection } from '../../../src/host/config/sections/sip.ts';
import { clusterView, configWith } from '../../support/pipeline-parts.ts';
import { callOf, PipelinePeer, roomRules, routesOf } from '../../support/pipeline-peer.ts';

const ready = { p1: 'ready', p2: 'ready' } as const;
const [moved, stayed] = [`X-Room: ${callOf('p2', ready)}`, `X-Room: ${callOf('p1', ready)}`];
const lamp = 'Event: dialog';

const { resubscribeEvents } = sipSection.parse({});

const cases = [
  { of: 'a moved routing key', first: [moved, lamp], rejections: 1 },
  { of: 'an event in the compact form', first: [moved, 'o: dialog ;id=1'], rejections: 1 },
  { of: 'a presence subscription', first: [moved, 'Event: presence'], rejections: 1 },
  { of: 'a site with an empty list', first: [moved, lamp], sip: { resubscribeEvents: [] } },
  { of: 'a routing key that has stayed', first: [stayed, lamp] },
  { of: 'another event', first: [moved, 'Event: message-summary'] },
  { of: 'a subscription without a rule', first: [lamp] },
  { of: 'a subscription that ends', first: [moved, lamp], refresh: [moved, lamp, 'Expires: 0'] },
  { of: 'a rule with another result', first: [stayed, lamp], refresh: [moved, lamp] },
  { of: 'an unavailable server', first: [stayed, lamp], unavailable: ['p1'] },
];

for (const { of, first, refresh = first, sip, unavailable = [], rejections = 0 } of cases)
  it(`${rejections > 0 ? 'rejects' : 'forwards'} the refresh of ${of} after a drain`, () => {
    const config = configWith(sip ?? { resubscribeEvents });
    const peer = new PipelinePeer('p1', clusterView('p1', { ...ready, p2: 'draining' }), {
      config,
    });
    peer.rules = roomRules;
    const subscribe = { method: 'SUBSCRIBE', callId: callOf('p2', ready) };
    assert.equal(peer.route({ ...subscribe, extra: first }), 'p1');
    peer.view = {
      ...clusterView('p1', ready),
      unavailable: new Map(unavailable.map((name) => [name, {} as never])),
    };
    const extra = [...routesOf(peer.last.message), ...refresh];
    peer.hear({ ...subscribe, toTag: 'server', cseq: 2, extra });
    assert.equal(peer.counters.get('sip_refusals', 'subscription-moved'), rejections);
    assert.equal(peer.served.length, 2 - rejections);
  });
