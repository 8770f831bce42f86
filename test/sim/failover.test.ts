import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { seededRandom } from '../../src/testing/seeded-random.ts';
import { bySuite } from '../support/suite.ts';
import { FailoverRun, scenariosOf, type Fault, type Scenario } from './failover.ts';
import { clientTransports } from './site/peer-sockets.ts';

/*
 * Each run places one call between strict user agents through three peers. Its first target usually fails, and the call is then
 * answered or cancelled. At most one more fault hits it: one datagram is lost, or one peer dies after any one step.
 *
 * In every run:
 * - the call is never established at two callees, the caller never receives a Retry-After, and no peer throws;
 * - a caller that is alive does not wait for ever;
 * - no callee is left ringing, with the exceptions below.
 *
 * Unless a peer dies, also:
 * - the caller receives 200 from exactly one callee, or 487 if it cancels;
 * - that callee receives the ACK and the BYE, and no other callee stays in the call.
 *
 * After a peer has died, a callee may ring on only where no peer that is alive can know that the caller has gone:
 * - the caller was a sidecar server that died with its peer;
 * - the caller received no final response, and no CANCEL of it reached a surviving peer. Either it had no provisional
 *   response and was not allowed to send one (RFC 3261 section 9.1), or it sent one only to the peer that died;
 * - the callee is a late target that the dead peer had given up, or that responded only on that peer's connection;
 * - the host died in the instant of a failover, after the INVITE had left it and before its report to the other peers.
 *
 * By default each scenario runs with a sample of its faults. `SAILRING_FAILOVER_SEEDS=N` runs every fault for N seeds,
 * which takes some minutes for each seed. `SAILRING_SEED=N` does so for one seed.
 */

const only = process.env['SAILRING_SEED'];
const count = process.env['SAILRING_FAILOVER_SEEDS'];
const isExhaustive = only !== undefined || count !== undefined;
const seeds =
  only === undefined
    ? Array.from({ length: Number(count ?? 1) }, (_, index) => index + 1)
    : [Number(only)];
/** The full suite plays each scenario with one of the two transports towards the servers, and the release suite with both. */
const stride = isExhaustive ? 1 : bySuite({ full: 2, release: 1 });

function check(scenario: Scenario, fault: Fault, seed: number): FailoverRun {
  const run = new FailoverRun(scenario, fault);
  if (run.violations.length > 0) assert.fail(`SAILRING_SEED=${seed}: ${run.report}`);
  return run;
}

/** Returns one fault, which is a death in two of three scenarios. */
function sample(faults: readonly Fault[], seed: number): Fault[] {
  const random = seededRandom(seed);
  const isLoss = random() < 1 / 3 && faults.some(({ kind }) => kind === 'loss');
  const group = faults.filter(({ kind }) => kind === (isLoss ? 'loss' : 'kill'));
  return [group[Math.floor(random() * group.length)]!];
}

const rareRuns: readonly [title: string, Scenario, Fault][] = [
  [
    'cancels a call that has failed over, although the responses go to the peer with a retransmission',
    {
      direction: 'incoming',
      outside: 'UDP',
      inside: 'UDP',
      firstTarget: '503',
      servers: 'remote',
      ending: 'cancel',
      seed: 446212191,
    },
    { kind: 'loss', datagram: 4 },
  ],
  [
    'cancels an abandoned target whose only provisional response is lost',
    {
      direction: 'outgoing',
      outside: 'UDP',
      inside: 'TCP',
      firstTarget: 'late',
      servers: 'sidecar',
      ending: 'cancel',
      seed: 492494171,
    },
    { kind: 'loss', datagram: 9 },
  ],
  [
    'cancels the ringing target although a copy of the INVITE waits at another peer',
    {
      direction: 'outgoing',
      outside: 'TCP',
      inside: 'UDP',
      firstTarget: 'refusing',
      servers: 'remote',
      ending: 'cancel-elsewhere',
      seed: 91477949,
    },
    { kind: 'kill', peer: 'p3', death: 'host', afterHops: 5 },
  ],
  [
    "does not end a ringing call with the 503 of a dead peer's first target",
    {
      direction: 'outgoing',
      outside: 'TCP',
      inside: 'UDP',
      firstTarget: '503',
      servers: 'remote',
      ending: 'cancel',
      seed: 784137254,
    },
    { kind: 'kill', peer: 'p1', death: 'host', afterHops: 2 },
  ],
  [
    "does not end a ringing call with the 487 of a dead peer's first target",
    {
      direction: 'outgoing',
      outside: 'UDP',
      inside: 'UDP',
      firstTarget: 'late',
      servers: 'remote',
      ending: 'cancel',
      seed: 513960292,
    },
    { kind: 'kill', peer: 'p1', death: 'process', afterHops: 15 },
  ],
];

describe('the cluster, in runs that a sample would rarely include', () => {
  for (const [title, scenario, fault] of rareRuns) {
    it(title, () => {
      const run = new FailoverRun(scenario, fault);
      assert.deepEqual(run.violations, [], run.report);
    });
  }
});

for (const direction of ['incoming', 'outgoing'] as const) {
  describe(`${direction} calls with failover, CANCEL, loss and a dying peer`, () => {
    // A peer cannot open a WebSocket, so no carrier is called over one.
    const transports = clientTransports.filter((it) => direction === 'incoming' || it !== 'WS');
    for (const [line, outside] of transports.entries()) {
      for (const [column, inside] of (['UDP', 'TCP'] as const).entries()) {
        it(`end cleanly with ${outside} outside and ${inside} towards the servers`, () => {
          for (const seed of seeds) {
            const all = scenariosOf({ direction, outside, inside }, seed);
            for (const scenario of all.filter((_, at) => (at + line + column) % stride === 0)) {
              const { faults } = check(scenario, { kind: 'none' }, seed);
              const chosen = isExhaustive ? faults : sample(faults, scenario.seed);
              for (const fault of chosen) check(scenario, fault, seed);
            }
          }
        });
      }
    }
  });
}
