import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { healthDefaults } from '../../config/defaults.ts';
import { useIdleClock } from '../../../support/idle-clock.ts';
import { upstreamConfig } from '../http/http-rig.ts';
import { warningLimits } from '../../../../src/base/limits.ts';
import { healthLimits } from '../../../../src/cluster/availability/limits.ts';
import { Ejection, type EjectionCause } from '../../../../src/cluster/availability/ejection.ts';
import {
  HttpHealth,
  type HttpHealthRules,
} from '../../../../src/cluster/availability/http-health.ts';
import { HeaderBlock } from '../../../../src/protocol/http/index.ts';
import type { UpstreamExchange } from '../../../../src/host/io/upstream-http/exchange.ts';
import { UpstreamHttpProbe } from '../../../../src/host/io/upstream-http/probe.ts';

useIdleClock();

const config = { failures: 5, baseMs: 10_000, maxMs: 60_000 };
const { probeMs, timeoutMs } = healthDefaults;
const active = { path: '/healthz', probeUp: true };

/** A pool without connections, on virtual time. */
class Pool {
  readonly ejection: Ejection;
  readonly health: HttpHealth;
  readonly probe: UpstreamHttpProbe;
  readonly probes: UpstreamExchange[] = [];
  readonly changes: string[] = [];
  readonly ports: number[] = [];
  readonly warnings: object[] = [];
  /** The server's reaction to a probe. */
  reaction: number | 'broken' | 'hangs' = 200;
  headers: Record<string, string> = {};
  nowMs = 0;

  constructor(rules: Partial<HttpHealthRules> = {}, others?: () => HttpHealth[]) {
    this.ejection = new Ejection(config, {
      ejected: (pauseMs) => this.changes.push(`ejected ${pauseMs}`),
      trial: () => this.changes.push('trial'),
      returned: () => this.changes.push('returned'),
    });
    this.health = new HttpHealth({ ...healthDefaults, ...rules }, this.ejection, others);
    this.probe = new UpstreamHttpProbe({
      config: { ...upstreamConfig(8_080), host: '::1' },
      instance: 'a',
      log: { warn: (details) => this.warnings.push(details) },
      health: this.health,
      ejection: this.ejection,
      count: () => undefined,
      dispatch: (exchange, port) => {
        this.probes.push(exchange);
        this.ports.push(port);
      },
    });
  }

  pass(ms: number): void {
    for (const endMs = this.nowMs + ms; this.nowMs < endMs;) {
      this.nowMs += 250;
      const before = this.probes.length;
      this.probe.sweep(this.nowMs);
      const sent = this.probes[before];
      if (sent !== undefined) this.#react(sent);
    }
  }

  /** Fails as many requests as an ejection needs. */
  fail(cause: EjectionCause, clientOf: (at: number) => string = () => '192.0.2.1'): void {
    for (let at = 0; at < config.failures; at++)
      this.health.failed('normal', cause, this.nowMs, clientOf(at));
  }

  #react({ response }: UpstreamExchange): void {
    const headers = HeaderBlock.of(Object.entries(this.headers));
    const status = this.reaction;
    if (status === 'broken') response.reset('broken');
    else if (status !== 'hangs')
      response.head({ status, reason: '', headers, framing: { kind: 'none' } });
  }
}

