import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { buildResponse } from '../../../src/protocol/sip/index.ts';
import { parsed } from '../../support/pipeline-parts.ts';
import {
  called,
  caller,
  growthOf,
  invite,
  proxiedCall,
  proxy,
  proxyRoute,
  proxyVia,
  routes,
} from '../../support/proxied-call.ts';

describe('An INVITE from phone to phone through a proxy beside a peer', () => {
  it('grows by 550 bytes at most', (t) => {
    const growth = growthOf(proxiedCall().sent);
    t.diagnostic(
      `${growth} bytes, ${proxyVia.length + proxyRoute.length + 23} of them the proxy's`,
    );
    assert.ok(growth <= 550, `${growth} bytes`);
  });

  it('leads either phone to the other one through the proxy', () => {
    const { ingress, owner, sent } = proxiedCall();
    const recorded = sent.headers('record-route');
    const bye = { method: 'BYE', toTag: 't', cseq: 2 };

    // The caller hangs up by the other peer; the proxy sends on along what is left of the route.
    assert.equal(
      ingress.route({ ...bye, ...invite, extra: routes(recorded.toReversed()) }, caller),
      'peer-1',
    );
    const [itself, ...onward] = ingress.last.message.headers('route');
    assert.equal(itself, proxyRoute);
    assert.match(onward[0]!, /^<sip:10\.0\.0\.1:5090;lr/);
    const via = [proxyVia, 'SIP/2.0/UDP 198.51.100.7:5070;branch=z9hG4bKbye'];
    owner.hear({ ...bye, ...invite, via, extra: routes(onward) }, proxy);
    const last = parsed(owner.sent[1]!.message);
    assert.deepEqual([last.method, last.headers('route')], ['BYE', []]);

    const back = { ...bye, uri: 'sip:bob@198.51.100.7:5070', fromTag: 't', toTag: 'from1' };
    assert.equal(ingress.route({ ...back, extra: routes(recorded) }, called), 'peer-1');
    assert.equal(ingress.last.envelope.reason, 'stamp');
    assert.equal(ingress.last.message.headers('route')[0], proxyRoute);
  });

  it('has a way home for its responses', () => {
    const { owner, ingress, sent } = proxiedCall();
    owner.pipeline.receive(buildResponse(sent, { status: 180, toTag: 't' }), called);
    const [toProxy] = owner.answered;
    assert.equal(toProxy?.flow, 'a0');
    const [, ...vias] = toProxy.message.headers('via');
    const text = toProxy.message.text.replace(/Via: .*\r\n/, '');
    assert.match(vias[0]!, /;sr=peer-2~u0~/);

    owner.pipeline.receiveResponse(Buffer.from(text, 'latin1'));
    assert.deepEqual(
      owner.relayed.map(({ message }) => parsed(message).header('via')),
      [vias[0]],
    );
    for (const { message } of owner.relayed) ingress.pipeline.receiveResponse(message);
    assert.deepEqual(
      ingress.answered.map(({ target }) => [target.address, target.port]),
      [['198.51.100.7', 5070]],
    );
  });
});
