import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import {
  rejectingAnswer,
  silentAnswer,
} from '../../../src/sessions/module/supervision/silent-media.ts';
import type { SipMessage } from '../../../src/protocol/sip/index.ts';
import { FarEnd } from './far-end.ts';

const origin = { id: 7, version: 8 };
const key = 'inline:WVNfX19zZW1jdGwgKCkgewkyMjA7fQp9CnVubGVz';
const fingerprint = `a=fingerprint:sha-256 ${Array(32).fill('AB').join(':')}`;
const opus = ['a=rtpmap:96 opus/48000/2', 'a=fmtp:96 useinbandfec=1'];

function sdp(...lines: readonly string[]): string {
  const session = ['v=0', 'o=a 1 1 IN IP4 192.0.2.7', 's=-', 'c=IN IP4 192.0.2.7', 't=0 0'];
  return [...session, ...lines, ''].join('\r\n');
}

/** Returns the lines after `t=`. */
function mediaOf(description: string): string[] {
  return description.trimEnd().split('\r\n').slice(5);
}

function answerTo(...lines: readonly string[]): string[] {
  return mediaOf(silentAnswer(sdp(...lines), origin));
}

describe('the SDP answer of a call without media', () => {
  const cases: Record<string, readonly [offer: string[], answer: string[]]> = {
    'repeats rtpmap and fmtp of the chosen payload type only': [
      ['m=audio 4000 RTP/AVP 96 9 0', 'a=rtpmap:9 G722/8000', ...opus, 'a=fmtp:9 x=1'],
      ['m=audio 9 RTP/AVP 96', ...opus, 'a=inactive'],
    ],
    'does not confuse payload type 9 with 96': [
      ['m=audio 4000 RTP/AVP 9 96', ...opus],
      ['m=audio 9 RTP/AVP 9', 'a=inactive'],
    ],
    'skips DTMF, comfort noise, redundancy and dynamic types without rtpmap': [
      [
        'm=audio 4000 RTP/AVP 101 13 63 97 8',
        'a=rtpmap:101 telephone-event/8000',
        'a=rtpmap:63 RED/48000/2',
      ],
      ['m=audio 9 RTP/AVP 8', 'a=inactive'],
    ],
    'has one media line for each offered line, in the same order': [
      [
        ...['m=video 4002 RTP/AVP 96 97', 'a=rtpmap:96 VP8/90000', 'm=audio 0 RTP/AVP 0'],
        ...['m=audio 4000/2 RTP/AVPF 96', ...opus, 'm=audio 4004 RTP/AVP 8'],
        'm=image 4006 udptl t38',
      ],
      [
        ...['m=video 0 RTP/AVP 96', 'a=rtpmap:96 VP8/90000', 'm=audio 0 RTP/AVP 0'],
        ...['m=audio 9 RTP/AVPF 96', ...opus, 'a=inactive', 'm=audio 0 RTP/AVP 8'],
        'm=image 0 udptl t38',
      ],
    ],
    'rejects SRTP without usable keying and accepts the plain alternative': [
      [
        ...['m=audio 4000 RTP/SAVP 0', 'm=audio 4000 RTP/SAVP 0', `a=crypto:1 UNKNOWN ${key}`],
        ...['m=audio 4000 UDP/TLS/RTP/SAVP 0', 'm=audio 4000 RTP/AVP 0'],
      ],
      [
        ...['m=audio 0 RTP/SAVP 0', 'm=audio 0 RTP/SAVP 0', 'm=audio 0 UDP/TLS/RTP/SAVP 0'],
        ...['m=audio 9 RTP/AVP 0', 'a=inactive'],
      ],
    ],
    'declines optional SRTP by leaving out the crypto line': [
      ['m=audio 4000 RTP/AVP 0', `a=crypto:1 AES_CM_128_HMAC_SHA1_80 ${key}`],
      ['m=audio 9 RTP/AVP 0', 'a=inactive'],
    ],
  };
  for (const [name, [offer, answer]] of Object.entries(cases)) {
    it(name, () => assert.deepEqual(answerTo(...offer), answer));
  }

  it('is inactive whatever direction was offered', () => {
    for (const direction of ['a=sendrecv', 'a=sendonly', 'a=recvonly', 'a=inactive']) {
      const expected = ['m=audio 9 RTP/AVP 0', 'a=inactive'];
      assert.deepEqual(answerTo('m=audio 4000 RTP/AVP 0', direction), expected);
      assert.deepEqual(answerTo(direction, 'm=audio 4000 RTP/AVP 0'), expected);
    }
  });

  it('uses the time and the address family of the offer, also with bare line feeds', () => {
    const offer = 'v=0\no=a 1 1 IN IP6 ::2\ns=-\nt=5 6\nm=audio 4 RTP/AVP 0\nc=IN IP6 ::2\n';
    assert.match(silentAnswer(offer, origin), /\r\nc=IN IP6 ::1\r\nt=5 6\r\nm=audio 9 /);
  });

  for (const [suite, keyBytes] of [
    ['AES_CM_128_HMAC_SHA1_32', 30],
    ['AES_256_CM_HMAC_SHA1_80', 46],
    ['AEAD_AES_128_GCM', 28],
    ['AEAD_AES_256_GCM', 44],
  ] as const) {
    it(`answers ${suite} with the same tag and a key of its own`, () => {
      const [media, crypto = ''] = answerTo(
        'm=audio 4000 RTP/SAVP 0',
        `a=crypto:1 UNKNOWN ${key}`,
        `a=crypto:2 ${suite} ${key}|2^20|1:4 WSH=64 UNENCRYPTED_SRTCP`,
      );
      assert.equal(media, 'm=audio 9 RTP/SAVP 0');
      const pattern = new RegExp(`^a=crypto:2 ${suite} inline:([\\w+/=]+) UNENCRYPTED_SRTCP$`);
      assert.equal(Buffer.from(pattern.exec(crypto)?.[1] ?? '', 'base64').length, keyBytes);
      assert.ok(!crypto.includes(key));
    });
  }

  it('answers a WebRTC offer with the attributes that browsers require', () => {
    const answer = answerTo(
      ...['a=group:BUNDLE 0 1', fingerprint, 'm=audio 9 UDP/TLS/RTP/SAVPF 96', ...opus],
      ...['a=mid:0', 'a=setup:actpass', 'a=rtcp-mux', 'a=ice-ufrag:abcd', 'a=ice-pwd:secret'],
      ...['m=application 9 UDP/DTLS/SCTP webrtc-datachannel', 'a=mid:1'],
    ).join('\n');
    for (const line of [
      /^a=group:BUNDLE 0\nm=audio 9 UDP\/TLS\/RTP\/SAVPF 96\na=mid:0$/m,
      /^a=fingerprint:sha-256 (?!AB:AB)[0-9A-F]{2}(:[0-9A-F]{2}){31}$/m,
      /^a=setup:active$/m,
      /^a=rtcp-mux$/m,
      /^a=ice-ufrag:[\w+/]{4,}\na=ice-pwd:[\w+/]{22,}$/m,
      /^m=application 0 UDP\/DTLS\/SCTP webrtc-datachannel\na=mid:1$/m,
    ]) {
      assert.match(answer, line);
    }
  });

  it('is passive when the offerer opens the DTLS connection', () => {
    const answer = answerTo('m=audio 4000 UDP/TLS/RTP/SAVP 0', fingerprint, 'a=setup:active');
    assert.ok(answer.includes('a=setup:passive'));
  });

  it('rejects every stream of an offer that cannot be used', () => {
    const offer = sdp('m=audio 4000 RTP/AVP 96 0', ...opus, 'm=video 4002 RTP/AVP 31');
    assert.deepEqual(mediaOf(rejectingAnswer(offer, origin)), [
      ...['m=audio 0 RTP/AVP 96', 'a=rtpmap:96 opus/48000/2', 'm=video 0 RTP/AVP 31'],
    ]);
  });
});

