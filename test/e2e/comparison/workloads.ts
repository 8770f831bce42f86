/** The workloads. Each has its own pool of servers on each side, and checks that its situation really arose. */
import assert from 'node:assert/strict';
import type { TestContext } from 'node:test';
import { seededRandom } from '../../../src/testing/seeded-random.ts';
import { freeUdpPort } from '../../support/free-port.ts';
import type { Pool } from './balancers.ts';
import type { Arrival, Load, Outcome } from './clients.ts';
import {
  startCarrier,
  startFileServer,
  startRejectingServer,
  startSipServer,
  startWebServer,
} from './servers.ts';

export interface Site {
  readonly servers: readonly string[];
  /** One entry for each time that a server has dialled the carrier. */
  readonly dials?: ReadonlySet<string>;
}

export interface Run extends Site {
  readonly outcomes: readonly Outcome[];
}

export interface Workload extends Omit<Pool, 'servers'>, Load {
  readonly title: string;
  readonly start: (t: TestContext) => Promise<Site>;
  readonly check: (t: TestContext, sailring: Run, reference: Run) => void;
}

/**
 * An overload lasts from `fromMs` to `toMs`, and its goodput is counted from `settledMs`. The first HTTP client gives up
 * after 10 s, and the servers then need another 10 s for the requests that they already have.
 */
const overload = { fromMs: 6_000, settledMs: 30_000, toMs: 46_000 };

/**
 * The share by which Sailring's goodput may fall short under overload. The reference is given the servers' capacity,
 * while Sailring must find it, and a short queue runs empty when arrivals pause by chance or the machine stalls.
 */
const goodputTolerance = 0.15;

/** Returns Poisson arrivals, which are the same in each run. */
function arrivals(
  perSecond: number,
  fromMs: number,
  toMs: number,
  describe: (atMs: number, random: () => number) => Omit<Arrival, 'atMs'> = () => ({ target: '1' }),
): Arrival[] {
  const random = seededRandom(perSecond);
  const gapMs = (): number => (-Math.log(1 - random()) * 1_000) / perSecond;
  const all: Arrival[] = [];
  for (let atMs = fromMs + gapMs(); atMs < toMs; atMs += gapMs())
    all.push({ atMs, ...describe(atMs, random) });
  return all;
}

async function pool(size: number, start: (index: number) => Promise<string>): Promise<Site> {
  return { servers: await Promise.all(Array.from({ length: size }, (_, index) => start(index))) };
}

const completed = ({ outcomes }: Run): Outcome[] => outcomes.filter(({ status }) => status === 200);
const waitingMax = ({ outcomes }: Run): number => Math.max(...outcomes.map((o) => o.waiting));

/** Checks a healthy workload, of which the reference must complete all `possible` requests. */
function assertAllCompleted(sailring: Run, reference: Run, possible = reference.outcomes): void {
  const [actual, expected] = [completed(sailring).length, completed(reference).length];
  assert.equal(expected, possible.length, 'the reference failed with healthy servers');
  assert.ok(actual >= expected, `Sailring completed ${actual}, and the reference ${expected}`);
}

function assertGoodput(
  t: TestContext,
  sailring: Run,
  reference: Run,
  capacityPerSecond: number,
): void {
  const { settledMs, toMs } = overload;
  const isCounted = ({ endedMs }: Outcome): boolean => endedMs >= settledMs && endedMs < toMs;
  const goodput = (run: Run): number => completed(run).filter(isCounted).length;
  const [actual, expected] = [goodput(sailring), goodput(reference)];
  const capacity = (capacityPerSecond * (toMs - settledMs)) / 1_000;
  const figures = `Sailring completed ${actual}, and the reference ${expected}, of a capacity of ${capacity}`;
  t.diagnostic(`after settling: ${figures}`);
  assert.ok(reference.outcomes.filter(isCounted).length > 1.5 * capacity, 'there was no overload');
  assert.ok(expected > 0.8 * capacity, `the reference is badly tuned: ${figures}`);
  assert.ok(actual < 1.1 * capacity, `the servers are faster than intended: ${figures}`);
  assert.ok(actual >= (1 - goodputTolerance) * expected, figures);
}

/** Returns a script for a SIP server that sends 100 Trying and then needs this time for each call. */
const work = (ms: number): string => `sl_send_reply("100", "Trying"); usleep(${1_000 * ms});`;

const users = 40;
const accountPage = (_: number, random: () => number): Omit<Arrival, 'atMs'> => ({
  target: '/account?ms=200',
  user: Math.floor(random() * users),
});

