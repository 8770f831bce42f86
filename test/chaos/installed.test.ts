import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { rowNamed, withScript } from '../scenarios/options.ts';
import { seedsBySuite } from '../support/suite.ts';
import type { History } from './history.ts';
import { installedHistory, nameOfCase } from './installed/histories.ts';
import type { LayoutName } from './installed/layouts.ts';
import { outcomeOf, report } from './play.ts';
import { reasonsOf } from './verdicts.ts';

describe('one fault loses nothing in a layout of init', () => {
  for (const seed of seedsBySuite({ full: 6, release: 18 })) {
    const history = installedHistory(seed);
    it(`${nameOfCase(history)}, seed ${seed}`, async () => {
      const outcome = await outcomeOf(history);
      assert.equal(outcome.outages.length, 1);
      assert.equal(outcome.violations.length, 0, report(outcome));
    });
  }
});

describe('a message that one fault has stranded still arrives', () => {
  for (const [seed, message] of [
    [130, "a trunk's 487 at a peer that has seen neither the INVITE nor the CANCEL"],
    [232, "a TCP phone's 487 in the link to a hung ingress peer"],
    [844, "a TCP server's 487 in the link to a dead ingress peer"],
    [3539, "a WebSocket phone's 487 at a peer that resumes without links"],
    [81, 'an INVITE between two connections in the link to a host that restarts'],
    [1339, 'a REGISTER in the connection to a server that restarts'],
    [10623, 'a call behind the requests that a server has lost with its power'],
    [30309, 'a call to a conference whose former server restarts with its peer'],
    [50379, 'a call to a conference whose former server returns before its peer'],
    [50102, 'the second call of a conference whose first one rang as its peer hung'],
    [53692, 'a call to a conference that has just left its server for a broken link'],
    [53675, 'a call to a conference that rings elsewhere when its former server returns'],
    [10937, 'the second call of a conference that began beyond a broken link'],
  ] as const)
    it(`${message}, seed ${seed}`, async () => {
      const outcome = await outcomeOf(installedHistory(seed));
      assert.equal(outcome.violations.length, 0, report(outcome));
    });
});

describe('one decision of the routing script holds', () => {
  for (const [seed, fault] of [
    [270_123_206, 'a broken link between the two peers that run it'],
    [270_123_279, 'a link that is broken in one direction'],
    [270_123_153, 'a pause of the peer that exceeds the time limit'],
  ] as const)
    it(`despite ${fault}, seed ${seed}`, async () => {
      const history = installedHistory(seed);
      const outcome = await outcomeOf({ ...history, row: withScript(history.row) });
      assert.equal(outcome.violations.length, 0, report(outcome));
    });
});

describe('a stated limit is counted by its name', () => {
  for (const [seed, name] of [
    [424, 'standby-sidecar'],
    [651, 'address-moved'],
  ] as const)
    it(`${name}, seed ${seed}`, async () => {
      const outcome = await outcomeOf(installedHistory(seed));
      assert.deepEqual([outcome.violations, reasonsOf(outcome)], [[], [name]]);
    });
});

describe('a host that stays without power', () => {
  const historyIn = (layout: LayoutName): History => ({
    seed: 1,
    layout,
    row: rowNamed('key=rule'),
    hostCount: 3,
    shutdown: 'drain',
    hasOffice: false,
    busyMs: 8_000,
    faults: [{ index: 0, kind: 'power-cut', atMs: 4_000, forMs: Infinity, target: 0, other: 1 }],
  });

  for (const [layout, excuses] of [
    ['floating', []],
    ['inner', []],
    ['sprayer', ['no-inner-address']],
  ] as const)
    it(`needs the exemptions [${excuses.join()}] in the layout ${layout}`, async () => {
      const outcome = await outcomeOf(historyIn(layout));
      assert.equal(outcome.violations.length, 0, report(outcome));
      assert.deepEqual(reasonsOf(outcome), excuses);
    });

  it('fails the checks if the peers do not send from their floating address', async () => {
    const settings = { sip: { floating: { sendFromInternal: false } } };
    const { violations } = await outcomeOf({ ...historyIn('floating'), settings });
    assert.ok(violations.some(({ kind }) => kind === 'request-fails'));
  });
});
