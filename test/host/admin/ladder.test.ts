import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { Ladder } from '../../../src/host/admin/ladder.ts';
import type { Hop, TracedPeer } from '../../../src/observability/diagnostics/trace/index.ts';

const startMs = Date.UTC(2027, 0, 2, 9, 30, 15, 120);

function hop(more: Partial<Hop> = {}): Hop {
  return {
    id: `sip-1-${more.atMs ?? 0}`,
    atMs: startMs,
    kind: 'given',
    protocol: 'sip',
    method: 'INVITE',
    name: '1-4711@192.0.2.7',
    from: 'alice',
    to: '42',
    source: '192.0.2.7:5060',
    transport: 'UDP',
    taker: 'peer-3',
    reason: 'rule',
    keyDigest: 'c0dctApWjo2ooEXO0RATfg',
    instead: '',
    repeats: 0,
    ...more,
  };
}

function told(peer: string, ...hops: readonly Hop[]): TracedPeer {
  return { peer, hops, omitted: 0, callsSinceMs: startMs };
}

const web: Partial<Hop> = {
  ...{ protocol: 'http', method: 'GET', name: '/shop', from: '', to: '' },
  ...{ transport: 'HTTP', source: '192.0.2.7:41234' },
};

describe('Ladder', () => {
  it('shows what came to several peers in its order, with what led it there', () => {
    const lines = new Ladder().lines([
      told(
        'peer-1',
        hop({ ringing: { status: 180, afterMs: 6 }, answer: { status: 200, afterMs: 981 } }),
        hop({
          ...web,
          atMs: startMs + 5_000,
          taker: 'peer-1',
          reason: 'round-robin',
          keyDigest: '',
          failure: 'unreached',
        }),
        hop({
          ...web,
          atMs: startMs + 5_001,
          instead: 'peer-1',
          answer: { status: 200, afterMs: 4 },
        }),
      ),
      told(
        'peer-2',
        hop({ atMs: startMs + 1_000, method: 'ACK', reason: 'stamp', repeats: 1 }),
        hop({
          ...{ atMs: startMs + 9_000, name: 'x', kind: 'answered', taker: '' },
          answer: { status: 403, afterMs: 0 },
          instead: 'stamp',
        }),
      ),
    ]);
    assert.deepEqual(lines, [
      'Call-ID 1-4711@192.0.2.7, from alice to 42',
      '09:30:15.120Z  INVITE    192.0.2.7:5060  --> peer-1 --> peer-3  routing rule, key digest c0dctApWjo2ooEXO0RATfg',
      '09:30:15.126Z    180                     <-- peer-1             after 6 ms',
      '09:30:16.101Z    200                     <-- peer-1             after 981 ms',
      '09:30:16.120Z  ACK       192.0.2.7:5060  --> peer-2 --> peer-3  same instance as before (stamp in its Route or cookie), key digest c0dctApWjo2ooEXO0RATfg; received 2 times',
      '',
      'HTTP from 192.0.2.7',
      '09:30:20.120Z  GET       192.0.2.7:41234 --> peer-1 --> peer-1  /shop: round robin',
      '09:30:20.120Z    -                       <-- peer-1             unreachable',
      '09:30:20.121Z  GET       192.0.2.7:41234 --> peer-1 --> peer-3  /shop: routing rule, key digest c0dctApWjo2ooEXO0RATfg; failed over from peer-1',
      '09:30:20.125Z    200                     <-- peer-1             after 4 ms',
      '',
      'Call-ID x, from alice to 42',
      '09:30:24.120Z  INVITE    192.0.2.7:5060  --> peer-2             this peer responded 403: stamp',
    ]);
  });

  it('gives whoever follows only what is new', () => {
    const ladder = new Ladder();
    const first = hop();
    assert.equal(ladder.lines([told('peer-1', first)]).length, 2);
    assert.deepEqual(ladder.lines([told('peer-1', first)]), []);
    const later = ladder.lines([told('peer-1', { ...first, answer: { status: 486, afterMs: 9 } })]);
    assert.match(later.join(), /^09:30:15\.129Z {4}486 .* after 9 ms$/u);
  });

  it('says who told nothing or not all, once; and since when calls are kept, if there is none', () => {
    const ladder = new Ladder();
    const peers = [
      { ...told('peer-1'), omitted: 7 },
      { peer: 'peer-2', silent: 'it did not answer' },
    ];
    assert.deepEqual(ladder.lines(peers), [
      'peer-1 has 7 earlier requests that are not shown',
      'peer-2 returned no trace: it did not answer',
      'No matching requests. The trace covers all calls since 09:30:15.120Z.',
    ]);
    assert.deepEqual(ladder.lines(peers), []);
  });

  it('escapes what would move the cursor of a terminal, or turn the direction of writing', () => {
    const lines = new Ladder().lines([
      told('peer-1', hop({ name: 'a\u001b[2Jb', from: '\u202e' })),
    ]);
    assert.equal(lines[0], 'Call-ID a\\x1b[2Jb, from \\x202e to 42');
  });
});