describe('The active check of an HTTP server', () => {
  it('ejects after three failed probes, and only a probe ends that', () => {
    const pool = new Pool(active);
    pool.pass(probeMs);
    const { target, headers } = pool.probes[0]!.request;
    assert.deepEqual([target, headers.get('host')], ['/healthz', '[::1]:8080']);
    pool.reaction = 503;
    pool.pass(2 * probeMs);
    assert.deepEqual(pool.changes, []);
    pool.pass(probeMs);
    pool.health.served('last', pool.nowMs);
    assert.deepEqual([pool.ejection.cause, pool.ejection.sinceMs], ['status', 3_250]);
    pool.reaction = 302;
    pool.pass(probeMs);
    assert.deepEqual([pool.ejection.cause, pool.ejection.sinceMs], [undefined, 4_250]);
    assert.ok(
      pool.probes.slice(0, -1).every(({ isOver }) => isOver),
      'endless bodies are cancelled',
    );
  });

  it('ejects a server that is still starting after one probe', () => {
    const pool = new Pool(active);
    pool.reaction = 503;
    pool.pass(250);
    assert.equal(pool.ejection.cause, 'status');
  });

  for (const [situation, rules, hasPassed, isServing, probes] of [
    ['pages hang', {}, true, false, 2],
    ['pages hang since the start of the peer', {}, false, false, 2],
    ['pages work', {}, true, true, 3],
    ['fall is 3', { fall: 3 }, true, false, 3],
    ['fall is 1', { fall: 1 }, true, true, 1],
    ['the timeout is the shortest', { timeoutMs: 250, fall: 4 }, true, false, 4],
  ] as const) {
    it(`ejects after ${probes} timeouts if ${situation}`, () => {
      const pool = new Pool({ ...active, ...rules });
      if (hasPassed) pool.pass(probeMs);
      pool.reaction = 'hangs';
      while (!pool.ejection.isEjected && pool.nowMs < 60_000) {
        pool.pass(250);
        if (isServing) pool.health.served('normal', pool.nowMs);
      }
      assert.equal(pool.ejection.cause, 'silent');
      assert.equal(pool.probes.length, probes + Number(hasPassed));
      assert.ok(pool.nowMs >= probes * pool.health.rules.timeoutMs);
    });
  }

  it('keeps a server that is busy for one probe again and again', () => {
    const pool = new Pool(active);
    for (let round = 0; round < 10; round++) {
      pool.reaction = 'hangs';
      pool.pass(probeMs);
      pool.reaction = 200;
      pool.pass(timeoutMs + probeMs);
    }
    assert.deepEqual(pool.changes, []);
  });

  it('follows fall and rise, which both count consecutive probes', () => {
    const pool = new Pool({ ...active, fall: 2, rise: 3 });
    const states = [200, 503, 200, 503, 503, 200, 200, 503, 200, 200, 200, 503, 503, 200].map(
      (status) => {
        pool.reaction = status;
        pool.pass(probeMs);
        pool.health.served(pool.ejection.isEjected ? 'last' : 'normal', pool.nowMs);
        return pool.ejection.isEjected ? '-' : '+';
      },
    );
    assert.equal(states.join(''), '++++------++--');
  });

  for (const [rules, host, port] of [
    [{ host: 'shop.example.com' }, 'shop.example.com', 8_080],
    [{ host: 'fd00::1' }, '[fd00::1]', 8_080],
    [{ port: 9_000 }, '[::1]:9000', 9_000],
  ] as const) {
    it(`probes port ${port} with the Host ${host}, even without a path`, () => {
      const pool = new Pool({ probeUp: true, ...rules });
      pool.pass(probeMs);
      assert.deepEqual([pool.probes[0]?.request.headers.get('host'), pool.ports], [host, [port]]);
    });
  }

  it('judges probes by expectedStatuses, and requests by statuses', () => {
    const { health } = new Pool({ expectedStatuses: ['2xx', '301-302, 401', 503] });
    const statuses = [200, 299, 300, 301, 302, 303, 400, 401, 500, 503];
    assert.deepEqual(
      statuses.filter((status) => health.verdictOf(status, true) === 'answered'),
      [200, 299, 301, 302, 401, 503],
    );
    assert.deepEqual(
      statuses.filter((status) => health.verdictOf(status, false) === 'status'),
      [503],
    );
  });

  for (const [status, key] of [
    [400, 'health.host'],
    [404, 'health.port'],
    [401, 'login'],
    [501, 'health.path'],
  ] as const) {
    it(`lets ${status} pass, but warns and names ${key}`, () => {
      const pool = new Pool(active);
      pool.reaction = status;
      pool.pass(2 * warningLimits.limitWarningMs);
      assert.deepEqual([pool.changes, pool.warnings.length], [[], 2]);
      assert.match(
        pool.probe.warning!,
        new RegExp(`of a gets status ${status} .*/healthz.*${key}`),
      );
      pool.reaction = 200;
      pool.pass(probeMs);
      assert.equal(pool.probe.warning, undefined);
    });
  }

  it('does not warn about an expected status, or about a page that nobody chose', () => {
    for (const rules of [{ ...active, expectedStatuses: 404 }, {}]) {
      const pool = new Pool(rules);
      pool.reaction = 404;
      pool.fail('broken');
      pool.pass(probeMs);
      assert.deepEqual([pool.probes.length, pool.warnings, pool.probe.warning], [1, [], undefined]);
    }
  });

  it('ignores settings that were written for SIP', () => {
    const pool = new Pool({ probeUp: true, statuses: [404, 480, 503] });
    pool.reaction = 404;
    pool.pass(60_000);
    assert.equal(pool.probes.length, 0);
    assert.equal(pool.health.verdictOf(404, false), 'answered');
    pool.fail('broken');
    pool.pass(probeMs);
    assert.deepEqual([pool.probes.length, pool.changes], [1, []]);
  });
});

