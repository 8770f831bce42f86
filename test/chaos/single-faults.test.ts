import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { rowNamed } from '../scenarios/options.ts';
import { bySuite, seedsBySuite } from '../support/suite.ts';
import {
  nameOfFault,
  singleFaultHistory,
  singleFaults,
  withJoins,
  withoutWorker,
} from './embedded/histories.ts';
import {
  allKinds,
  divisions,
  engineFaults,
  peerEnds,
  sipBlocks,
  type FaultKind,
} from './faults.ts';
import { describeSite, type History } from './history.ts';
import { outcomeOf, report, simulate } from './play.ts';

/*
 * Plays each fault alone in each layout, and judges the service during it and the state after it. Only what lived in a
 * process that has ended may be lost, as the table in docs/concepts/failures.md says.
 */

const layouts = ['sidecar', 'loopback', 'remote'] as const;
const lengthsMs: Partial<Record<FaultKind, readonly number[]>> = {
  pause: [6_000, 24_000],
  'server-pause': [15_000, 24_000],
  kill: [24_000],
  restart: [1_000],
};
/** A division breaks several links at once, and vanishing callers end their own calls. `chaos.test.ts` plays these. */
const compound: readonly FaultKind[] = [...divisions, ...sipBlocks, 'vanish'];
const faults = allKinds
  .filter((kind) => !compound.includes(kind))
  .flatMap((kind) => (lengthsMs[kind] ?? [8_000]).map((forMs) => ({ kind, forMs })));
/** Each fault meets each of these in one layout, and with three seeds in all layouts. */
const clients = ['transport=udp,sprayer=per-packet', 'transport=tcp,caller=trunk', 'transport=ws'];

function reasonsFor(kind: FaultKind): string[] {
  if (peerEnds.includes(kind)) return ['connection-lost', 'record-lost'];
  return engineFaults.includes(kind) ? ['engine-failed'] : [];
}

async function losesNothing(history: History): Promise<void> {
  const outcome = await simulate(history);
  const { outages, violations } = outcome;
  assert.equal(outages.length, 1);
  const allowed = ['no-loss', ...reasonsFor(outages[0]!.kind)];
  const losses = [...violations, ...outcome.excused.filter((it) => !allowed.includes(it.reason))];
  assert.equal(losses.length, 0, report({ ...outcome, violations: losses }));
}

function historyWith(
  { kind, forMs }: (typeof faults)[number],
  layout: string,
  options: string,
  seed: number,
): History {
  const instances = layout === 'remote' ? layout : 'sidecar';
  const media = engineFaults.includes(kind) ? ',media=anchored' : '';
  const targets = { target: seed % 3, other: (seed + 1) % 3 };
  const clockError = kind.startsWith('clock') && { aheadMs: 300_000 };
  return {
    seed,
    row: rowNamed(`instances=${instances},key=rule,${options}${media}`),
    hostCount: 3,
    isLoopback: layout === 'loopback',
    shutdown: 'handover',
    hasOffice: false,
    isUnprobed: true,
    busyMs: 8_000 + forMs,
    faults: [{ index: 0, kind, forMs, atMs: 6_000, ...targets, ...clockError }],
  };
}

/** The full suite plays each fault in one layout, and the release suite in all. */
const stride = bySuite({ full: layouts.length, release: 1 });

