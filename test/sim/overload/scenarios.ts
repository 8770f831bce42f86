import assert from 'node:assert/strict';
import { it, type TestContext } from 'node:test';
import { readRulesText } from '../../../src/host/io/rules/index.ts';
import { uriReader } from '../../../src/cluster/routing/rule-subjects.ts';
import type { Rules } from '../../../src/protocol/dcr/index.ts';
import type { Behaviour } from '../site/strict-agent.ts';
import { LoadedSite, type Attempt, type Layout, type ServerModel } from './loaded-site.ts';
import { SlowEventLoop } from './slow-event-loop.ts';

/** The time after a change of the load that the figures leave out. */
const transitionMs = 3_000;
const stepMs = 9_000;
/** A caller who has no answer after this time has given up, so a later answer is not a completed call. */
const patienceMs = 5_000;

const isCompleted = ({ call, setupMs }: Attempt): boolean =>
  call.status === 200 && setupMs <= patienceMs;
const isAffected = ({ call, setupMs }: Attempt): boolean => call.status !== 200 || setupMs > 1_000;

function steady(attempts: readonly Attempt[], afterMs = transitionMs): Attempt[] {
  const fromMs = attempts[0]!.startMs + afterMs;
  return attempts.filter(({ startMs }) => startMs >= fromMs);
}

function percent(attempts: readonly Attempt[], holds: (attempt: Attempt) => boolean): number {
  assert.notEqual(attempts.length, 0);
  return (100 * attempts.filter(holds).length) / attempts.length;
}

/** Returns the calls that were completed after the transition of one step, as a percentage of the capacity. */
function goodput(site: LoadedSite, attempts: readonly Attempt[]): number {
  const possible = (site.capacity * (stepMs - transitionMs)) / 1_000;
  return (100 * steady(attempts).filter(isCompleted).length) / possible;
}

type Figure = readonly [
  name: string,
  percent: number,
  bound: 'at least' | 'at most',
  limit: number,
];

/** Ends a run, checks what must hold under any load, and returns its figures. */
function finish(site: LoadedSite, figures: () => readonly Figure[]): readonly Figure[] {
  assert.deepEqual(site.finish(), {
    lostByes: 0,
    ringingTwice: 0,
    rejectedButRang: 0,
    defects: [],
  });
  return figures();
}

/** Reports the figures of some runs, and checks the median of each. */
function checkMedians(t: TestContext, runs: readonly (readonly Figure[])[]): void {
  const missed = runs[0]!.flatMap(([name, , bound, limit], at) => {
    const values = runs.map((figures) => figures[at]![1]).sort((a, b) => a - b);
    const median = values[values.length >> 1]!;
    const line = `${name}: ${values.map((it) => it.toFixed(1)).join(', ')} % (${bound} ${limit} %)`;
    t.diagnostic(line);
    return (bound === 'at least' ? median >= limit : median <= limit) ? [] : [line];
  });
  assert.deepEqual(missed, []);
}

function check(t: TestContext, site: LoadedSite, figures: () => readonly Figure[]): void {
  checkMedians(t, [finish(site, figures)]);
}

/** Each server accepts only its own nonces, so failover cannot save a call that has been challenged. */
export function afterChallenge(behaviour: Behaviour): NonNullable<ServerModel['behaviour']> {
  return (request, server) =>
    request.first('authorization').includes(`nonce=${server}-`)
      ? behaviour
      : { rejection: 401, omitsTrying: true };
}

export function rulesByCallee(): Rules {
  const text = `<user-centric-rules><sip-rules>
    <header name="To" return="request.to.uri.user"><exist/></header>
  </sip-rules></user-centric-rules>`;
  const loaded = readRulesText(text, 'rules', { uris: uriReader, numbers: { resolve: String } });
  assert.ok(loaded.ok);
  return loaded.rules;
}

interface Tolerance {
  /** The number of seeds for the scenarios whose figures vary widely between seeds in a large cluster. */
  readonly runCount?: number;
  /**
   * The percentage of calls that may be challenged twice. In a large cluster, the first queue of a slow server can be
   * so long that it seems frozen. Its calls then fail over, and the next server sends a challenge of its own.
   */
  readonly challengedTwiceMax?: number;
}