describe('A path without further keys', () => {
  const path = '/healthz';
  const statesAfter = (pool: Pool, reactions: readonly Pool['reaction'][]): string =>
    reactions
      .map((reaction) => {
        pool.reaction = reaction;
        pool.pass(5 * probeMs);
        return pool.ejection.isEjected ? '-' : '+';
      })
      .join('');

  for (const [situation, rules, reactions, states] of [
    ['must give 200 to 399 once it has worked', {}, [200, 500, 399, 404, 200, 'broken'], '+-+-++'],
    ['ejects a server that fails from the start', {}, [500, 200], '-+'],
    ['ejects only for an outage if it is mistyped', {}, [404, 500, 404], '+-+'],
    ['ejects nobody if only that page has become slow', {}, [200, 'silent'], '++'],
    ['ejects nobody if it needs a login', {}, [401, 403], '++'],
    ['ejects nobody if the server closes the connection for it', {}, ['broken'], '+'],
    ['is not probed with probeUp: false', { probeUp: false }, [200, 500, 'broken'], '+++'],
    ['follows expectedStatuses from the start', { expectedStatuses: 200 }, [404, 200, 302], '-+-'],
  ] as const)
    it(situation, () => assert.equal(statesAfter(new Pool({ path, ...rules }), reactions), states));

  it('causes a warning while only the probes get no response', () => {
    const pool = new Pool({ path });
    statesAfter(pool, ['broken']);
    const warnings = [pool.probe.warning];
    pool.health.served('normal', pool.nowMs);
    warnings.push(pool.probe.warning);
    statesAfter(pool, [200]);
    assert.deepEqual([warnings[0], pool.probe.warning], [undefined, undefined]);
    assert.match(warnings[1]!, /of a gets no response.*health\.path/u);
  });

  it('ejects for a 404 only while another server of the pool has the page', () => {
    const other = new Pool({ path });
    const pool = new Pool({ path }, () => [other.health]);
    const states = [404, 302, 200, 404].map((status) => {
      statesAfter(other, [status]);
      return statesAfter(pool, [404]);
    });
    assert.equal(states.join(''), '++-+');
  });

  it('may be replaced by a mistyped one in a reload', () => {
    const pool = new Pool({ path });
    pool.pass(probeMs);
    pool.health.rules = { ...pool.health.rules, path: '/helthz' };
    assert.equal(statesAfter(pool, [404, 200]), '++');
    pool.health.rules = { ...pool.health.rules, rise: 2 };
    assert.equal(statesAfter(pool, [404]), '-');
  });
});

