import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import { noDigest } from '../../../src/base/key-digest.ts';
import { recoveryLimits } from '../../../src/sessions/recovery/limits.ts';
import { withTag } from '../../../src/sessions/recovery/messages.ts';
import {
  mergeSaved,
  SavedCalls,
  type SavedCall,
} from '../../../src/sessions/recovery/saved-calls.ts';
import {
  afterOwnRequest,
  baseOf,
  originAfter,
  shifted,
  Translations,
  unshifted,
  withOrigin,
  type Numbering,
} from '../../../src/sessions/recovery/translations.ts';
import { loneTracker } from '../../support/lone-tracker.ts';

const ignore = () => undefined;

describe('The numbering of a repaired call', () => {
  const first = fc.integer({ min: 0, max: 2 ** 31 - 2 ** 22 }).map((it) => it - (it % 64));

  it("rises across the sender's and the peer's requests, and keeps the number of an open transaction", async () => {
    await fc.assert(
      fc.property(first, fc.array(fc.boolean(), { maxLength: 20 }), (start, senders) => {
        let numbering: Numbering | undefined;
        let [latest, received] = [-1, -1];
        for (const isPeer of senders) {
          const open = shifted(numbering, latest);
          if (isPeer) numbering = afterOwnRequest(numbering, latest);
          else latest = latest < 0 ? start : latest + 1;
          const next = isPeer ? numbering!.own : shifted(numbering, latest);
          assert.ok(next > received && next < 2 ** 31);
          if (isPeer && latest >= 0) assert.equal(shifted(numbering, latest), open);
          const withBase = numbering && { ...numbering, base: baseOf(latest) };
          if (!isPeer) assert.equal(unshifted(withBase, next), latest);
          received = next;
        }
      }),
    );
  });
});

describe('A saved call', () => {
  const fact = fc.tuple(fc.nat(2), fc.nat(2), fc.constantFrom('a', 'b'));
  const isOver = fc.constant([0, 0, true]);
  const saved = fc.record({ partySdp: fact, flow: fact, isOver }, { requiredKeys: [] });

  it('does not depend on the order or the repetition of its facts', async () => {
    await fc.assert(
      fc.property(fc.array(saved, { minLength: 1, maxLength: 5 }), (parts) => {
        const mergeAll = (all: unknown[]) => (all as SavedCall[]).reduce(mergeSaved);
        const [one, other] = [mergeAll(parts), mergeAll(parts.toReversed())];
        if (one.isOver === undefined) assert.deepEqual({ ...one }, { ...other });
        else assert.deepEqual(one.isOver, other.isOver);
        for (const part of parts) assert.equal(mergeSaved(one, part as SavedCall), one);
      }),
    );
  });

  it('keeps nothing of an INVITE that has rung and is then cancelled or rejected', () => {
    const invite = [1, 0, { digest: noDigest, routeCount: 1 }] as const;
    const rung: SavedCall = { invite, partyContact: [0, 0, 'a'], partySdp: [0, 0, 'b'] };
    const rejected: SavedCall = { isRejected: [1, 0, true] };
    assert.deepEqual(mergeSaved(rung, rejected), rejected);
    assert.equal(mergeSaved(rejected, rung), rejected);
  });

  it('is written with its facts in one order, on which its digest depends', () => {
    const { tables, counters } = loneTracker();
    const calls = new SavedCalls(tables, counters, () => 1, ignore);
    calls.update('a', 'key', { partySdp: '', invite: { digest: noDigest, routeCount: 1 } });
    const [written] = tables.snapshot().get('a')!.values();
    assert.match(JSON.stringify(written), /invite.*partySdp/u);
  });

  it('is evicted and counted at the limit, and so is a translation', () => {
    const { tables, counters } = loneTracker();
    const calls = new SavedCalls(tables, counters, () => 1, ignore);
    const translations = new Translations(tables, counters, ignore);
    const tags = { shownTag: 'a', serverTag: 'b', formerTags: [] };
    const translation = { generation: 1, stamp: { bekey: noDigest, beroute: 'a' }, ...tags };
    for (let at = 0; at <= recoveryLimits.callsMax; at++) {
      calls.merge('a', `${at}`, { invite: [1, 0, { digest: noDigest, routeCount: 1 }] });
      translations.set(`${at}`, translation);
    }
    for (const limit of ['calls-full', 'recovered-full'])
      assert.equal(counters.get('recovery_limits', limit), 1);
    assert.deepEqual([translations.get('0'), translations.get('1')], [undefined, translation]);
  });
});

it('an origin continues versions that exceed the range of a number', () => {
  const sdp = (origin: string) => `v=0\r\no=${origin}\r\ns=-\r\n`;
  const translation = originAfter(sdp('a 1 9007199254740993 IN IP4 x'), sdp('b 2 7 IN IP4 y'));
  assert.equal(
    withOrigin(sdp('b 2 8 IN IP4 y'), translation),
    sdp('a 1 9007199254740995 IN IP4 x'),
  );
});

it('a tag is replaced outside the display name and the URI', () => {
  const address = '"a;tag=1" <sip:b@c;tag=2> ; TAG = 3;x';
  assert.equal(withTag(address, '4'), '"a;tag=1" <sip:b@c;tag=2>;tag=4;x');
  assert.equal(withTag('sip:b@c;tag=3'), 'sip:b@c');
  assert.equal(withTag('<sip:b@c>;x=";tag=1";tag=2'), '<sip:b@c>;x=";tag=1"');
  assert.equal(withTag('<sip:b@c>;tag=2;x=">"'), '<sip:b@c>;x=">"');
});
