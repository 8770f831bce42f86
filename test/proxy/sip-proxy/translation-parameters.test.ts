import assert from 'node:assert/strict';
import { it } from 'node:test';
import * as fc from 'fast-check';
import { Trunks } from '../../../src/proxy/sip-proxy/trunks/trunks.ts';
import type { SipMessage } from '../../../src/protocol/sip/index.ts';
import { arrivalOf, clusterView } from '../../support/pipeline-parts.ts';
import { PipelinePeer, routesOf } from '../../support/pipeline-peer.ts';
import { sip } from '../../support/sip-text.ts';
import { trunkWith } from '../../support/trunks.ts';

const encoded = (text: string): string => Buffer.from(text, 'latin1').toString('base64url');

const fragment = fc.constantFrom(
  ...['\r\nX-Injected:1', '\n', '\0', '\xff', ';tag=other', '9999999999', '1.2', 'a'.repeat(300)],
  ...' <>"@?,;:[]%.=a0'.split(''),
);

/** Most changes affect one field of a genuine value, because random text rarely passes the first check. */
const change = fc.record({
  kind: fc.constantFrom('keep', 'replace', 'append', 'truncate', 'repeat'),
  at: fc.nat(5),
  text: fc.string({ unit: fragment, maxLength: 3 }),
});
type Change = typeof change extends fc.Arbitrary<infer Value> ? Value : never;

const unchanged: Change = { kind: 'keep', at: 0, text: '' };
const hugeSequence: Change = { kind: 'replace', at: 0, text: String(2 ** 32) };

function corrupted(header: string, { kind, at, text }: Change): string {
  assert.match(header, /;t[rc]=/u);
  return header.replace(/(?<=;t[rc]=)[\w-]+/gu, (value) => {
    if (kind === 'keep') return value;
    if (kind === 'truncate') return value.slice(0, at * 7);
    const fields = Buffer.from(value, 'base64url').toString('latin1').split(' ');
    const index = at % fields.length;
    fields[index] = kind === 'replace' ? text : `${fields[index]}${text}`;
    return (kind === 'repeat' ? `${value}.` : '') + encoded(fields.join(' '));
  });
}

/** Sends a server's 200 through the peer, and returns the response that the carrier gets. */
function respond(peer: PipelinePeer, request: SipMessage, vias: readonly string[]): SipMessage {
  const before = peer.answered.length;
  const response = sip([
    'SIP/2.0 200 OK',
    ...vias.map((via) => `Via: ${via}`),
    ...['From', 'Call-ID', 'CSeq'].map((name) => `${name}: ${request.header(name)}`),
    'To: <sip:alice@example.com>;tag=to1',
    'Contact: <sip:pbx@10.0.0.21:5062>',
    'Content-Length: 0',
  ]);
  peer.pipeline.receiveResponse(response, peer.name);
  assert.deepEqual(peer.defects, []);
  assert.equal(peer.answered.length, before + 1);
  return peer.answered.at(-1)!.message;
}

it('forwards a BYE and its response without new headers or tags, whatever tr and tc contain', async () => {
  const trunk = trunkWith({ sources: [arrivalOf().address], advertise: 'tenant.example.net' });
  const view = clusterView('p1', { p1: 'ready' });
  await fc.assert(
    fc.property(change, change, change, (inRoute, inTarget, inVia) => {
      const peer = new PipelinePeer('p1', view, { trunks: new Trunks([trunk]) });
      peer.route({});
      const invite = peer.last.message;
      const contact = respond(peer, invite, invite.headers('via')).header('contact')!;
      peer.route({
        ...{ method: 'BYE', toTag: 'to1', cseq: 2 },
        via: ['SIP/2.0/UDP 198.51.100.7:5070;branch=z9hG4bKbye;rport'],
        uri: corrupted(contact.slice(1, -1), inTarget),
        extra: routesOf(invite).map((route) => corrupted(route, inRoute)),
      });
      const bye = peer.last.message;
      assert.match(bye.requestUri, /^sip:pbx@[^\s<>"@?]+$/u);
      const vias = bye
        .headers('via')
        .map((via) => (via.includes(';tr=') ? corrupted(via, inVia) : via));
      for (const message of [bye, respond(peer, bye, vias)]) {
        assert.doesNotMatch(message.text, /X-Injected|[\0\xff]|[^\r]\n/u);
        assert.deepEqual([message.fromTag, message.toTag], ['from1', 'to1']);
      }
    }),
    { numRuns: 200, examples: [[unchanged, unchanged, hugeSequence]] },
  );
});
