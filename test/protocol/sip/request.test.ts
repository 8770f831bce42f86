import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { buildRequest, type RequestParts } from '../../../src/protocol/sip/index.ts';
import { parsed } from '../../support/pipeline-parts.ts';

const parts: RequestParts = {
  method: 'MESSAGE',
  uri: 'sip:bob@[2001:db8::2]:5070',
  sentBy: '192.0.2.1:5060',
  branch: 'z9hG4bKone',
  from: '"Ann" <sip:ann@example.com>;tag=a1',
  to: '<sip:bob@example.org>',
  callId: 'call-1',
  sequence: 7,
  routes: ['<sip:p1.example.com;lr>', '<sip:p2.example.com;lr>'],
  headers: [['Content-Type', 'text/plain;charset=UTF-8']],
  body: Buffer.from('Grüße'),
};

describe('buildRequest', () => {
  it('writes all parts, and the length of the body in bytes', () => {
    const text = [
      'MESSAGE sip:bob@[2001:db8::2]:5070 SIP/2.0',
      'Via: SIP/2.0/UDP 192.0.2.1:5060;branch=z9hG4bKone',
      'Route: <sip:p1.example.com;lr>',
      'Route: <sip:p2.example.com;lr>',
      'Max-Forwards: 70',
      'From: "Ann" <sip:ann@example.com>;tag=a1',
      'To: <sip:bob@example.org>',
      'Call-ID: call-1',
      'CSeq: 7 MESSAGE',
      'Content-Type: text/plain;charset=UTF-8',
      'Content-Length: 7',
      '',
      'Grüße',
    ];
    assert.equal(buildRequest(parts).toString(), text.join('\r\n'));
  });

  it('passes on the hops that are left to a call on behalf of another', () => {
    const message = parsed(buildRequest({ ...parts, headers: [['max-forwards', '12']] }));
    assert.deepEqual(message.headers('Max-Forwards'), ['12']);
  });

  it('throws for a line break anywhere but in the body', () => {
    for (const lineBreak of ['\r\n', '\n', '\r']) {
      const bad = `x${lineBreak}Evil: yes`;
      const changes: Partial<RequestParts>[] = [
        { method: bad },
        { uri: bad },
        { sentBy: bad },
        { branch: bad },
        { from: bad },
        { to: bad },
        { callId: bad },
        { routes: [bad] },
        { headers: [[bad, 'x']] },
        { headers: [['X', bad]] },
      ];
      for (const change of changes) {
        const evil = { ...parts, ...change };
        assert.throws(() => buildRequest(evil), TypeError, JSON.stringify(change));
      }
      assert.equal(parsed(buildRequest({ ...parts, body: Buffer.from(bad) })).body.toString(), bad);
    }
  });
});
