import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { seededRandom } from '../../src/testing/seeded-random.ts';
import { coveringRows, includes } from './covering.ts';
import { nameOf, planOf, rowNamed, rowsWithout } from './options.ts';
import { rigOf, simulate } from './play.ts';
import type { Rig } from './rig/rig.ts';
import { SimulatedDeployment, simulatedPremises } from './rig/simulated-deployment.ts';

describe('the covering rows', () => {
  const digits = ['0', '1', '2'];
  const values = { a: digits, b: digits, c: digits, d: digits };
  // Together, the last three exclusions also make the pair a=2, b=2 impossible.
  const excluded = [{ a: '0', d: '1' }, ...digits.map((c) => ({ a: '2', b: '2', c }))];
  const possible = digits
    .flatMap((a) =>
      digits.flatMap((b) => digits.flatMap((c) => digits.map((d) => ({ a, b, c, d })))),
    )
    .filter((row) => !excluded.some((it) => includes(row, it)));
  const pairsOf = (rows: readonly object[]): Set<string> =>
    new Set(
      rows.flatMap((row) =>
        Object.entries(row).flatMap((one, _, all) => all.map((other) => [one, other].join())),
      ),
    );

  it('contain exactly the possible pairs, in few possible rows', () => {
    const rows = coveringRows(values, excluded, 2, seededRandom(1));
    assert.deepEqual(pairsOf(rows), pairsOf(possible));
    assert.ok(rows.every((row) => possible.some((it) => includes(row, it))));
    assert.ok(rows.length <= 13, `${rows.length} rows`);
  });

  it('are the same each time, and can be selected by name', () => {
    assert.deepEqual(rowsWithout().map(nameOf).map(rowNamed), rowsWithout());
    assert.throws(() => rowNamed('caller=trunk,transport=ws'), /no row can have/u);
  });
});

describe('the invariants find', () => {
  const withoutTenant = (rig: Rig): boolean => delete rig.plan.headers.initial['X-Tenant'];
  const planted: Record<string, [play: (rig: Rig) => unknown, violation: RegExp]> = {
    'a call in another pool': [
      (rig) => withoutTenant(rig) && rig.establish(rig.dialIn(1)),
      /^INVITE .* reached p4 in the pool default/u,
    ],
    'a page from another pool': [
      (rig) => withoutTenant(rig) && rig.browser().visit('/page'),
      /^\/page\/1 reached p4 in the pool default/u,
    ],
    'a wrong access log line': [
      async (rig) => {
        await rig.browser().visit('/page');
        Object.assign(rig.deployment.records()[0]!, { instance: 'p9' });
      },
      /^the access log line of \/page\/1 has instance p9/u,
    ],
    'a call that never ends, and its missing record': [
      (rig) => rig.phone().agent.call('sip:user@example.com'),
      /^the overview still counts 1 calls[^]*^the call record of \S+ was written 0 times/mu,
    ],
    'a hold that is left': [(rig) => rig.deployment.joinRoom(1, {}), /still has holds/u],
    'a call without audio': [
      async (rig) => {
        await rig.establish(rig.dialIn(1));
        for (const engine of rig.deployment.engines) engine.crash();
      },
      /the media of phone1 does not reach/u,
    ],
    "a server's address at a phone": [
      async (rig) => {
        const placed = rig.dialIn(1);
        await rig.until('the call rings', () => placed[0]!.call.hasRung === true);
        for (const engine of rig.deployment.engines) engine.crash();
        await rig.establish(placed);
      },
      /^phone1 got 10\.0\.1\.\S+ in the answer/mu,
    ],
    'a media session that is left': [
      (rig) => rig.phone().agent.call('sip:user@example.com'),
      /still has a session/u,
    ],
    'an error in a peer': [
      ({ deployment }) =>
        deployment instanceof SimulatedDeployment &&
        deployment.site.cluster.peer('p1').defects.push('planted'),
      /^an error was logged by p1: 'planted'/u,
    ],
  };
  for (const [name, [plant, violation]] of Object.entries(planted)) {
    it(name, async () => {
      const play = async (rig: Rig): Promise<void> => {
        await plant(rig);
      };
      const { violations } = await simulate(
        rowNamed('pool=named,logs=on,media=anchored'),
        { play },
        1,
      );
      assert.match(violations.join('\n'), violation);
    });
  }

  it('a transaction that is left', async () => {
    const row = rowNamed('simplest');
    const deployment = new SimulatedDeployment(planOf(row, simulatedPremises), 1);
    const rig = rigOf(row, deployment);
    rig.dialIn(1, { behaviour: () => ({}) });
    await rig.pass(1_000);
    assert.match((await deployment.shutDown()).join(), /still has transactions/u);
  });
});
