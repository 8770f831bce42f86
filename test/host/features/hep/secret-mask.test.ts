import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import { SecretMask } from '../../../../src/host/features/hep/secret-mask.ts';

function headers(set: Record<string, string>) {
  const entries = Object.entries(set).map(([name, value]) => [name, Buffer.from(value)] as const);
  return { set: Object.fromEntries(entries), remove: [] };
}

const mask = new SecretMask();
mask.addTrunks([
  {
    incomingHeaders: headers({ 'X-Pin': '1234', 'User-Agent': 'agent 7' }),
    outgoingHeaders: headers({ 'Api.Key': 'old', 'P-Asserted-Identity': '<sip:77@a.b>' }),
  },
]);
mask.addTrunks([{ incomingHeaders: headers({}), outgoingHeaders: headers({ X_Token: 'new' }) }]);

function masked(text: string): string {
  const copy = Buffer.from(text, 'latin1');
  mask.apply(copy);
  return copy.toString('latin1');
}

describe('The mask of HEP copies', () => {
  // Each `#` stands for an overwritten character.
  for (const [line, pattern = line] of [
    [
      'a=crypto:1 AES_CM_128_HMAC_SHA1_80 inline:a+/b==|2^20|1:4;INLINE:cd|2:4 FEC_KEY=inline:ef KDR=1',
      'a=crypto:1 AES_CM_128_HMAC_SHA1_80 inline:####==|2^20|1:4;INLINE:##|2:4 FEC_KEY=inline:## KDR=1',
    ],
    ['a=acap:1 crypto:1 F8 inline:abc', 'a=acap:1 crypto:1 F8 inline:###'],
    ['k=base64:abc=', 'k=base64:###='],
    ['k=clear:a b;c', 'k=clear:# ###'],
    ['a=key-mgmt:mikey AQAF', 'a=key-mgmt:mikey ####'],
    ['a=ice-pwd:abcd', 'a=ice-pwd:####'],
    ['x-pin : 99\r\n\t99', 'x-pin : ##\r\n\tXX'],
    ['X-Token: new', 'X-Token: ###'],
    ['Api.Key: old', 'Api.Key: ###'],
    ['User-Agent: agent 7', 'User-Agent: ##### #'],
    ['P-Asserted-Identity: <sip:77@a.b>', 'P-Asserted-Identity: <sip:##@###>'],
    ['Proxy-Keep: room=NDI, gone=, since=MT', 'Proxy-Keep: room=###, gone=, since=##'],
    [
      'Proxy-Authorization: Digest username="ann", nonce="n",\r\n Response = "6f2a", nc=01',
      'Proxy-Authorization: Digest username="ann", nonce="n",\r\n Response = "0000", nc=01',
    ],
    ['Authorization: Bearer a.b', 'Authorization: Bearer ###'],
    ['Authorization: a b', 'Authorization: # #'],
    ['Authentication-Info: qop=auth, rspauth="ab"', 'Authentication-Info: qop=auth, rspauth="00"'],
    ['WWW-Authenticate: Digest ck="ab", ik=cd', 'WWW-Authenticate: Digest ck="00", ik=00'],
    ['Contact: <sip:ann:pass@a.b:5060>', 'Contact: <sip:ann:####@a.b:5060>'],
    ['Route: <sip:a.b:5060;x=c@d>, <sip:ann@[::1]:5060>'],
    ['User-Agent: phone'],
    ['P-Asserted-Identity: <sip:78@a.b>'],
    ['X-Token-Type: 1234'],
    ['Api-Key: 1'],
    ['Subject: inline:text \xe4'],
    ['k=prompt'],
    ['a=fingerprint:sha-256 AB:CD'],
  ] as [string, string?][]) {
    const expected = pattern.replaceAll('#', 'X');
    it(`${line === expected ? 'keeps' : 'overwrites'} ${JSON.stringify(line)}`, () => {
      for (const after of ['\r\nTo: b\r\n', '\n--boundary--', ''])
        assert.equal(masked(`From: a\r\n${line}${after}`), `From: a\r\n${expected}${after}`);
    });
  }

  it('overwrites a compressed SDP, and no other body', () => {
    const bodyOf = (encoding: string, type: string): string =>
      masked(`SIP/2.0 200 OK\r\ne: ${encoding}\r\nContent-Type: ${type}\r\n\r\nabc`).slice(-5);
    assert.equal(bodyOf('gzip', 'application/sdp'), `\r\n${'X'.repeat(3)}`);
    assert.equal(bodyOf('identity', 'application/sdp'), '\r\nabc');
    assert.equal(bodyOf('gzip', 'application/pidf+xml'), '\r\nabc');
  });

  it('changes nothing but secrets into filler, in any text', async () => {
    const parts = ['\r\n', ' ', ':', '=', '"', '@', '\xa0', '\xff', 'a', 'sip:', 'k=', 'X-Pin'];
    const words = ['a=crypto', 'inline:', 'Authorization:', 'Digest ', 'response', 'Proxy-Keep:'];
    await fc.assert(
      fc.property(fc.array(fc.constantFrom(...parts, ...words), { size: 'medium' }), (pieces) => {
        const text = pieces.join('');
        const result = masked(text);
        for (let at = 0; at < text.length; at++)
          assert.ok(
            result[at] === text[at] || (/[X0]/.test(result[at]!) && !/[\r\n]/.test(text[at]!)),
          );
      }),
    );
  });
});
