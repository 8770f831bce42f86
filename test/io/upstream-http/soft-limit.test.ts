import assert from 'node:assert/strict';
import { describe, it, type TestContext } from 'node:test';
import { softLimits } from '../../../src/io/upstream-http/limits.ts';
import { SoftLimit, type TestedConnection } from '../../../src/io/upstream-http/soft-limit.ts';

const { initial, patienceMs, waitingMax, stepMin, stepMax, headroom, testMs, pauseMs } = softLimits;

/** A pool without sockets, on virtual time. All of its initial connections are busy. */
class Pool {
  readonly limit: SoftLimit<TestedConnection>;
  readonly tested = new Set<TestedConnection>();
  busy: number = initial;
  waiting = 0;
  hardLimit = Infinity;
  sharers = 0;
  #nowMs = 0;
  readonly #t: TestContext;

  constructor(t: TestContext) {
    this.#t = t;
    t.mock.timers.enable({ apis: ['setTimeout'] });
    this.limit = new SoftLimit(softLimits, {
      nowMs: () => this.#nowMs,
      waiting: () => this.waiting,
      size: () => this.busy + this.tested.size,
      sharers: () => this.sharers,
      connect: () => (this.busy + this.tested.size < this.hardLimit ? this.#connect() : undefined),
      passed: (connections) => {
        for (const connection of connections) this.tested.delete(connection);
        this.busy += connections.length;
        this.waiting = Math.max(0, this.waiting - connections.length);
      },
      failed: () => undefined,
    });
  }

  #connect(): TestedConnection {
    const connection: TestedConnection = {
      isUnderTest: false,
      close: () => Promise.resolve().then(() => void this.tested.delete(connection)),
    };
    this.tested.add(connection);
    return connection;
  }

  queue(requests: number): void {
    for (let at = 0; at < requests; at++) {
      this.waiting++;
      this.limit.queued();
    }
  }

  async pass(ms: number): Promise<void> {
    this.#nowMs += ms;
    this.#t.mock.timers.tick(ms);
    await new Promise(setImmediate);
    this.limit.sweep();
  }

  connectAll(): void {
    for (const connection of this.tested) this.limit.connected(connection);
  }

  async acceptAll(): Promise<void> {
    this.connectAll();
    await this.pass(testMs);
  }

  rejectOne(): void {
    this.limit.closed([...this.tested].at(-1)!);
  }
}

describe('The soft limit on connections', () => {
  it('stays while the queue shrinks, and is tested when it stops shrinking', async (t) => {
    const pool = new Pool(t);
    pool.queue(744);
    for (const waiting of [488, 232]) {
      pool.waiting = waiting;
      await pool.pass(patienceMs);
      assert.equal(pool.tested.size, 0);
    }
    pool.waiting = 200;
    await pool.pass(patienceMs - 1);
    assert.equal(pool.tested.size, 0);
    await pool.pass(1);
    assert.equal(pool.tested.size, 200 + headroom);
  });

  it('rises step after step, and at once, for a long queue', async (t) => {
    const pool = new Pool(t);
    pool.queue(waitingMax);
    assert.equal(pool.tested.size, 0);
    pool.queue(1);
    for (const steps of [1, 2]) {
      await pool.acceptAll();
      assert.equal(pool.limit.value, initial + steps * stepMax);
    }
    await pool.acceptAll();
    assert.deepEqual([pool.limit.value, pool.waiting], [initial + waitingMax + 1, 0]);
    pool.queue(1);
    assert.equal(pool.tested.size, stepMin + headroom);
  });

  it('does not rise before every connection of the test has stayed open', async (t) => {
    const pool = new Pool(t);
    pool.queue(waitingMax + 1);
    const [late, ...others] = pool.tested;
    for (const connection of others) pool.limit.connected(connection);
    await pool.pass(testMs);
    pool.limit.connected(late!);
    await pool.pass(testMs - 1);
    assert.equal(pool.limit.value, initial);
    await pool.pass(1);
    assert.equal(pool.limit.value, initial + stepMax);
  });

  it('takes a smaller step after a slow test', async (t) => {
    const pool = new Pool(t);
    pool.queue(waitingMax + 1);
    await pool.pass(softLimits.slowTestMs);
    await pool.acceptAll();
    assert.equal(pool.tested.size, stepMax / 2 + headroom);
  });

  it('ends a test at the first rejection, and resumes with small steps after a pause', async (t) => {
    const pool = new Pool(t);
    pool.queue(waitingMax + 1);
    pool.connectAll();
    pool.rejectOne();
    await pool.pass(pauseMs - 1);
    assert.deepEqual([pool.tested.size, pool.limit.value], [0, initial]);
    await pool.pass(1);
    assert.equal(pool.tested.size, stepMin + headroom);
    await pool.acceptAll();
    assert.equal(pool.tested.size, 2 * stepMin + headroom);
  });

  it('allows no connection until the server has had time to notice the end of a test', async (t) => {
    const pool = new Pool(t);
    pool.queue(waitingMax + 1);
    pool.rejectOne();
    pool.busy--;
    await pool.pass(softLimits.closingMs - 1);
    assert.equal(pool.limit.hasRoom, false);
    await pool.pass(1);
    assert.equal(pool.limit.hasRoom, true);
  });

  it('rises up to the hard limit', async (t) => {
    const pool = new Pool(t);
    pool.hardLimit = initial + 3;
    pool.queue(waitingMax + 1);
    await pool.acceptAll();
    assert.deepEqual([pool.limit.value, pool.tested.size], [initial + 3, 0]);
  });

  it('returns to its initial value when the connections are no longer needed', async (t) => {
    const pool = new Pool(t);
    pool.queue(stepMin);
    await pool.pass(patienceMs);
    await pool.acceptAll();
    await pool.pass(1);
    assert.equal(pool.limit.value, initial + stepMin);
    pool.busy = initial + 1;
    await pool.pass(1);
    assert.equal(pool.limit.value, initial + 1);
    pool.busy = 0;
    await pool.pass(1);
    assert.equal(pool.limit.value, initial);
  });

  it('leaves room for the initial connections of the other peers', async (t) => {
    const pool = new Pool(t);
    pool.sharers = 2;
    pool.queue(waitingMax + 1);
    assert.equal(pool.tested.size, stepMax + headroom + 2 * initial);
    await pool.acceptAll();
    assert.equal(pool.busy, initial + stepMax);
  });
});
