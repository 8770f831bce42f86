import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { Backlog } from '../../../src/proxy/overload/backlog.ts';
import { ownLoadLimits } from '../../../src/proxy/overload/limits.ts';
import { pauseLimits } from '../../../src/base/limits.ts';

/** An event loop on virtual time. */
class Loop {
  nowMs = 0;
  idleMs = 0;
  wasOverloaded = false;
  readonly backlog: Backlog;

  constructor(delayMsMax = 500) {
    this.backlog = new Backlog(delayMsMax, () => this.nowMs);
    this.turns(1, 1);
  }

  turns(count: number, eachMs: number, hasUnread = false): void {
    for (let turn = 0; turn < count; turn++) {
      const beganMs = this.nowMs;
      this.nowMs += eachMs;
      this.wasOverloaded ||= this.backlog.isOverloaded;
      this.backlog.turnEnded(beganMs, hasUnread, this.idleMs);
    }
  }
}

describe('the backlog of a process', () => {
  it('is no overload while a busy loop empties its queues', () => {
    const loop = new Loop();
    loop.turns(1_000, 100);
    assert.equal(loop.wasOverloaded, false);
  });

  it('is no overload after one or two pauses of any length, however often that happens', () => {
    for (const pauseMs of [350, 900, 2_000, 60_000]) {
      const loop = new Loop();
      for (let round = 0; round < 10; round++) {
        loop.turns(1 + (round % 2), pauseMs);
        loop.turns(20, 50);
      }
      assert.equal(loop.wasOverloaded, false, `pauses of ${pauseMs} ms`);
    }
  });

  it('is no overload if a process catches up on a flood of requests after each of two pauses', () => {
    const loop = new Loop();
    for (const requests of [240, 240, 0, 0]) {
      const beganMs = loop.nowMs;
      loop.nowMs += requests > 0 ? 800 : 1;
      for (let read = 0; read < requests; read++, loop.nowMs += 0.3)
        loop.backlog.isStale('datagrams');
      loop.backlog.turnEnded(beganMs, false, 0);
    }
    assert.equal(loop.backlog.isCongested, false);
  });

  it('is no overload if a busy host keeps pausing an idle process, which then catches up', () => {
    const loop = new Loop();
    for (let round = 0; round < 100; round++) {
      loop.nowMs += 600;
      loop.idleMs += 600;
      assert.equal(loop.backlog.isStale('datagrams'), false);
      loop.turns(1, 2, true);
      loop.turns(1, 1);
    }
    assert.deepEqual([loop.wasOverloaded, loop.backlog.isCongested], [false, false]);
  });

  it('is overload when datagrams stay unread, until the loop has caught up', () => {
    const loop = new Loop();
    loop.turns(ownLoadLimits.onsetMs / 10, 10, true);
    assert.equal(loop.wasOverloaded, false);
    loop.turns(40, 10, true);
    assert.equal(loop.backlog.isOverloaded, true);
    assert.deepEqual(
      [loop.backlog.isStale('datagrams'), loop.backlog.isStale('streams')],
      [true, false],
    );
    loop.turns(1, 10);
    assert.deepEqual([loop.backlog.isOverloaded, loop.backlog.isCongested], [false, true]);
    loop.turns(31, 10, true);
    assert.equal(loop.backlog.isOverloaded, true, 'a congested process reacts at once');
    loop.turns(ownLoadLimits.congestedMs / 10 + 1, 10);
    assert.equal(loop.backlog.isCongested, false);
  });

  it('is overload when every turn is long, as under a CPU quota', () => {
    const loop = new Loop();
    loop.turns(9, 400);
    assert.equal(loop.wasOverloaded, true);
  });

  it('is overload when a late turn is followed by one that reads requests without end, and sooner in a flood', () => {
    for (const [gapMs, onsetMs] of [
      [100, ownLoadLimits.onsetMs],
      [2, ownLoadLimits.floodOnsetMs],
    ] as const) {
      const loop = new Loop();
      loop.turns(1, 600);
      const startMs = loop.nowMs;
      while (!loop.backlog.isOverloaded && loop.nowMs < 10_000) {
        loop.nowMs += gapMs;
        assert.equal(loop.backlog.isStale('streams'), true);
      }
      assert.equal(Math.floor((loop.nowMs - startMs) / 100) * 100, onsetMs);
    }
  });

  it('is overload when only dropping stale requests empties the queue', () => {
    const loop = new Loop();
    for (let round = 0; round < 6; round++) {
      loop.turns(5, 100, true);
      loop.turns(1, 50);
    }
    assert.equal(loop.wasOverloaded, true);
  });

  it('shows only stalls with the limit 0', () => {
    const loop = new Loop(0);
    loop.turns(100, 100, true);
    assert.deepEqual([loop.wasOverloaded, loop.backlog.isStale('datagrams')], [false, false]);
    assert.equal(loop.backlog.isResuming(), false);
    loop.nowMs += pauseLimits.stallMs;
    assert.equal(loop.backlog.isResuming(), true);
  });

  it('tells a long stall from a short one', () => {
    const loop = new Loop(0);
    loop.turns(1, 1, false);
    loop.nowMs += 10_000;
    assert.deepEqual(
      [loop.backlog.isResuming(9_000), loop.backlog.isResuming(11_000)],
      [true, false],
    );
  });

  it('reports a stall until the sockets are empty, but for a limited time', () => {
    for (const [count, hasUnread] of [
      [1, false],
      [pauseLimits.resumingMsMax / 10, true],
    ] as const) {
      const loop = new Loop();
      loop.turns(1, pauseLimits.stallMs);
      loop.turns(3, 10, true);
      assert.equal(loop.backlog.isResuming(), true);
      loop.turns(count, 10, hasUnread);
      assert.equal(loop.backlog.isResuming(), false);
    }
  });

  it('shows nothing after the measurement has stopped', () => {
    const loop = new Loop();
    loop.backlog.stop();
    loop.nowMs += 60_000;
    assert.deepEqual([loop.backlog.isResuming(), loop.backlog.isStale('streams')], [false, false]);
  });
});
