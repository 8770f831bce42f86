import assert from 'node:assert/strict';
import { EventEmitter } from 'node:events';
import { describe, it } from 'node:test';
import { Counters } from '../../../src/base/counters.ts';
import { DescriptorBudget, type ConnectionKind } from '../../../src/host/io/descriptor-budget.ts';

/** A process with 28 open descriptors besides its connections. */
class Process {
  readonly counters = new Counters();
  readonly warnings: string[] = [];
  readonly sockets: EventEmitter[] = [];
  readonly budget: DescriptorBudget;
  untracked = 28;
  nowMs = 0;

  constructor(limit: number) {
    this.budget = new DescriptorBudget({
      limit,
      counters: this.counters,
      log: {
        info: () => undefined,
        warn: (...line: unknown[]) => this.warnings.push(String(line[1])),
      },
      countOpen: () => this.untracked + this.sockets.length,
      now: () => this.nowMs,
    });
  }

  /** Opens connections until the budget has no room, and returns their number. */
  fill(kind: ConnectionKind): number {
    const before = this.sockets.length;
    while (this.budget.hasRoom(kind)) {
      this.sockets.push(new EventEmitter());
      this.budget.track(kind, this.sockets.at(-1)!);
    }
    return this.sockets.length - before;
  }
}

describe('the file descriptor budget', () => {
  it('is a notice for a minute after it has turned a connection away', () => {
    const process = new Process(1_024);
    const ages = () => process.budget.notices().map(({ ageMs }) => ageMs);
    assert.deepEqual(ages(), []);
    process.budget.reached('client');
    process.nowMs = 59_999;
    assert.deepEqual(ages(), [59_999]);
    process.nowMs = 60_000;
    assert.deepEqual(ages(), []);
  });

  it('reserves a quarter of the limit, within bounds, and gives DNS lookups a part of it', () => {
    const budgets = [64, 1_024, 65_536].map((limit) => new Process(limit).budget);
    assert.deepEqual(
      budgets.map(({ reserve }) => reserve),
      [32, 256, 1_024],
    );
    assert.deepEqual(
      budgets.map(({ dnsLookupsMax }) => dnsLookupsMax),
      [8, 64, 256],
    );
  });

  it('lets neither client nor outgoing connections use all descriptors', () => {
    const [first, second] = [new Process(1_024), new Process(1_024)];
    assert.deepEqual([first.fill('client'), first.fill('outgoing')], [555, 185]);
    assert.deepEqual([second.fill('outgoing'), second.fill('client')], [370, 370]);
    second.sockets.pop()!.emit('close');
    assert.equal(second.fill('client'), 1);
  });

  it('subtracts descriptors that other code opens later', () => {
    const peer = new Process(1_024);
    assert.ok(peer.budget.hasRoom('client'));
    peer.untracked += 340;
    peer.nowMs += 2_000;
    assert.equal(peer.fill('client'), 300);
  });

  it('counts every rejection and warns once a minute', () => {
    const peer = new Process(256);
    for (peer.nowMs of [0, 59_000, 60_000]) peer.budget.reached('client');
    assert.equal(peer.counters.get('descriptor_limit', 'client'), 3);
    assert.equal(peer.warnings.length, 2);
  });

  it('warns at start only about connection limits that cannot be reached', () => {
    const peer = new Process(1_024);
    peer.budget.report({ low: 500 });
    assert.equal(peer.warnings.length, 0);
    peer.budget.report({ low: 500, high: 1_000 });
    assert.match(peer.warnings.join(), /\(high: 1000\).*LimitNOFILE/);
  });
});
