import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { fullness, openGate } from '../../../src/cluster/gate.ts';
import { place } from '../../../src/proxy/overload/sip-placement.ts';
import { locatedBy } from '../../../src/cluster/routing/locate.ts';
import { digestOf } from '../../../src/cluster/routing/routing-key.ts';
import type { SipRequest } from '../../../src/proxy/sip-proxy/request.ts';
import { clusterView, parsed } from '../../support/pipeline-parts.ts';
import { request } from '../../support/sip-text.ts';

const view = clusterView('a', { a: 'ready', b: 'ready' });

/** Returns the instance for a call whose first choice `a` has a window of the given fullness, while `b` has room. */
function instanceFor(call: Partial<SipRequest>, level: keyof typeof fullness): string | undefined {
  const located = { ...locatedBy('fallback', digestOf('key'), 'a'), isNew: true };
  const gate = { ...openGate, size: 5, fullness: fullness[level] };
  return place({ message: parsed(request()), ...call } as SipRequest, located, {
    view: () => view,
    gateOf: (instance) => (instance === 'a' ? gate : openGate),
    hasOverloadedPeer: () => false,
  })?.instance;
}

describe('the placement of a call under overload', () => {
  it('never spills a call with credentials away from the instance that has challenged it', () => {
    const message = parsed(request({ extra: ['Proxy-Authorization: Digest username="anna"'] }));
    assert.equal(instanceFor({}, 'full'), 'b');
    assert.equal(instanceFor({ message }, 'full'), 'a');
    assert.equal(instanceFor({ message }, 'overfull'), undefined);
  });

  it('keeps the second half of a window for calls that have not waited', () => {
    assert.equal(instanceFor({}, 'halfFull'), 'a');
    assert.equal(instanceFor({ queuedSinceMs: 0 }, 'halfFull'), 'b');
  });
});
