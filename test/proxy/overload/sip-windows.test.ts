import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { openGate } from '../../../src/cluster/gate.ts';
import { windowLimits } from '../../../src/proxy/overload/limits.ts';
import { locatedBy, type Located } from '../../../src/cluster/routing/locate.ts';
import { digestOf } from '../../../src/cluster/routing/routing-key.ts';
import { RoundRobin, selectInstances } from '../../../src/cluster/routing/selection.ts';
import { windowFull, type InstanceWindows } from '../../../src/proxy/overload/sip-windows.ts';
import { recognise } from '../../../src/proxy/sip-proxy/recognise.ts';
import { fullWindows } from '../../support/full-windows.ts';
import {
  arrivalOf,
  clusterView,
  parsed,
  sipNamesOf,
  stamperOf,
  suspected,
} from '../../support/pipeline-parts.ts';
import { PipelinePeer } from '../../support/pipeline-peer.ts';
import { request, type RequestOptions } from '../../support/sip-text.ts';

const view = clusterView('a', { a: 'ready', b: 'ready' });

const overloaded = (...instances: readonly string[]): InstanceWindows =>
  fullWindows(view, instances);

function place(
  windows: InstanceWindows,
  options: RequestOptions,
  reason: Located['reason'] = 'fallback',
): string | undefined {
  const message = parsed(request(options));
  const recognised = recognise(message, sipNamesOf('a'), stamperOf());
  const located = { ...locatedBy(reason, digestOf('key'), 'a'), isNew: true };
  const sip = { message, arrival: arrivalOf(), recognised, sender: undefined };
  return windows.place(sip, located)?.instance;
}

describe('The overload windows of SIP instances', () => {
  it('spill a call over, unless a rule gave its routing key', () => {
    assert.equal(place(overloaded(), {}), 'a');
    assert.equal(place(overloaded('a'), {}), 'b');
    assert.equal(place(overloaded('a'), {}, 'rule'), undefined);
    assert.equal(place(overloaded('a', 'b'), {}), undefined);
  });

  it('admit emergency calls to a full window', () => {
    const windows = overloaded('a', 'b');
    assert.equal(place(windows, { uri: 'urn:service:sos.fire' }), 'a');
    assert.equal(place(windows, { uri: 'urn:service:sossy' }), undefined);
  });

  it('spread the Retry-After of REGISTERs, and give none to a call', () => {
    const values = Array.from({ length: 200 }, (_, at) => {
      const register = parsed(request({ method: 'REGISTER', callId: `phone-${at}` }));
      return windowFull(register).headers?.[0]?.[1];
    });
    assert.equal(new Set(values).size, windowLimits.retryAfterSecondsMax);
    assert.equal(windowFull(parsed(request({}))).headers, undefined);
  });

  it('make an INVITE with room wait for at most one peer, and only while its instance is late', () => {
    const three = clusterView('a', { a: 'ready', b: 'ready', c: 'ready' });
    const queriesPerCall = (late: readonly string[]): Set<number> => {
      const windows = fullWindows(three, []);
      for (const instance of late)
        windows.receive({ kind: 'window-gate', instance, gate: openGate });
      const peer = new PipelinePeer('a', three, { windows });
      const counts = Array.from({ length: 20 }, (_, at) => {
        let count = 0;
        peer.directory = () => {
          count++;
          return undefined;
        };
        peer.pipeline.receive(request({ callId: `call-${at}` }), arrivalOf());
        peer.letAnswersArrive();
        return count;
      });
      assert.equal(peer.delivered.length, counts.length);
      return new Set(counts);
    };
    assert.deepEqual(queriesPerCall([]), new Set([0]));
    assert.deepEqual(queriesPerCall(['a', 'b', 'c']), new Set([0, 1]));
  });

  for (const known of ['a', 'b', undefined]) {
    it(`reject an INVITE only if no other peer has admitted it (directory: ${known})`, () => {
      const peer = new PipelinePeer('a', view, { windows: overloaded('a', 'b') });
      peer.directory = () =>
        known === undefined ? undefined : { instance: known, keyDigest: digestOf('key') };
      peer.pipeline.receive(request({}), arrivalOf());
      peer.letAnswersArrive();
      assert.equal(peer.delivered[0]?.envelope.instance, known);
      assert.equal(peer.counters.get('sip_refusals', 'window-full'), known === undefined ? 1 : 0);
    });
  }
});

describe('SIP round robin', () => {
  it('spreads the share of an unavailable instance over all others', () => {
    const statuses = { a: 'ready', b: 'ready', c: 'ready' } as const;
    const partial = clusterView('a', statuses, { unavailable: suspected('b') });
    const policy = new RoundRobin();
    const chosen = Array.from({ length: 6 }, () => {
      policy.skipUnavailable(partial);
      const [name] = selectInstances(policy, partial, '', 1);
      policy.turn++;
      return name;
    });
    assert.equal(chosen.sort().join(''), 'aaaccc');
  });
});