for (const seed of seedsBySuite({ full: 1, release: 3 }))
  for (const [column, layout] of layouts.entries())
    describe(`one fault loses nothing with ${layout} servers and seed ${seed}`, () => {
      for (const [line, fault] of faults.entries()) {
        if (line % stride !== column % stride) continue;
        const { kind, forMs } = fault;
        const client = clients[(seed + column + line) % clients.length]!;
        it(`${kind} for ${forMs} ms, ${client}`, () =>
          losesNothing(historyWith(fault, layout, client, seed)));
        // With connections on both sides, no party retransmits.
        if (kind === 'pause' || kind === 'cut' || kind === 'server-crash')
          it(`${kind} for ${forMs} ms, with TCP to the servers`, () =>
            losesNothing({
              ...historyWith(
                fault,
                layout,
                layout === 'loopback' ? 'transport=ws' : 'transport=tcp',
                seed,
              ),
              serverTransport: 'TCP',
            }));
        if (kind === 'pause' || kind === 'cut' || peerEnds.includes(kind))
          it(`${kind} for ${forMs} ms, with a registered trunk`, () => {
            const options = `transport=${layout === 'remote' ? 'tcp' : 'udp'},caller=account`;
            // Each layout has another target, so one of them is the registrant.
            return losesNothing(historyWith(fault, layout, options, seed + column));
          });
        if (layout === 'sidecar' && (kind === 'pause' || kind === 'restart'))
          it(`${kind} for ${forMs} ms, with worker processes`, () =>
            losesNothing(historyWith(fault, layout, `${client},workers=2`, seed)));
      }
    });

describe('one fault loses no write and no call of an embedded module', () => {
  const lineCount = singleFaults.length;
  const rareSeeds = [
    171, // A request waits in the admission queue for a host that has lost power.
    10047, // A session gets its first write while one of two peers drains.
    10190, // A peer stops while a request that it has forwarded is open.
    10276, // A peer resumes and begins a session that its successor has begun too.
    20069, // Without the gate, a primary that resumes ends a leg for the second time.
    20104, // Without the gate, a BYE fails after a restart.
    30187, // A late ACK belongs to a transaction whose instance has restarted.
    30214, // The 2xx to a re-INVITE reaches a side of a partition that has no copy of the call.
    40174, // A handler from the time of a partition begins a session that the other side has.
    40198, // A call takes its session back while a handler runs at the other instance.
    50236, // A CANCEL fails over while its call rings at a paused peer.
    50296, // A BYE reaches a peer whose restart the replicas have not noticed.
    60235, // A peer that has just started finds a primary to which it has no link yet.
  ];
  for (const history of [
    ...seedsBySuite({ full: lineCount, release: 6 * lineCount }).map(singleFaultHistory),
    singleFaultHistory(52), // A CANCEL fails over to a peer that keeps no copy of the paused peer's ringing calls.
    singleFaultHistory(5038), // Each side of a partition gives a shared record another first routing key.
    singleFaultHistory(80081), // A session begins elsewhere while the peer of its WebSocket is paused.
    singleFaultHistory(80158), // A lease from a partition leads to an instance without a replica.
    singleFaultHistory(4600036), // A resumed primary accepts a cancelled call, and then loses its session.
    singleFaultHistory(4800113), // The write of a resumed primary's alarm loses against a request at its successor.
    singleFaultHistory(5300134), // A former primary replies to a `drop` order with an outdated entry, and stays a replica.
    ...bySuite({ full: rareSeeds.slice(-4), release: rareSeeds })
      .map(singleFaultHistory)
      .map(withoutWorker),
    ...seedsBySuite({ full: 6, release: 2 * lineCount })
      .map(singleFaultHistory)
      .map(withJoins),
  ]) {
    it(`${nameOfFault(history.faults[0]!)}, ${describeSite(history)}`, async () => {
      const outcome = await outcomeOf(history);
      assert.equal(outcome.outages.length, 1);
      assert.equal(outcome.violations.length, 0, report(outcome));
    });
  }

  // An alarm fires at least once. Here the report of a peer's death arrives just after it has resumed and begun one.
  it('loses no write if a resumed primary finishes an alarm that its successor repeats', async () => {
    const history = singleFaultHistory(80129);
    const outcome = await outcomeOf({
      ...history,
      faults: [{ ...history.faults[0]!, atMs: 2_970 }],
    });
    const kinds = new Set(outcome.violations.map(({ kind }) => kind));
    assert.deepEqual([...kinds], ['alarm-repeated'], report(outcome));
  });
});