/** Returns a workload that sends three times their capacity to two SIP servers of five calls a second each. */
function flood(name: string, detail: string, start: (t: TestContext) => Promise<string>): Workload {
  return {
    name,
    title: `calls arrive at three times the capacity ${detail}`,
    protocol: 'sip',
    start: (t) => pool(2, () => start(t)),
    tuning: `if (!pl_check("${name}", "TAILDROP", "10")) {
      sl_send_reply("503", "Service Unavailable");
      exit;
    }`,
    arrivals: [...arrivals(4, 0, overload.fromMs), ...arrivals(30, overload.fromMs, overload.toMs)],
    patienceMs: 5_000,
    check: (t, sailring, reference) => assertGoodput(t, sailring, reference, 10),
  };
}

/** The short workloads run at different times, which keeps the peak load on the processor low. */
export const workloads: readonly Workload[] = [
  {
    name: 'batch',
    title: 'a batch job with patient clients sends twice the capacity for 10 s',
    protocol: 'http',
    start: (t) => pool(2, () => startWebServer(t, '--workers 2')),
    arrivals: arrivals(20, 17_000, 27_000, () => ({ target: '/convert?ms=400' })),
    patienceMs: 25_000,
    check: (_, sailring, reference) => {
      assert.ok(waitingMax(reference) > 50, 'no queue built up');
      assertAllCompleted(sailring, reference);
    },
  },
  {
    name: 'dependency',
    title: 'a dependency slows from 0.1 s to 3 s while nothing queues',
    protocol: 'http',
    start: (t) => pool(2, () => startWebServer(t, '--threads 200')),
    arrivals: arrivals(40, 0, 17_000, (atMs) => {
      const slowness = Math.min(1, Math.max(0, atMs - 4_000) / 10_000);
      return { target: `/pay?ms=${Math.round(100 + 2_900 * slowness)}` };
    }),
    patienceMs: 15_000,
    check: (_, sailring, reference) => {
      assert.ok(waitingMax(reference) > 100, 'the dependency did not slow down');
      assert.ok(waitingMax(reference) < 400, 'requests waited for a thread');
      assertAllCompleted(sailring, reference);
    },
  },
  {
    name: 'users',
    title: 'logged-in users send twice the capacity and give up after 5 s',
    protocol: 'http',
    start: (t) => pool(2, () => startWebServer(t, '--workers 2')),
    tuning: `cookie server insert indirect dynamic
      dynamic-cookie-key comparison
      default-server maxconn 2
      timeout queue 1s`,
    arrivals: [
      ...Array.from({ length: users }, (_, user) => ({ atMs: 25 * user, target: '/login', user })),
      ...arrivals(8, 3_000, overload.fromMs, accountPage),
      ...arrivals(40, overload.fromMs, overload.toMs, accountPage),
    ],
    patienceMs: 5_000,
    check: (t, sailring, reference) => assertGoodput(t, sailring, reference, 20),
  },
  {
    name: 'downloads',
    title: '550 slow downloads begin at a server with room for 768 connections',
    protocol: 'http',
    start: (t) => pool(1, () => startFileServer(t)),
    arrivals: arrivals(110, 0, 5_000, () => ({ target: '/film', method: 'GET' })),
    patienceMs: 10_000,
    check: (_, sailring, reference) => {
      assert.ok(reference.outcomes.length > 520, 'no peer needed more than 256 connections');
      assertAllCompleted(sailring, reference);
    },
  },
  {
    name: 'interrupted',
    title: 'a batch of slow completions is interrupted and repeated',
    protocol: 'http',
    start: (t) => pool(1, () => startWebServer(t, '--threads 200')),
    arrivals: [
      ...arrivals(4, 18_000, 22_000, () => ({ target: '/complete?ms=300' })),
      ...arrivals(200, 23_000, 23_200, () => ({ target: '/complete?ms=10000', patienceMs: 5_000 })),
      ...arrivals(200, 31_000, 31_200, () => ({ target: '/complete?ms=10000' })),
    ],
    patienceMs: 14_000,
    check: (_, sailring, reference) => {
      const patient = reference.outcomes.filter(({ patienceMs }) => patienceMs === undefined);
      assert.ok(reference.outcomes.length - patient.length > 25, 'no batch was interrupted');
      assertAllCompleted(sailring, reference, patient);
    },
  },
  {
    name: 'dialler',
    title: 'a dialler sends a burst that the servers clear in about 4 s',
    protocol: 'sip',
    start: (t) => pool(2, () => startSipServer(t, work(100))),
    arrivals: [...arrivals(1, 10_000, 40_000), ...arrivals(75, 30_000, 31_000)],
    patienceMs: 15_000,
    check: (_, sailring, reference) => {
      assert.ok(waitingMax(reference) > 40, 'no queue built up');
      assertAllCompleted(sailring, reference);
    },
  },
  {
    name: 'carrier',
    title: "half of the calls meet a carrier's 503, which the servers pass on",
    protocol: 'sip',
    start: async (t) => {
      const { port, dials } = await startCarrier(t);
      const script = `if ($rU == "outside") { t_relay_to_udp("127.0.0.1", "${port}"); exit; }`;
      return { ...(await pool(3, () => startSipServer(t, script))), dials };
    },
    arrivals: arrivals(8, 0, 25_000, (_, random) => ({
      target: random() < 0.5 ? 'outside' : 'inside',
    })),
    patienceMs: 10_000,
    check: (t, sailring, reference) => {
      const { inside, outside } = Object.groupBy(reference.outcomes, ({ target }) => target);
      const [actual, expected] = [sailring.dials!.size, reference.dials!.size];
      const figures = `Sailring dialled the carrier ${actual} times, and the reference ${expected} times`;
      t.diagnostic(figures);
      assert.equal(expected, outside!.length, 'the reference did not dial once for each call');
      assert.ok(outside!.every(({ status }) => status === 503));
      assertAllCompleted(sailring, reference, inside);
      // A 503 does not show whether the server or its carrier is full, so each server gets the call once.
      assert.ok(actual <= sailring.servers.length * expected, figures);
    },
  },
  {
    name: 'small',
    title: 'two of three servers are full most of the time, and the third has room',
    protocol: 'sip',
    start: (t) => {
      const full = `if (!pl_check("calls", "TAILDROP", "1")) {
        t_newtran();
        t_reply("503", "Service Unavailable");
        exit;
      }`;
      return pool(3, (index) => startSipServer(t, index < 2 ? full : ''));
    },
    tuning: 't_on_failure("NEXT_SERVER");',
    arrivals: arrivals(8, 25_000, 45_000, (atMs) => ({ target: String(Math.round(atMs)) })),
    patienceMs: 5_000,
    check: (_, sailring, reference) => {
      const atThird = reference.outcomes.filter(({ server }) => server === reference.servers[2]);
      assert.ok(atThird.length > reference.outcomes.length / 2, 'no server was full');
      assertAllCompleted(sailring, reference);
    },
  },
  {
    name: 'storm',
    title: 'registrations arrive at three times the capacity, beside a few calls',
    protocol: 'sip',
    start: (t) => pool(1, () => startSipServer(t, work(100))),
    // Kamailio passes each second's quota in one burst. The server must clear it well within T1 (RFC 3261
    // section 17.1.2.2), or it spends its time on retransmissions and the reference loses calls.
    tuning: `if (is_method("REGISTER") && !pl_check("storm", "TAILDROP", "5")) {
      sl_send_reply("503", "Service Unavailable");
      exit;
    }`,
    arrivals: [
      ...arrivals(3, 0, 22_000),
      ...arrivals(60, 10_000, 22_000, (atMs) => ({ target: `${atMs}`, method: 'REGISTER' })),
    ],
    patienceMs: 4_000,
    check: (_, sailring, reference) => {
      const calls = (run: Run): Run => ({
        ...run,
        outcomes: run.outcomes.filter(({ method }) => method === undefined),
      });
      assert.ok(completed(reference).length < reference.outcomes.length / 2, 'there was no storm');
      assertAllCompleted(calls(sailring), calls(reference));
    },
  },
  {
    name: 'closed',
    title: 'the only server has a closed port, and callers wait 3 s for their failure',
    protocol: 'sip',
    start: () => pool(1, async () => `127.0.0.1:${await freeUdpPort()}`),
    tuning: 't_set_fr(0, 2000);',
    arrivals: arrivals(2, 0, 30_000),
    patienceMs: 3_000,
    check: (_, sailring, reference) => {
      for (const { outcomes } of [reference, sailring])
        assert.deepEqual(
          outcomes.filter(({ status }) => status < 400),
          [],
        );
    },
  },
  {
    name: 'frozen',
    title: 'a server freezes at low traffic, and callers give up after 4 s',
    protocol: 'sip',
    start: (t) => {
      const freeze = '$var(calls) = $var(calls) + 1; if ($var(calls) == 3) sleep(600);';
      return pool(2, (index) => startSipServer(t, index === 0 ? freeze : ''));
    },
    tuning: 't_set_fr(0, 2000); t_on_failure("NEXT_SERVER");',
    arrivals: arrivals(0.5, 0, 36_000),
    patienceMs: 4_000,
    check: (_, sailring, reference) => {
      for (const { outcomes, servers } of [sailring, reference]) {
        const answered = outcomes.filter(({ server }) => server === servers[0]);
        assert.equal(answered.length, 2, 'the server did not freeze at its third call');
      }
      assertAllCompleted(sailring, reference);
    },
  },
  flood('flood', 'of servers that queue them', (t) => startSipServer(t, work(200))),
  flood('rejecting', 'of servers that respond with 503 when they are late', startRejectingServer),
];