/** Defines the overload scenarios for one layout. */
export function overloadScenarios(
  layout: Layout,
  { runCount = 1, challengedTwiceMax = 0 }: Tolerance = {},
): void {
  const itInMedian = (title: string, play: (run: number) => readonly Figure[]): void =>
    void it(title, (t) =>
      checkMedians(
        t,
        Array.from({ length: runCount }, (_, run) => play(run)),
      ),
    );

  it('rejects nothing at 80 % load', (t) => {
    const site = new LoadedSite(layout);
    const calls = site.offerCalls(0.8, stepMs);
    check(t, site, () => [['failed', percent(calls, (one) => !isCompleted(one)), 'at most', 0]]);
  });

  it('rejects nothing for servers that send no 100 Trying and ring after 800 ms', (t) => {
    const site = new LoadedSite(layout);
    site.setServers({ behaviour: () => ({ omitsTrying: true, delayMs: 800, ringMs: 0 }) });
    const calls = site.offerCalls(0.5, stepMs);
    check(t, site, () => [['failed', percent(calls, (one) => !isCompleted(one)), 'at most', 0]]);
  });

  for (const [load, durationMs] of [
    [50, 100],
    [3, 2_000],
  ] as const) {
    it(`rejects nothing in a burst of ${load} times the capacity for ${durationMs} ms`, (t) => {
      const site = new LoadedSite(layout);
      const calls = site.offerCalls(0.2, 15_000);
      site.run(2_000);
      const burst = site.offerCalls(load, durationMs);
      check(t, site, () => [
        ['failed', percent([...calls, ...burst], ({ call }) => call.status !== 200), 'at most', 0],
      ]);
    });
  }

  itInMedian(
    'completes calls at 3 and 10 times the capacity, emergency calls first, and recovers',
    (run) => {
      const site = new LoadedSite(layout, undefined, run);
      const step = (load: number): { ordinary: Attempt[]; emergencies: Attempt[] } => {
        const ordinary = site.offerCalls(load - 0.05, stepMs);
        const emergencies = site.offerCalls(0.05, stepMs, 'urn:service:sos');
        site.run(stepMs);
        return { ordinary, emergencies };
      };
      const [three, ten] = [step(3), step(10)];
      const later = site.offerCalls(0.5, 8_000);
      const isPrompt = ({ call, setupMs }: Attempt): boolean =>
        call.status === 503 && setupMs < 1_000 && call.response?.first('retry-after') === '';
      return finish(site, () => {
        // In its first seconds, an overload may still be a burst, so calls wait.
        const unserved = [...steady(three.ordinary, 7_000), ...ten.ordinary].filter(
          (one) => !isCompleted(one),
        );
        const emergencies = [...three.emergencies, ...ten.emergencies];
        return [
          [
            'goodput at 3x',
            goodput(site, [...three.ordinary, ...three.emergencies]),
            'at least',
            90,
          ],
          ['goodput at 10x', goodput(site, [...ten.ordinary, ...ten.emergencies]), 'at least', 85],
          ['prompt 503 without Retry-After', percent(unserved, isPrompt), 'at least', 99],
          ['emergency calls completed', percent(emergencies, isCompleted), 'at least', 100],
          ['affected 5 s later', percent(steady(later, 5_000), isAffected), 'at most', 0],
        ];
      });
    },
  );

  it('moves calls away from a server that is five times slower', (t) => {
    const site = new LoadedSite(layout);
    site.offerCalls(0.45, 2_000);
    site.run(2_000);
    site.setServers({ slowdown: 5 }, 1);
    const calls = site.offerCalls(0.45, 15_000);
    check(t, site, () => [['affected', percent(steady(calls, 5_000), isAffected), 'at most', 2]]);
  });

  it('lets no call ring twice, or after a 503, while a peer has a fifth of the CPU that it needs', (t) => {
    const site = new LoadedSite({ ...layout, spread: 'random' });
    const loop = new SlowEventLoop(
      site.site.cluster.peer('p2'),
      site.site.sockets.get('p2')!.outer,
    );
    site.offerCalls(0.5, 4_000);
    site.run(4_000);
    loop.actionMs = (5 * 4_000) / loop.actionCount;
    // The servers send nothing for a while, so the callers retransmit calls that another peer has delivered.
    site.setServers({ behaviour: () => ({ omitsTrying: true, delayMs: 700, ringMs: 0 }) });
    // The sprayer picks a peer for each datagram, so most retransmissions overtake their original.
    const calls = site.offerCalls(0.5, stepMs);
    site.run(stepMs);
    loop.actionMs = 0;
    check(t, site, () => [['completed', percent(calls, isCompleted), 'at least', 50]]);
  });

  itInMedian('rejects no call that rings, if the sprayer picks a peer for each datagram', (run) => {
    const site = new LoadedSite({ ...layout, spread: 'random' }, undefined, run);
    site.setServers({ behaviour: () => ({ omitsTrying: true, ringMs: 0 }) });
    site.offerCalls(0.5, 2_000);
    site.run(2_000);
    const calls = site.offerCalls(3, stepMs);
    return finish(site, () => [['goodput', goodput(site, calls), 'at least', 70]]);
  });

  itInMedian('keeps a hot routing key from hurting other callers', (run) => {
    const site = new LoadedSite(layout, rulesByCallee(), run);
    const others = site.offerCalls(0.3, 2_000 + stepMs);
    site.run(2_000);
    site.offerCalls(3 / site.site.servers.size, stepMs, 'sip:hotline@example.com');
    return finish(site, () => [
      ['affected', percent(steady(others, 2_000 + transitionMs), isAffected), 'at most', 2],
    ]);
  });

  it('completes calls during a registration storm, and spreads the retries', (t) => {
    const site = new LoadedSite(layout);
    const calls = site.offerCalls(0.3, stepMs);
    site.offerRegistrations(2, stepMs);
    check(t, site, () => [['affected', percent(steady(calls), isAffected), 'at most', 5]]);
    const rejected = site.registrations.filter(({ status }) => status === 503);
    const delays = new Set(rejected.map(({ retryAfter }) => retryAfter));
    assert.ok(delays.size >= 10 && !delays.has(undefined), `Retry-After: ${[...delays].join()}`);
    assert.ok(site.registrations.some(({ status }) => status === 200));
  });

  for (const [name, rejectsWith] of Object.entries({
    '503': {},
    'a bare 503': { omitsTrying: true, rejectionHeaders: [] },
  })) {
    it(`keeps using servers that send ${name} themselves, and leaves room for emergency calls`, (t) => {
      const site = new LoadedSite(layout);
      const behaviour = (): Behaviour => ({ ringMs: 0, ...rejectsWith });
      site.setServers({ rejectsAboveMs: 200, rejectsWith, behaviour });
      site.offerCalls(3, 4_000);
      site.run(4_000);
      const ordinary = site.offerCalls(2.95, stepMs);
      const emergencies = site.offerCalls(0.05, stepMs, 'urn:service:sos');
      check(t, site, () => [
        ['goodput', goodput(site, [...ordinary, ...emergencies]), 'at least', 80],
        ['emergency calls completed', percent(steady(emergencies), isCompleted), 'at least', 95],
      ]);
    });
  }

  it('moves calls away from a server that challenges them and then rejects them', (t) => {
    const site = new LoadedSite(layout);
    site.setServers({ behaviour: afterChallenge({ ringMs: 0 }) });
    site.setServers({ behaviour: afterChallenge({ rejection: 503 }) }, 1);
    // The server accepts its probes, so the windows keep testing it with an occasional call.
    const calls = site.offerCalls(0.3, 16_000);
    check(t, site, () => [['affected', percent(steady(calls), isAffected), 'at most', 12.5]]);
  });

  it('sends the answer to a challenge to the instance to which the call spilled over', (t) => {
    const site = new LoadedSite({ ...layout, spread: 'random' });
    const behaviour = afterChallenge({ ringMs: 0 });
    site.setServers({ behaviour });
    site.setServers({ behaviour, slowdown: 5 }, 1);
    const calls = site.offerCalls(0.35, 8_000);
    const isChallengedTwice = ({ call }: Attempt): boolean => call.status === 401;
    check(t, site, () => {
      const [slow] = site.site.servers.values();
      const atSlow = ({ challenge }: Attempt): boolean =>
        challenge?.tag('to')?.startsWith(slow!.name) === true;
      const others = calls.filter((one) => !atSlow(one));
      return [
        ['challenged twice', percent(calls, isChallengedTwice), 'at most', challengedTwiceMax],
        ['of those that began at a fast server', percent(others, isChallengedTwice), 'at most', 0],
      ];
    });
    const peers = site.site.cluster.running;
    assert.ok(peers.some(({ counters }) => counters.get('sip_failovers', 'window-full') > 0));
  });
}
