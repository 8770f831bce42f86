import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { rowNamed } from '../scenarios/options.ts';
import { bySuite } from '../support/suite.ts';
import type { FaultKind } from './faults.ts';
import { report, simulate } from './play.ts';

/* Plays each fault alone. Only what lived in a process that has ended may be lost. */

const allowed = ['connection-lost', 'record-lost'];
const faults: readonly [FaultKind, forMs: number][] = [
  ['pause', 6_000],
  ['pause', 30_000],
  ['restart', 1_000],
  ['kill', 30_000],
  ['server-pause', 15_000],
  ['server-pause', 30_000],
  ['cut', 12_000],
  ['one-way-cut', 12_000],
];
const transports = bySuite({ quick: ['udp'], full: ['udp'], release: ['udp', 'tcp'] });

for (const instances of ['sidecar', 'remote'])
  for (const transport of transports)
    describe(`with ${instances} servers and ${transport}, one fault loses nothing`, () => {
      const row = rowNamed(`instances=${instances},transport=${transport},key=rule`);
      for (const [kind, forMs] of bySuite({
        quick: faults.slice(0, 1),
        full: faults,
        release: faults,
      }))
        it(`${kind} for ${forMs} ms`, async () => {
          const fault = { index: 0, kind, forMs, atMs: 6_000, target: 1, other: 2 };
          const site = {
            row,
            hostCount: 3,
            shutdown: 'drain',
            hasOffice: false,
            isUnprobed: true,
          } as const;
          const outcome = await simulate({
            ...site,
            seed: 1,
            busyMs: 8_000 + forMs,
            faults: [fault],
          });
          assert.equal(outcome.outages.length, 1);
          assert.equal(outcome.violations.length, 0, report(outcome, 'single-faults.test.ts'));
          const hasEnded = kind === 'restart' || kind === 'kill';
          assert.deepEqual(
            [...outcome.excuses].filter((it) => !(hasEnded && allowed.includes(it))),
            [],
          );
        });
    });
