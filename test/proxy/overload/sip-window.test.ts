import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { admits } from '../../../src/cluster/gate.ts';
import { windowLimits } from '../../../src/proxy/overload/limits.ts';
import { Window } from '../../../src/proxy/overload/sip-window.ts';

interface Load {
  readonly perSecond: number;
  /** The time for which one request occupies the server's only worker. */
  readonly workMs?: number;
  /** The time between that work and the first response. */
  readonly ringMs?: (random: number) => number;
  /** The server rejects a request that has waited for longer, at a tenth of the work. */
  readonly rejectsAboveMs?: number;
}

/** Offers random arrivals for 90 s. `served` is per second of the last 60 s, and counts responses within 2 s. */
function offer({ perSecond, workMs = 0, ringMs, rejectsAboveMs = Infinity }: Load): {
  served: number;
  turnedAway: number;
} {
  let seed = 38;
  const random = (): number => (seed = (seed * 48_271) % 2_147_483_647) / 2_147_483_647;
  const window = new Window();
  const due: { atMs: number; run: () => void }[] = [];
  let [freeAtMs, served, turnedAway] = [0, 0, 0];
  for (let nowMs = 0; nowMs < 90_000; nowMs -= (1_000 * Math.log(random())) / perSecond) {
    due.sort((one, other) => other.atMs - one.atMs);
    while ((due.at(-1)?.atMs ?? Infinity) <= nowMs) due.pop()!.run();
    if (!admits(window.gate(nowMs), 'normal')) {
      window.turnedAway(1, nowMs);
      turnedAway++;
      continue;
    }
    window.admitted('', nowMs);
    const [sentAtMs, ticket] = [nowMs, window.sent(nowMs)];
    const isRejected = freeAtMs - nowMs > rejectsAboveMs;
    freeAtMs = Math.max(freeAtMs, nowMs) + (isRejected ? workMs / 10 : workMs);
    const atMs = freeAtMs + (ringMs?.(random()) ?? 0);
    if (!isRejected && nowMs > 30_000 && atMs - nowMs < 2_000) served++;
    const run = (): void => {
      window.responded(ticket, sentAtMs, atMs, { isInitial: true, isPrompt: !ringMs });
      if (isRejected) window.rejected(atMs - sentAtMs, atMs);
      else window.accepted(atMs);
    };
    due.push({ atMs, run });
  }
  return { served: served / 60, turnedAway };
}

/** Returns a window whose instance responded once and has left several requests unanswered at 1,000 ms. */
function stalled(ownLagMs = 0): Window {
  const window = new Window(() => ownLagMs);
  window.responded(window.sent(0), 0, 100, { isInitial: true, isPrompt: true });
  for (let count = 0; count < windowLimits.evidenceMin; count++) window.sent(100);
  return window;
}

