import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { describe, it } from 'node:test';
import { Counters } from '../../../../src/base/counters.ts';
import { decodeDatagram } from '../../../../src/proxy/media/ng-codec.ts';
import { countSilence, qualityOf } from '../../../../src/proxy/media/quality.ts';
import { sessionsIn, type SessionState } from '../../../../src/proxy/media/session.ts';

function replyIn(name: string): SessionState {
  const reply = decodeDatagram(readFileSync(`${import.meta.dirname}/engine-replies/${name}.ng`));
  return sessionsIn(reply!)[0]!;
}

/*
 * The files are replies of rtpengine after calls of 7 seconds with multiplexed RTCP. The caller reported 10 % loss and
 * 30 ms jitter. In `silent` and `hold` it sent only RTCP, and in `hold` the answer had `a=sendonly`.
 */

for (const [version, mos] of [
  ['10.5', 3.4],
  ['26', 2.6],
] as const) {
  const read = (name: string): SessionState => replyIn(`${version}-${name}`);
  const silent = read('silent');
  const start = Number(silent.reply['last signal']);
  const silentIn = (changes: Partial<SessionState>, seconds = 7): unknown =>
    qualityOf({ ...silent, ...changes }, (start + seconds) * 1_000).silent;

  describe(`the audio quality that rtpengine ${version} reports`, () => {
    it('has the figures of the worse direction', () => {
      assert.deepEqual(qualityOf(read('both'), 0), {
        packetLossPercent: 10,
        jitterMs: 30,
        mos,
        silent: undefined,
      });
    });

    it("names the silent party, whatever the peer's clock shows", () => {
      assert.equal(silentIn({}, -100), 'caller');
      assert.equal(silentIn({ session: { ...silent.session, callerSide: 'inside' } }), 'callee');
      const counters = new Counters();
      for (const state of [silent, read('both')]) countSilence(state, 0, counters);
      assert.equal(counters.get('media_silent', 'outside'), 1);
    });

    it('tells dropped packets from those of an unlisted payload type', () => {
      const { inside } = silent.medias;
      const [stream] = inside[0]!['streams'] as object[];
      const silentWith = (packets: number, errors: number, flags: Buffer[] = []): unknown => {
        const streams = [{ ...stream, stats: { packets, errors }, flags }];
        return silentIn({ medias: { inside, outside: [{ ...inside[0], streams }] } });
      };
      assert.equal(silentWith(1_000, 900), undefined);
      assert.equal(silentWith(100, 900), 'caller');
      assert.equal(silentWith(1_000, 300, [Buffer.from('strict source address')]), 'caller');
    });

    it('marks a call without any audio, unless it is short', () => {
      const medias = { ...silent.medias, inside: silent.medias.outside };
      assert.deepEqual([silentIn({ medias }), silentIn({ medias }, 4)], ['both', undefined]);
    });

    it('does not mark a call that is on hold, unanswered or just answered, or that has changed its codec', () => {
      assert.equal(silentIn(read('hold')), undefined);
      assert.equal(
        silentIn({ labels: { ...silent.labels, inside: silent.labels.outside } }),
        undefined,
      );
      assert.equal(silentIn({ reply: { ...silent.reply, 'last signal': start + 4 } }), undefined);
      const { inside } = silent.medias;
      assert.equal(
        silentIn({ medias: { inside, outside: [{ ...inside[0], codec: undefined }] } }),
        undefined,
      );
    });
  });
}

/* In these calls of 12 seconds, RTCP had its own ports. In `dropped`, the flag strict-source met a caller's new port. */
describe('the audio quality that rtpengine 12.5 reports', () => {
  it('has the figures, although a stream lists its sources', () => {
    assert.deepEqual(qualityOf(replyIn('12.5-both'), 0), {
      packetLossPercent: 10,
      jitterMs: 5,
      mos: 3.4,
      silent: undefined,
    });
  });

  it('names the party whose packets the engine has dropped', () => {
    assert.equal(qualityOf(replyIn('12.5-dropped'), 0).silent, 'caller');
  });
});