describe('A server that rejects the prober', () => {
  const path = '/healthz';
  const windowMs = 900_000;

  for (const status of [401, 403, 407, 429])
    it(`stays in service with ${status}, although another server has the page`, () => {
      const other = new Pool({ path });
      const pool = new Pool({ path }, () => [other.health]);
      for (const each of [other, pool]) each.pass(probeMs);
      pool.reaction = status;
      pool.pass(60_000);
      assert.deepEqual(pool.changes, []);
      assert.match(pool.probe.warning!, new RegExp(`status ${status}`));
    });

  it('is probed slowly in the next window too, but quickly once its page fails', () => {
    const pool = new Pool({ path });
    pool.reaction = 429;
    pool.pass(windowMs);
    pool.reaction = 200;
    pool.probes.length = 0;
    pool.pass(windowMs);
    assert.equal(pool.probes.length, windowMs / healthLimits.limitedProbeMsMax);
    pool.reaction = 500;
    pool.pass(healthLimits.limitedProbeMsMax + 2 * probeMs);
    assert.equal(pool.ejection.cause, 'status');
  });

  it('is probed at the configured interval again an hour after a single 429', () => {
    const pool = new Pool({ path });
    pool.reaction = 429;
    pool.pass(250);
    pool.reaction = 200;
    pool.pass(healthLimits.limitedProbeHalfLifeMs + 2 * probeMs);
    pool.probes.length = 0;
    pool.pass(10 * probeMs);
    assert.equal(pool.probes.length, 10);
  });

  const date = 'Fri, 15 Jan 2027 08:00:00 GMT';
  for (const [headers, probes] of [
    [{ RateLimit: '"all"; r=99; t=900' }, 2],
    [{ RateLimit: 'limit=100, remaining=99, reset=900' }, 2],
    [{ 'RateLimit-Remaining': '100', 'RateLimit-Reset': '60' }, 10],
    [{ 'X-RateLimit-Remaining': '100', 'X-RateLimit-Reset': '1800000060', Date: date }, 10],
    [{ 'X-RateLimit-Remaining': '100', 'X-RateLimit-Reset': '1800000060000', Date: date }, 10],
    [{ 'X-RateLimit-Remaining': '5000', 'X-RateLimit-Reset': '60' }, 60],
    [{ 'X-RateLimit-Remaining': 'many', 'X-RateLimit-Reset': '60' }, 60],
  ] as const)
    it(`gets ${probes} probes a minute if it announces ${JSON.stringify(headers)}`, () => {
      const pool = new Pool({ path });
      pool.headers = headers;
      pool.pass(60_000);
      assert.equal(pool.probes.length, probes);
    });

  it('does not end an ejection for a failed page with 429, but with a good response to a client', () => {
    const pool = new Pool({ path });
    pool.reaction = 500;
    pool.pass(probeMs);
    pool.reaction = 429;
    pool.pass(60_000);
    assert.equal(pool.ejection.admit(pool.nowMs, false), 'trial');
    assert.equal(pool.health.verdictOf(500, false), 'status');
    pool.health.served('trial', pool.nowMs);
    assert.equal(pool.ejection.isEjected, false);
    assert.equal(pool.health.verdictOf(500, false), 'answered');
  });

  it('does not end a drain with 429', () => {
    const pool = new Pool({ path, drainStatuses: 404 });
    for (const status of [404, 429]) {
      pool.reaction = status;
      pool.pass(probeMs);
    }
    assert.equal(pool.health.isDraining, true);
  });
});