describe('a call that a module accepts without a body', () => {
  const mediaIn = (response: SipMessage | undefined): string[] =>
    mediaOf(response?.body.toString() ?? '');

  it('gets an offer when the INVITE has no SDP', async () => {
    for (const body of ['', 'not a session description']) {
      const end = await FarEnd.with({ sip: (request) => void request.accept() });
      const [response] = await end.send('INVITE', { body });
      assert.equal(mediaIn(response)[0], 'm=audio 9 RTP/AVP 0 8');
    }
  });

  it('offers the negotiated streams again when a re-INVITE has no offer', async () => {
    const end = await FarEnd.with({ sip: (request) => void request.accept() });
    const body = sdp(
      ...['m=video 4002 RTP/AVP 31', 'm=audio 4000 UDP/TLS/RTP/SAVP 96', ...opus],
      ...[fingerprint, 'a=setup:actpass'],
    );
    const [first] = await end.send('INVITE', { body });
    const toTag = first?.toTag;
    await end.send('ACK', { toTag });
    const [second] = await end.send('INVITE', { toTag, cseq: 2 });
    assert.ok(mediaIn(first).includes('a=setup:active'));
    assert.deepEqual(
      mediaIn(second),
      mediaIn(first).map((line) => line.replace('setup:active', 'setup:actpass')),
    );
  });

  it('gets an answer to a re-INVITE, too', async () => {
    const body = sdp('m=audio 4000 RTP/AVP 96', ...opus);
    const end = await FarEnd.with({
      sip: (request) => void request.accept(request.dialog ? {} : { body }),
    });
    const [first] = await end.send('INVITE', { body });
    await end.send('ACK', { toTag: first?.toTag });
    const [second] = await end.send('INVITE', { toTag: first?.toTag, cseq: 2, body });
    assert.deepEqual(mediaIn(second), ['m=audio 9 RTP/AVP 96', ...opus, 'a=inactive']);
  });
});