describe('one fault loses nothing with a further client', () => {
  for (const [kind, layout, client] of [
    ['restart', 'loopback', clients[2]!],
    ['power-cut', 'remote', clients[0]!],
  ] as const) {
    const fault = faults.find((it) => it.kind === kind)!;
    it(`${kind} with ${layout} servers, ${client}`, () =>
      losesNothing(historyWith(fault, layout, client, 1)));
  }
});

describe('a stall of all servers loses nothing', () => {
  for (const [column, layout] of layouts.entries())
    for (const client of bySuite({ full: [clients[(column + 2) % 3]!], release: clients }))
      it(`with ${layout} servers, ${client}`, () =>
        losesNothing(historyWith({ kind: 'servers-pause', forMs: 12_000 }, layout, client, 1)));
});

/** To save time, the full suite plays one of these in each layout. They take a host, take a server, or make a live server seem dead. */
const againstPoints: readonly FaultKind[] = ['power-cut', 'server-crash', 'server-pause'];

for (const [column, layout] of layouts.entries())
  describe(`one fault loses no call with a resume point with ${layout} servers`, () => {
    const played = bySuite({
      full: [faults.find(({ kind }) => kind === againstPoints[column])!],
      release: faults,
    });
    for (const fault of played) {
      const client = clients[(column + faults.indexOf(fault)) % clients.length]!;
      const history = historyWith(fault, layout, `${client},lostCalls=recover`, 1 + column);
      it(`${fault.kind} for ${fault.forMs} ms, ${client}`, () =>
        // Only a probe finds the calls of a server that is back within seconds.
        losesNothing({ ...history, hasResumePoints: true, isUnprobed: false }));
    }
  });

for (const [column, layout] of layouts.entries())
  describe(`one fault loses nothing at the border with ${layout} servers`, () => {
    const ofPeers = faults.filter(({ kind }) => ['pause', 'cut', ...peerEnds].includes(kind));
    const client = layout === 'remote' ? 'transport=tcp' : 'sprayer=per-packet';
    const options = `${client},caller=trunk,duration=limited,topology=hidden,knownBy=password`;
    for (const fault of bySuite({ full: [ofPeers[column]!], release: ofPeers }))
      it(`${fault.kind} for ${fault.forMs} ms`, () =>
        losesNothing(historyWith(fault, layout, options, 1 + column)));
  });

/** The histories in which a fault strikes at a moment that the first seeds miss. */
const rareMoments: readonly (readonly [name: string, History])[] = [
  ['the first INVITE of a conference waits in a paused peer', longPause(24)],
  ['no party repeats that INVITE', { ...longPause(24), serverTransport: 'TCP' }],
  ['a cancelled call is answered in a pause', { ...longPause(55), serverTransport: 'TCP' }],
  [
    'a 487 on a connection finds its ingress peer paused',
    historyWith({ kind: 'pause', forMs: 6_000 }, 'remote', 'transport=tcp,caller=account', 12),
  ],
  [
    'a registration is due when its former registrant resumes',
    historyWith({ kind: 'pause', forMs: 6_000 }, 'sidecar', 'caller=account', 5),
  ],
  [
    'the CANCEL of a waiting call enters at a restarted peer',
    historyWith({ kind: 'kill', forMs: 24_000 }, 'loopback', 'caller=account', 13),
  ],
  [
    'a server calls a phone through a peer that is still joining',
    historyWith({ kind: 'power-cut', forMs: 8_000 }, 'remote', 'transport=ws', 19),
  ],
  [
    'a conference begins elsewhere while an INVITE waits',
    historyWith({ kind: 'kill', forMs: 24_000 }, 'loopback', 'caller=account', 30),
  ],
  [
    'a WebSocket takes the routing key of a waiting INVITE',
    historyWith({ kind: 'pause', forMs: 24_000 }, 'loopback', 'caller=account', 13),
  ],
];

function longPause(seed: number): History {
  return historyWith({ kind: 'pause', forMs: 24_000 }, 'loopback', 'transport=ws', seed);
}

for (const [name, history] of rareMoments)
  it(`nothing is lost if ${name}`, () => losesNothing(history));
