import assert from 'node:assert/strict';
import { it } from 'node:test';
import {
  arrivalOf,
  clusterView,
  listenerNames,
  parsed,
  sipNamesOf,
} from '../../support/pipeline-parts.ts';
import { PipelinePeer } from '../../support/pipeline-peer.ts';

it('a call to a client names the listener that the client came to', () => {
  const trunks = listenerNames({
    transport: 'TLS',
    flow: 's1',
    advertised: 'trunk.example.net:5061',
  });
  const inFront = { transport: 'TLS', flow: 's2', advertised: 'sip.example.net:443' } as const;
  const phones = listenerNames({ ...inFront, own: inFront.advertised });
  const names = sipNamesOf('a', { listeners: [trunks, phones] });
  const peer = new PipelinePeer('a', clusterView('a', { a: 'ready' }), { names });
  const extra = ['Supported: path', 'Contact: <sip:bob@phone.invalid>'];
  const flow = 's2-7';
  peer.route(
    { method: 'REGISTER', extra },
    arrivalOf({ transport: 'TLS', flow, listener: phones }),
  );
  const [path] = peer.last.message.headers('path');

  const listener = listenerNames({ type: 'internal' });
  const inner = arrivalOf({ address: '10.0.0.1', port: 5080, flow: 'a0', listener });
  peer.hear({ callId: 'another', uri: 'sip:bob@phone.invalid', extra: [`Route: ${path}`] }, inner);
  const [sent] = peer.onFlows;
  assert.equal(sent?.flow, flow);
  const message = parsed(sent.message);
  assert.equal(message.topVia?.sentBy, phones.advertised);
  assert.match(message.headers('record-route')[0]!, /@sip\.example\.net:443;transport=tls;/);
});