describe('Window', () => {
  for (const load of [
    { perSecond: 60 },
    { perSecond: 200 },
    { perSecond: 30 },
    { perSecond: 200, rejectsAboveMs: 150 },
  ]) {
    it(`keeps a server for 20 requests a second busy and timely at ${JSON.stringify(load)}`, () => {
      const { served, turnedAway } = offer({ ...load, workMs: 50 });
      assert.ok(served >= 16 && turnedAway > 0, `served ${served} a second`);
    });
  }

  it('admits everything at 80 % load', () => {
    assert.equal(offer({ perSecond: 16, workMs: 50 }).turnedAway, 0);
  });

  for (const perSecond of [1, 10, 50]) {
    it(`admits ${perSecond} calls a second to a server that is silent until the callee rings`, () => {
      for (const ringMs of [() => 2_000, (random: number) => 300 + 5_000 * random]) {
        assert.equal(offer({ perSecond, ringMs }).turnedAway, 0);
      }
    });
  }

  it('does not blame the instance for responses that its own peer has not read yet', () => {
    assert.deepEqual(
      [0, 800].map((ownLagMs) => stalled(ownLagMs).isLate(1_000)),
      [true, false],
    );
  });

  it('keeps the usual delay that another peer has reported, although it sees only late responses', () => {
    const window = new Window();
    window.usual.reported(30);
    const tickets = Array.from({ length: 2 * windowLimits.periodSamples }, () => window.sent(0));
    assert.ok(window.gate(800).size < Infinity);
    for (const ticket of tickets.slice(0, windowLimits.periodSamples))
      window.responded(ticket, 0, 800, { isInitial: true, isPrompt: false });
    assert.equal(window.usual.leastMs, 30);
  });

  for (const [gapMs, isWork] of [
    [1, false],
    [60, false],
    [200, false],
    [400, true],
  ] as const) {
    it(`takes a response that is overtaken by ${gapMs} ms for ${isWork ? 'work' : 'queueing'}`, () => {
      const window = new Window();
      for (const atMs of [0, 100, 200])
        window.responded(window.sent(atMs), atMs, atMs + 50, { isInitial: true, isPrompt: false });
      const { targetMs } = window.usual;
      const invites = [1_000, 1_010, 1_020].map((atMs) => [window.sent(atMs), atMs] as const);
      window.responded(window.sent(1_700), 1_700, 1_750, { isInitial: false, isPrompt: true });
      for (const [ticket, atMs] of invites)
        window.responded(ticket, atMs, 1_750 + gapMs, { isInitial: true, isPrompt: false });
      assert.equal(window.usual.targetMs > targetMs, isWork);
    });
  }

  for (const [isOvertaken, title] of [
    [true, 'stays tight if the request that tests the limit is overtaken and gets a late 503'],
    [false, "opens if a carrier's 503 is late although no request was ahead"],
  ] as const) {
    it(title, () => {
      const window = stalled();
      assert.ok(window.gate(1_000).size < Infinity);
      const kind = { isInitial: true, isPrompt: false };
      window.sent(1_000);
      for (let ticket = 1; ticket <= windowLimits.evidenceMin + 1; ticket++)
        window.responded(ticket, 1_000, 1_900, kind);
      const ticket = window.sent(2_000);
      if (isOvertaken) window.responded(window.sent(2_001), 2_001, 2_800, kind);
      window.responded(ticket, 2_000, 2_900, { ...kind, isRejection: true });
      assert.equal(window.gate(2_900).size < Infinity, isOvertaken);
    });
  }

  it('stays open for a proxy that relays a 503 and two slow responses to BYE', () => {
    const window = new Window();
    window.usual.reported(200);
    window.rejected(0, 0);
    for (const ticket of [window.sent(0), window.sent(0)])
      window.responded(ticket, 0, 700, { isInitial: false, isPrompt: true });
    assert.equal(window.gate(700).size, Infinity);
  });

  it('takes an instance that rejects every session for overloaded once it proves to have a queue', () => {
    const window = new Window();
    const isRejectingAllAfter = (queuedMs: number): boolean => {
      window.rejected(queuedMs, 1_000);
      return window.gate(1_000).isRejectingAll;
    };
    for (let count = 1; count < windowLimits.rejectionsInRowMin; count++) window.rejected(0, 1_000);
    // A rejection that another response has overtaken shows no queueing, so some of these occur in any overload.
    assert.deepEqual([0, 400, 0].map(isRejectingAllAfter), [true, false, false]);
  });

  it('admits a bounded number of urgent requests to a full window', () => {
    const window = stalled();
    const gate = window.gate(1_000);
    assert.equal(admits(gate, 'normal'), false);
    while (admits(window.gate(1_000), 'urgent')) window.sent(1_000);
    assert.equal(window.waiting(1_000), 2 * gate.size + windowLimits.urgentPlaces);
  });

  it('keeps places for the other routing keys when some are hot', () => {
    const window = stalled();
    const admitted = (): string[] =>
      ['hot', 'warm', 'other'].filter((key) => admits(window.gate(1_000), 'normal', key));
    assert.deepEqual(admitted(), []);
    for (let count = 0; count < windowLimits.hotKeyRepeats; count++) {
      for (const key of ['hot', 'warm', `user-${count}`]) window.admitted(key, 1_000);
    }
    assert.deepEqual(admitted(), ['other']);
  });

  it('forgets lost requests, and the oldest ones beyond its limit', () => {
    const window = stalled();
    for (let count = 0; count < windowLimits.requestsMax; count++) window.sent(100);
    assert.equal(window.waiting(100), windowLimits.requestsMax);
    assert.equal(window.gate(10_000).size, Infinity);
    assert.equal(window.waiting(10_000), 0);
  });
});
