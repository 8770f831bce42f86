import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import { sdpOf, withSdp } from '../../../src/proxy/media/sdp-body.ts';
import { profileOf } from '../../../src/proxy/media/transport.ts';
import { messageOf, type SipMessage } from '../../../src/protocol/sip/index.ts';

const sdp = 'v=0\r\ns=caf\xe9\r\nm=audio 4000 RTP/AVP 0\r\n';
const other = 'v=0\r\ns=$1 $&\r\nm=audio 50000 RTP/AVP 0\r\na=sendrecv\r\n';
const part = (type: string, text: string): string =>
  `--b\r\nContent-Type: ${type}\r\n\r\n${text}\r\n`;
const multipart = 'multipart/mixed; boundary="b"';

function message(type: string, body: string): SipMessage {
  return messageOf(
    Buffer.from(
      `INVITE sip:a@b SIP/2.0\r\nc: ${type}\r\nl: ${body.length}\r\n\r\n${body}`,
      'latin1',
    ),
  );
}

describe('the SDP of a message', () => {
  const forms: Record<string, [type: string, body: (text: string) => string]> = {
    'the whole body': ['Application/SDP;charset=utf-8', (text) => text],
    'a part after binary ISUP': [
      multipart,
      (text) => `${part('application/isup', '\0\xff\r\nm=')}${part('application/sdp', text)}--b--`,
    ],
    'a part after an early session': [
      multipart,
      (text) =>
        `${part('application/sdp\r\nContent-Disposition: early-session', 'm=x')}${part('application/sdp', text)}--b--`,
    ],
    'a nested part': [
      'multipart/mixed;boundary=a',
      (text) =>
        `--a\r\nContent-Type: ${multipart}\r\n\r\n${part('application/sdp', text)}--b--\r\n--a--`,
    ],
    'a part with its own length': [
      multipart,
      (text) => `${part(`application/sdp\r\nContent-Length: ${text.length}`, text)}--b--`,
    ],
    'a part with bare line feeds': [
      multipart,
      (text) => `--b\ncontent-type:application/sdp\n\n${text}\n--b--`,
    ],
  };
  for (const [title, [type, body]] of Object.entries(forms))
    it(`is found and replaced as ${title}`, () => {
      for (const written of [sdp, sdp.trimEnd(), sdp.replaceAll('\r', ''), `\r\n${sdp}\r\n\0`]) {
        assert.equal(sdpOf(message(type, body(written))), sdp);
        assert.equal(
          withSdp(message(type, body(written)), other).toString('latin1'),
          message(type, body(other)).bytes.toString('latin1'),
        );
      }
    });

  it('is absent without a stream, and in a body of another type', () => {
    for (const [type, body] of [
      ['application/sdp', 'v=0\r\n'],
      ['text/plain', sdp],
      [multipart, part('text/plain', sdp)],
    ] as const)
      assert.equal(sdpOf(message(type, body)), undefined);
  });

  it('can be replaced in any multipart body', async () => {
    const piece = fc.oneof(
      fc.constantFrom(
        '\r\n',
        '\n',
        '--b',
        '--',
        'Content-Length:',
        sdp,
        part('application/sdp', sdp),
      ),
      fc.string(),
    );
    await fc.assert(
      fc.property(fc.array(piece), (pieces) => {
        const before = message(multipart, pieces.join(''));
        const after = messageOf(withSdp(before, other));
        assert.equal(Number(after.header('content-length')), after.body.length);
        if (sdpOf(before) !== undefined) assert.equal(sdpOf(after), other);
      }),
    );
  });

  it("shows its sender's profile", () => {
    const lines = [
      'm=audio 1 RTP/AVPF 0',
      'm=video 0 RTP/SAVP 9',
      'm=audio 1 RTP/SAVP 0',
      'm=audio 9 UDP/TLS/RTP/SAVPF 0\r\na=fingerprint:x',
    ];
    assert.deepEqual(lines.map(profileOf), ['rtp', 'rtp', 'srtp', 'webrtc']);
  });
});
