import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import { answerTo, offerAfter, readDescription } from '../../src/audio/call/sdp.ts';
import { audioLimits } from '../../src/audio/limits.ts';

const local = { address: '192.0.2.9', port: 22_000 };
const sdp = (...lines: string[]): string =>
  [
    'v=0',
    'o=- 1 1 IN IP4 198.51.100.1',
    's=-',
    'c=IN IP4 198.51.100.1',
    't=0 0',
    ...lines,
    '',
  ].join('\r\n');
const mediaLines = (text: string): string[] => text.trim().split('\r\n').slice(5);

function answer(offer: string, at = local): string[] | undefined {
  const description = readDescription(offer, at);
  return description.media && mediaLines(answerTo(description, description.media, at));
}

describe('The answer', () => {
  it("takes the offer's first G.711, and its number for keys at 8 kHz", () => {
    const offer = sdp(
      'm=audio 4000 RTP/AVP 111 8 0 110 96',
      'a=rtpmap:111 opus/48000/2',
      'a=rtpmap:110 telephone-event/48000',
      'a=rtpmap:96 Telephone-Event/8000',
    );
    assert.deepEqual(answer(offer), [
      'm=audio 22000 RTP/AVP 8 96',
      'a=rtpmap:8 PCMA/8000',
      'a=rtpmap:96 telephone-event/8000',
      'a=fmtp:96 0-15',
      'a=ptime:20',
      'a=sendrecv',
    ]);
  });

  it('rejects the other streams in their places', () => {
    const offer = sdp(
      'm=video 5000 RTP/AVP 97 98',
      'm=audio 4002 RTP/SAVP 0',
      'm=audio 4000 RTP/AVP 0',
    );
    const streams = ['m=video 0 RTP/AVP 97', 'm=audio 0 RTP/SAVP 0', 'm=audio 22000 RTP/AVP 0'];
    assert.deepEqual(answer(offer)!.slice(0, 3), streams);
    const later = mediaLines(offerAfter(readDescription(offer, local), local));
    assert.deepEqual(later.slice(0, 3), streams.with(2, 'm=audio 22000 RTP/AVP 0 8 101'));
  });

  it('mirrors a hold', () => {
    const stream = 'm=audio 4000 RTP/AVP 0';
    for (const [lines, direction] of [
      [[stream, 'a=sendonly'], 'a=recvonly'],
      [['a=sendonly', stream], 'a=recvonly'],
      [['a=inactive', stream, 'a=sendrecv'], 'a=sendrecv'],
      [[stream, 'a=recvonly'], 'a=sendonly'],
      [[stream, 'a=inactive'], 'a=inactive'],
      [[stream, 'c=IN IP4 0.0.0.0'], 'a=recvonly'],
    ] as const)
      assert.equal(answer(sdp(...lines))!.at(-1), direction);
  });

  it('finds the offer in a multipart body with bare line feeds', () => {
    const body = `--x\nContent-Type: application/sdp\n\n${sdp('m=audio 4000 RTP/AVP 8 ').replaceAll('\r', '')}--x--`;
    assert.equal(answer(body)![0], 'm=audio 22000 RTP/AVP 8');
  });

  it('has the address family of the host', () => {
    const offer = sdp('m=audio 4000 RTP/AVP 0', 'c=IN IP6 2001:DB8:0:0::1');
    assert.equal(answer(offer), undefined);
    assert.equal(readDescription(offer, { address: '::1' }).media?.address, '2001:db8::1');
  });

  it('does not exist for an offer that the library cannot use', () => {
    for (const lines of [
      ['m=audio 4000 RTP/SAVP 0'],
      ['m=audio 4000 RTP/AVP 9 18'],
      ['m=audio 4000 RTP/AVP 0', 'a=rtpmap:0 PCMU/16000'],
      ['m=audio 0 RTP/AVP 0'],
      ['m=audio 70000 RTP/AVP 0'],
      ['m=audio 4000 RTP/AVP 0', 'c=IN IP4 phone.example.com'],
      ['m=image 4000 udptl t38'],
      ['m=audio 4000 RTP/AVP 0', `a=x:${'x'.repeat(audioLimits.sdpBytesMax)}`],
    ])
      assert.equal(answer(sdp(...lines)), undefined, lines[0]);
  });

  it('is well-formed for any offer', async () => {
    const word = fc.constantFrom(
      '',
      '0',
      '8',
      '4000',
      'audio',
      'RTP/AVP',
      'IN',
      'IP4',
      'IP6',
      '1.2.3.4',
      '::1%x',
      'PCMU/8000',
      '7/8000',
      '\r',
      'é',
    );
    const line = fc
      .tuple(
        fc.constantFrom('m=', 'm=audio 4 RTP/AVP 0 ', 'c=', 'c=IN ', 'a=rtpmap:', 'a=mid:'),
        fc.array(word, { maxLength: 5 }),
      )
      .map(([start, words]) => start + words.join(' '));
    const property = fc.property(fc.array(line, { maxLength: 5 }), (lines) => {
      const offer = sdp(...lines);
      const later = mediaLines(offerAfter(readDescription(offer, local), local));
      for (const each of [...(answer(offer) ?? []), ...later]) assert.match(each, /^[am]=.*$/u);
      assert.equal(later.filter((it) => it.startsWith('m=audio 22000 ')).length, 1);
    });
    await fc.assert(property, { seed: 1, numRuns: 2_000 });
  });
});