describe('The passive check of an HTTP server', () => {
  for (const cause of ['broken', 'silent', 'status'] as const) {
    it(`ejects for the cause ${cause} only if a probe confirms it`, () => {
      const pool = new Pool();
      for (let at = 0; at < 40; at++) {
        pool.fail(cause);
        pool.pass(250);
      }
      assert.deepEqual(pool.changes, []);
      assert.ok(pool.probes.length <= 10);
      pool.reaction = 503;
      pool.fail(cause);
      pool.pass(probeMs);
      assert.equal(pool.ejection.cause, 'status');
    });
  }

  it('declares a server down only if its requests move and a probe has confirmed that', () => {
    const pool = new Pool();
    pool.fail('refused');
    assert.deepEqual([pool.ejection.isEjected, pool.health.isDown], [true, false]);
    const states = (['broken', 503, 'broken', 200] as const).map((reaction) => {
      pool.reaction = reaction;
      pool.pass(probeMs);
      return pool.health.isDown;
    });
    assert.deepEqual(states, [true, false, true, false]);
  });

  it('leaves a server that rejects only some requests to overload control', () => {
    const pool = new Pool();
    pool.reaction = 503;
    for (let at = 0; at < 10; at++) {
      pool.fail('status', String);
      pool.pass(1_000);
      pool.health.served('normal', pool.nowMs);
    }
    assert.deepEqual(pool.changes, []);
  });

  it('only avoids a server that responds with 503 to all its clients, until a probe fails', () => {
    const pool = new Pool();
    pool.fail('status', String);
    pool.pass(healthLimits.rejectingMsMin);
    pool.fail('status', String);
    assert.equal(pool.health.isOnlyAvoided, true);
    for (const status of [503, 429]) {
      pool.reaction = status;
      pool.pass(probeMs);
      assert.deepEqual([pool.ejection.cause, pool.health.isOnlyAvoided], ['status', false]);
    }
  });

  it('uses probes as trials, so that no client request is risked', () => {
    const pool = new Pool();
    pool.reaction = 'broken';
    pool.fail('refused');
    for (let at = 0; at < 400; at++) {
      pool.pass(250);
      assert.equal(pool.ejection.admit(pool.nowMs, false), undefined);
    }
    assert.deepEqual(pool.changes.slice(0, 3), ['ejected 10000', 'trial', 'ejected 20000']);
  });

  it('stops trusting the probe of a server that fails all its clients', () => {
    const pool = new Pool();
    pool.fail('broken', String);
    pool.pass(probeMs);
    pool.fail('broken', String);
    pool.pass(config.baseMs);
    assert.deepEqual(pool.changes, ['ejected 10000', 'returned', 'ejected 10000']);
    assert.equal(pool.ejection.admit(pool.nowMs, false), 'trial');
    pool.pass(healthLimits.statusPauseMsMax);
    assert.equal(pool.changes.at(-1), 'returned');
  });

  for (const cause of ['broken', 'silent'] as const)
    it(`only avoids a server whose requests are ${cause}, and notices at once when it hangs`, () => {
      const pool = new Pool();
      const state = (): boolean[] => [pool.health.isOnlyAvoided, pool.health.isDown];
      for (let round = 0; round < 2; round++) {
        pool.fail(cause, String);
        assert.deepEqual(state(), [true, false]);
        pool.pass(probeMs);
      }
      pool.reaction = 'hangs';
      pool.pass(probeMs + timeoutMs);
      assert.deepEqual(state(), [false, true]);
    });

  it('moves the sessions of a server that refuses connections without a probe', () => {
    const pool = new Pool();
    pool.fail('refused');
    assert.equal(pool.health.isOnlyAvoided, false);
  });
});

describe('health.drainStatuses', () => {
  for (const status of [404, 503]) {
    it(`drains a server for as long as its probes get ${status}, and does not eject it`, () => {
      const pool = new Pool({ path: '/healthz', expectedStatuses: 200, drainStatuses: status });
      for (const reaction of [status, 200, status]) {
        pool.reaction = reaction;
        pool.pass(10 * probeMs);
        assert.equal(pool.health.isDraining, reaction === status);
      }
      assert.deepEqual(pool.changes, []);
      assert.equal(pool.warnings.length, 2);
    });
  }

  it('gives a draining server no new sessions when it begins to fail, and then ejects it', () => {
    const pool = new Pool({ ...active, drainStatuses: 404 });
    pool.reaction = 404;
    pool.pass(probeMs);
    assert.equal(pool.probe.warning, undefined);
    pool.reaction = 503;
    pool.pass(10 * probeMs);
    assert.ok(pool.health.isDraining && pool.ejection.isEjected);
  });

  it('ends a drain and the probes when a reload empties it', () => {
    const pool = new Pool({ drainStatuses: '4xx' });
    pool.reaction = 404;
    pool.pass(probeMs);
    pool.health.rules = { ...healthDefaults, drainStatuses: [] };
    pool.pass(10 * probeMs);
    assert.deepEqual([pool.health.isDraining, pool.probes.length], [false, 1]);
  });
});
