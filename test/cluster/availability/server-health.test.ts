import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { healthDefaults } from '../../host/config/defaults.ts';
import { healthLimits } from '../../../src/cluster/availability/limits.ts';
import { ServerHealth, type HealthRules } from '../../../src/cluster/availability/server-health.ts';

/** A server that answers nothing by itself, on virtual time. */
class Watched {
  static #calls = 0;
  readonly health: ServerHealth;
  readonly changes: string[] = [];
  probes = 0;
  #nowMs = 1_000;

  constructor(rules: Partial<HealthRules> = {}, isUnproven = false) {
    this.health = new ServerHealth(
      { ...healthDefaults, ...rules },
      this.#nowMs,
      (health, cause) => this.changes.push(cause === undefined ? health : `${health} ${cause}`),
      isUnproven,
    );
  }

  /** Time passes. @param eachTick before each look at it */
  pass(ms: number, eachTick?: () => void): void {
    for (const endMs = this.#nowMs + ms; this.#nowMs < endMs;) {
      this.#nowMs += healthLimits.tickMs;
      eachTick?.();
      if (!this.health.tick(this.#nowMs)) continue;
      this.probes++;
      this.health.asked();
    }
  }

  ask(requests: number): void {
    for (let at = 0; at < requests; at++) this.health.asked();
  }

  answer(...statuses: number[]): void {
    for (const status of statuses) {
      this.health.heard();
      if (this.health.needsStatus(status))
        this.health.answered(status, `callee-${Watched.#calls++}`);
    }
  }

  answerProbe(status: number): void {
    this.health.probeAnswered(status);
  }
}

describe('The health of a SIP server that refuses', () => {
  it('is gone at once, and until it is heard', () => {
    const server = new Watched();
    server.health.refused();
    assert.ok(server.health.isRefusing);
    server.pass(5 * healthDefaults.probeMs, () => server.health.refused());
    assert.deepEqual([server.changes, server.probes], [['gone refused'], 5]);
    assert.ok(server.health.isRefusing);
    server.answerProbe(200);
    assert.deepEqual([server.health.isRefusing, server.health.health], [false, 'up']);
  });

  it('is gone still when nothing refuses any more, but may be asked', () => {
    const server = new Watched();
    server.health.refused();
    server.pass(3 * healthDefaults.probeMs);
    assert.deepEqual([server.health.isRefusing, server.health.health], [false, 'gone']);
  });

  it('is gone before it has answered, where nobody knows it', () => {
    const server = new Watched({}, true);
    assert.equal(server.health.health, 'gone');
    server.pass(healthLimits.tickMs);
    assert.equal(server.probes, 1);
    server.answerProbe(200);
    assert.equal(server.health.health, 'up');
  });

  it('is up when it takes a connection, which says nothing of one that is silent', () => {
    const server = new Watched();
    server.health.refused();
    server.health.connected();
    server.ask(healthDefaults.silentRequests);
    server.pass(healthDefaults.silentMs + healthLimits.tickMs);
    server.health.connected();
    assert.deepEqual(server.changes, ['gone refused', 'up', 'avoided silent']);
  });
});

describe('The health of a SIP server that is silent', () => {
  it('is avoided, later gone, and up with its first message', () => {
    const server = new Watched();
    server.ask(healthDefaults.silentRequests);
    server.pass(healthDefaults.silentMs);
    assert.deepEqual(server.changes, []);
    server.pass(healthLimits.tickMs);
    assert.deepEqual(server.changes, ['avoided silent']);
    server.pass(healthLimits.silentGoneMs - healthLimits.tickMs);
    assert.deepEqual(server.changes, ['avoided silent']);
    server.pass(healthLimits.tickMs);
    assert.deepEqual(server.changes, ['avoided silent', 'gone silent']);
    server.health.heard();
    assert.equal(server.health.health, 'up');
  });

  it('keeps its sessions for health.pauseMs while its host responds', () => {
    const server = new Watched();
    server.ask(healthDefaults.silentRequests);
    server.pass(2_000);
    server.health.isHostUp = true;
    server.pass(healthLimits.pauseMs - 2_000);
    assert.deepEqual(server.changes, ['avoided silent']);
    server.pass(healthLimits.tickMs);
    assert.deepEqual(server.changes, ['avoided silent', 'gone silent']);
  });

  it('is found out by probes where few requests come', () => {
    const server = new Watched();
    server.ask(1);
    server.pass(healthDefaults.silentRequests * healthDefaults.probeMs);
    assert.deepEqual(server.changes, ['avoided silent']);
  });

  it('is up while it answers now and then, however many requests wait', () => {
    const server = new Watched();
    for (let at = 0; at < 20; at++) {
      server.pass(healthDefaults.silentMs - healthLimits.tickMs, () => server.ask(100));
      server.health.heard();
    }
    assert.deepEqual(server.changes, []);
  });

  it('is up without requests, and is not asked', () => {
    const server = new Watched();
    server.pass(600_000);
    assert.deepEqual([server.changes, server.probes], [[], 0]);
  });

  it('is asked without requests, too, where it is to be', () => {
    const server = new Watched({ probeUp: true });
    server.pass(healthDefaults.probeMs);
    server.answerProbe(200);
    assert.deepEqual([server.changes, server.probes], [[], 1]);
    server.pass(healthDefaults.probeMs);
    server.answerProbe(503);
    assert.deepEqual(server.changes, ['avoided status']);
  });

  it('is up where silence says nothing', () => {
    const server = new Watched({ silentRequests: 0 });
    server.pass(60_000, () => server.ask(10));
    assert.deepEqual(server.changes, []);
  });

  it('is gone in the end if it took nothing new before', () => {
    const server = new Watched();
    server.answer(503);
    server.answerProbe(503);
    server.pass(60_000);
    assert.deepEqual(server.changes, ['avoided status', 'avoided silent', 'gone silent']);
  });
});

describe('The health of a SIP server that takes nothing new', () => {
  const row = Array.from({ length: healthLimits.statusesInRowMax }, () => 503);

  it('is asked after the first refused request, and avoided while OPTIONS is refused, too', () => {
    const server = new Watched();
    server.answer(200, 503);
    server.pass(healthLimits.tickMs);
    assert.equal(server.probes, 1);
    server.answerProbe(503);
    server.answer(200, 200);
    assert.deepEqual(server.changes, ['avoided status']);
    server.answerProbe(405);
    assert.deepEqual(server.changes, ['avoided status', 'up']);
  });

  it('is avoided only after it has accepted nothing for a while, whatever it challenges', () => {
    const server = new Watched();
    server.answer(503, 486, ...row, ...row, ...row, ...row);
    server.pass(healthLimits.rejectingMsMin, () => server.health.heard());
    assert.deepEqual(server.changes, []);
    server.answer(401, 407, 503);
    assert.deepEqual(server.changes, ['avoided status']);
  });

  it('stays up if it rejects only one callee', () => {
    const server = new Watched();
    server.pass(60_000, () => {
      server.health.heard();
      server.health.answered(503, 'sip:300@example.com');
    });
    assert.deepEqual(server.changes, []);
  });

  it('needs a longer series if it seems to pass on the failures of its callees', () => {
    const server = new Watched();
    let count = 0;
    while (server.changes.length === 0 && count < 100) {
      server.health.answered(503, `sip:${count++}@example.com`, true);
      server.pass(healthLimits.tickMs, () => server.health.heard());
    }
    assert.equal(count, healthLimits.statusesInRowMax / healthLimits.passedOnWeight + 1);
  });

  it('stays up during a series that is usual for it', () => {
    const server = new Watched();
    for (let round = 0; round < 5; round++) server.answer(...row, 200);
    server.answer(...row);
    server.pass(healthLimits.rejectingMsMin, () => server.health.heard());
    server.answer(...row);
    assert.deepEqual(server.changes, []);
  });

  it('is tried ever more seldom while it fits OPTIONS alone', () => {
    const server = new Watched();
    server.answer(...row);
    const tried = (ms: number): number => {
      const before = server.changes.length;
      server.pass(ms, () => {
        if (server.health.health === 'up') server.answer(503);
        server.answerProbe(200);
      });
      return (server.changes.length - before) / 2;
    };
    assert.ok(tried(60_000) <= 6);
    assert.ok(tried(10 * healthLimits.statusPauseMsMax) <= 10);
    assert.ok(tried(10 * healthLimits.statusPauseMsMax) >= 9, 'it is tried still');
  });

  it('is gone when it refuses connections, and avoided when it is back with its old answer', () => {
    const server = new Watched();
    server.health.refused();
    server.answerProbe(503);
    assert.deepEqual(server.changes, ['gone refused', 'avoided status']);
  });

  it('is told by the listed statuses alone', () => {
    const server = new Watched({ statuses: [480, 600] });
    server.answer(...row, 503);
    server.answerProbe(503);
    assert.deepEqual(server.changes, []);
    server.answerProbe(600);
    assert.deepEqual(server.changes, ['avoided status']);
  });
});
