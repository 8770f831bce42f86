import assert from 'node:assert/strict';
import { createHash } from 'node:crypto';
import { it, type TestContext } from 'node:test';
import type { KeyDigest } from '../../../../src/base/key-digest.ts';
import { storeDriverLimits } from '../../../../src/host/io/store/limits.ts';
import { openStore, type StoreConnection } from '../../../../src/host/io/store/open-store.ts';
import type { StoreOptions } from '../../../../src/host/io/store/store-connection.ts';
import type {
  Commit,
  NamedSession,
  Snapshot,
  StoreFaultKind,
} from '../../../../src/sessions/store/driver.ts';
import { tagOfPool } from '../../../../src/protocol/ring/index.ts';
import { StoreFault } from '../../../../src/sessions/store/driver.ts';

export const keyOf = (text: string): KeyDigest => text as KeyDigest;

export function commitOf(
  key: string,
  from: string,
  to: string,
  more: Partial<Commit> = {},
): Commit {
  return {
    ...{ key: keyOf(key), name: undefined, from, to, changes: [['n', `"${to}"`]], receipts: [] },
    ...{ wakeUnixMs: undefined, isEmpty: false, atUnixMs: 1_000, ...more },
  };
}

export async function opened(
  t: TestContext,
  store: string,
  options?: StoreOptions,
): Promise<StoreConnection> {
  const driver = await openStore(store, options);
  t.after(() => driver.close());
  return driver;
}

export async function snapshotOf(driver: StoreConnection, key: string): Promise<Snapshot> {
  const [loaded] = await driver.load([{ key: keyOf(key), known: undefined, receipts: [] }]);
  return loaded!.snapshot!;
}

export function fails(work: Promise<unknown>, kind: StoreFaultKind, text: RegExp): Promise<void> {
  return assert.rejects(work, (fault: unknown) => {
    assert.ok(fault instanceof StoreFault);
    assert.match(fault.message, text);
    assert.equal(fault.kind, kind, fault.message);
    return true;
  });
}

/** Checks the content of the stores in `test/fixtures/stored/sessions-1.0.0`, and writes to it. */
export async function checkFixture(driver: StoreConnection): Promise<void> {
  const stored = { version: 'v1', name: 'alice', entries: [['balance', '500']] };
  assert.deepEqual(await snapshotOf(driver, 'k'), stored);
  assert.deepEqual(await driver.load([{ key: keyOf('k'), known: 'v1', receipts: ['r'] }]), [
    { snapshot: undefined, receipts: ['r'] },
  ]);
  assert.deepEqual(await driver.due(9_000, undefined, 9), [{ key: 'k', wakeUnixMs: 5_000 }]);
  assert.deepEqual(await driver.list('al', undefined, 9), [{ key: 'k', name: 'alice' }]);
  assert.deepEqual(await driver.pools(), [{ tag: '', name: 'default', isLatest: false }]);
  // The last use of such a session is unknown, so it is idle since the upgrade.
  assert.deepEqual(await driver.idle('', Date.now() - 3_600_000, undefined, 9), []);
  assert.equal((await driver.idle('', Date.now() + 1, undefined, 9))[0]?.key, 'k');
  assert.deepEqual(await driver.commit([commitOf('k', 'v1', 'v2')]), [undefined]);
}

/** A text that no compression shortens enough for an index entry. */
const long = Array.from({ length: 200 }, (_, at) =>
  createHash('sha256').update(String(at)).digest('base64'),
).join('');

const oddTexts = ['', '\0', '\ud800', '\ud801', 'a"b\\', "'; --", 'é😀', 'A', 'a', long];

/**
 * The tests that each driver must pass.
 *
 * @param create returns the address of a store that does not exist yet
 * @param query runs a query of an operator
 */
export function driverContract(
  create: (t: TestContext) => Promise<string> | string,
  query?: (store: string, sql: string) => Promise<object[]> | object[],
): void {
  const fresh = async (t: TestContext): Promise<StoreConnection> => opened(t, await create(t));

  it('loads what was committed, and nothing if the version is known', async (t) => {
    const driver = await fresh(t);
    assert.deepEqual(await snapshotOf(driver, 'k'), { version: '', name: undefined, entries: [] });
    const changes = [['n', null] as const, ['m', 'null'] as const];
    await driver.commit([commitOf('k', '', 'v1', { name: 'alice', receipts: ['r1'] })]);
    await driver.commit([commitOf('k', 'v1', 'v2', { changes, receipts: ['r2', 'r2'] })]);
    const loads = [
      { key: keyOf('k'), known: 'v1', receipts: ['r3', 'r2'] },
      { key: keyOf('other'), known: '', receipts: ['r1'] },
      { key: keyOf('k'), known: 'v2', receipts: ['r1'] },
    ];
    assert.deepEqual(await driver.load(loads), [
      { snapshot: { version: 'v2', name: 'alice', entries: [['m', 'null']] }, receipts: ['r2'] },
      { snapshot: undefined, receipts: [] },
      { snapshot: undefined, receipts: ['r1'] },
    ]);
    assert.deepEqual([await driver.load([]), await driver.commit([])], [[], []]);
  });

  it('accepts a repeated commit, and returns the present state for a stale one', async (t) => {
    const driver = await fresh(t);
    for (const commit of [commitOf('a', '', 'v1'), commitOf('a', 'v1', 'v2')])
      for (let count = 0; count < 2; count++)
        assert.deepEqual(await driver.commit([commit]), [undefined]);
    const present = { version: 'v2', name: undefined, entries: [['n', '"v2"']] };
    const stale = commitOf('a', 'v1', 'x', { receipts: ['r'] });
    assert.deepEqual(
      await driver.commit([stale, commitOf('b', '', 'y'), commitOf('c', 'v', 'z')]),
      [present, undefined, { version: '', name: undefined, entries: [] }],
    );
    assert.deepEqual(await driver.commit([commitOf('a', '', 'x')]), [present]);
    const [loaded] = await driver.load([{ key: stale.key, known: undefined, receipts: ['r'] }]);
    assert.deepEqual(loaded, { snapshot: present, receipts: [] });
  });

  it('treats large batches of first commits and of loads like single ones, also if some meet a row', async (t) => {
    const batchOf = (prefix: string): Commit[] =>
      Array.from({ length: storeDriverLimits.bulkSessionsMin }, (_, at) => {
        const name = oddTexts[at % oddTexts.length]!;
        return commitOf(`${prefix}${100 + at}`, '', `${prefix}v${at}`, {
          name: at === 0 ? undefined : name,
          changes:
            at === 1
              ? []
              : [
                  [name, `${at}`],
                  ['gone', null],
                ],
          isEmpty: at === 1,
          ...(at % 2 === 0 ? { wakeUnixMs: at } : { idleSinceUnixMs: at }),
        });
      });
    const batches = [
      batchOf('a'),
      batchOf('a'),
      [commitOf('a100', '', 'other'), ...batchOf('b')],
      [...batchOf('c'), commitOf('c131', '', 'twice')],
      [...batchOf('d'), commitOf('e', 'v', 'stale')],
      [...batchOf('f'), commitOf('g', '', 'v', { receipts: ['r'] })],
    ];
    const loads = batches.flat().map(({ key }) => ({ key, known: undefined, receipts: [] }));
    const resultsOf = async (divide: <Item>(all: Item[]) => Item[][]): Promise<unknown[]> => {
      const driver = await fresh(t);
      const results: unknown[] = [];
      for (const part of batches.flatMap(divide)) results.push(...(await driver.commit(part)));
      for (const part of divide(loads)) results.push(...(await driver.load(part)));
      return [
        ...results,
        await driver.load(loads.map((load) => ({ ...load, receipts: ['r'] }))),
        await driver.list('', undefined, 999),
        await driver.due(999, undefined, 999),
        await driver.idle('', 999, undefined, 999),
        await driver.prune(9_000, 999),
      ];
    };
    assert.deepEqual(
      await resultsOf((all) => [all]),
      await resultsOf((all) => all.map((it) => [it])),
    );
  });

  it('refuses a commit whose receipt an earlier one has stored', async (t) => {
    const driver = await fresh(t);
    const first = commitOf('k', '', 'v1', { receipts: ['r'] });
    for (const commit of [first, first, commitOf('other', '', 'v1', { receipts: ['r'] })])
      assert.deepEqual(await driver.commit([commit]), [undefined]);
    const present = await snapshotOf(driver, 'k');
    const second = commitOf('k', 'v1', 'v2', { receipts: ['new', 'r'] });
    assert.deepEqual(await driver.commit([second]), [present]);
    assert.deepEqual(await snapshotOf(driver, 'k'), present);
  });

  it('keeps any text as a name, a value or a receipt', async (t) => {
    const driver = await fresh(t);
    const changes = oddTexts.map((text) => [text, JSON.stringify(text)] as const);
    const named = oddTexts.map((name, at) => commitOf(`n${at}`, '', 'v', { name }));
    const receipts = oddTexts.filter((text) => text !== '\ud801');
    await driver.commit([commitOf('k', '', 'v', { changes, receipts }), ...named]);
    const [loaded] = await driver.load([{ key: keyOf('k'), known: '', receipts: oddTexts }]);
    assert.deepEqual(new Map(loaded!.snapshot!.entries), new Map(changes));
    assert.deepEqual(loaded!.receipts, receipts);
    for (const { key, name = '' } of named.slice(1))
      assert.deepEqual(await driver.list(name, undefined, 1), [{ key, name }]);
  });

  it('returns entries in the order of their names', async (t) => {
    const driver = await fresh(t);
    const entries = ['10', '9', 'B', 'a', 'b', 'é'].map((name) => [name, '1'] as const);
    await driver.commit([commitOf('k', '', 'v', { changes: entries.toReversed() })]);
    assert.deepEqual((await snapshotOf(driver, 'k')).entries, entries);
  });

  it('lets exactly one of several processes win, also when they create the store', async (t) => {
    const store = await create(t);
    const drivers = await Promise.all([1, 2, 3, 4].map(() => opened(t, store)));
    let version = '';
    for (let round = 0; round < 10; round++) {
      const batchOf = (at: number): Commit[] =>
        ['a', 'b'].map((key) => commitOf(key, version, `${round}-${at}`));
      const results = await Promise.all(drivers.map((it, at) => it.commit(batchOf(at))));
      const stored = await snapshotOf(drivers[0]!, 'b');
      ({ version } = stored);
      assert.deepEqual(
        results,
        drivers.map((_, at) =>
          Array.from('ab', () => (version.endsWith(`-${at}`) ? undefined : stored)),
        ),
      );
    }
  });

  it('pages through the due sessions', async (t) => {
    const driver = await fresh(t);
    const times = { a: 30, b: 10, c: 10, d: 31, e: undefined, f: 5 };
    await driver.commit(
      Object.entries(times).map(([key, wakeUnixMs]) => commitOf(key, '', 'v', { wakeUnixMs })),
    );
    await driver.commit([commitOf('f', 'v', 'w')]);
    const [first] = await driver.due(30, undefined, 1);
    assert.deepEqual({ ...first }, { key: 'b', wakeUnixMs: 10 });
    const rest = await driver.due(30.5, first, 9);
    assert.deepEqual(
      rest.map(({ key }) => key),
      ['c', 'a'],
    );
  });

  it('pages through the idle sessions of one pool', async (t) => {
    const driver = await fresh(t);
    const tag = tagOfPool('billing');
    const times = { a: 30, b: 10, c: 10, d: 31, e: undefined, f: 5, g: 5, [`${tag}x`]: 1 };
    await driver.commit(
      Object.entries(times).map(([key, idleSinceUnixMs]) =>
        commitOf(key, '', 'v', { idleSinceUnixMs }),
      ),
    );
    await driver.commit([
      commitOf('f', 'v', 'w'),
      commitOf('g', 'v', 'w', { idleSinceUnixMs: 40 }),
    ]);
    const [first] = await driver.idle('', 30, undefined, 1);
    assert.deepEqual({ ...first }, { key: 'b', sinceUnixMs: 10 });
    const pages = [await driver.idle('', 30, first, 9), await driver.idle(tag, 30, undefined, 9)];
    assert.deepEqual(
      pages.map((page) => page.map(({ key }) => key)),
      [['c', 'a'], [`${tag}x`]],
    );
  });

  it('ends a reply at its limit, and applies nothing after that', async (t) => {
    const driver = await fresh(t);
    const keys = Array.from('abcd');
    const changes = [['n', JSON.stringify('x'.repeat(600_000))] as const];
    await driver.commit(keys.slice(0, 3).map((key) => commitOf(key, '', 'v', { changes })));
    const loads = keys.map((key) => ({ key: keyOf(key), known: undefined, receipts: [] }));
    assert.equal((await driver.load(loads)).length, 2);
    assert.equal((await driver.commit(keys.map((key) => commitOf(key, '', 'w')))).length, 2);
    assert.equal((await snapshotOf(driver, 'd')).version, '');
  });

  it('counts the batches of each writer, also repeated ones', async (t) => {
    const driver = await fresh(t);
    for (const writer of ['p1', 'p2', 'p1']) await driver.commit([commitOf('k', '', 'v')], writer);
    assert.deepEqual(
      await Promise.all(['p1', 'p2', 'p3'].map((it) => driver.countOf(it))),
      [2, 1, 0],
    );
  });

  it('lists the pools that have sessions, with the names that their peers have recorded', async (t) => {
    const driver = await fresh(t);
    const [billing, chat, left] = ['billing', 'chat', 'left'].map(tagOfPool) as [
      string,
      string,
      string,
    ];
    assert.deepEqual(await driver.pools('billing'), []);
    const keys = [`${billing}a`, `${billing}b`, `${chat}a`];
    await driver.commit(keys.sort().map((key) => commitOf(key, '', 'v')));
    await driver.commit([commitOf(`${left}a`, '', 'v', { changes: [], isEmpty: true })]);
    const names = async () =>
      Object.fromEntries((await driver.pools()).map(({ tag, name }) => [tag, name]));
    assert.deepEqual(await names(), { [billing]: 'billing', [chat]: undefined });
    await driver.commit([commitOf('zz', '', 'v')]);
    assert.deepEqual(await names(), { [billing]: 'billing', [chat]: undefined, '': 'default' });
    for (const used of ['default', 'chat', 'billing', 'billing', 'left']) {
      const latest = (await driver.pools(used)).filter(({ isLatest }) => isLatest);
      assert.deepEqual(
        latest.map(({ name }) => name),
        used === 'left' ? [] : [used],
      );
    }
  });

  it('says that it has created a store only if it has', async (t) => {
    const store = await create(t);
    const created = t.mock.fn();
    for (const driver of [
      await opened(t, store, { created }),
      await opened(t, store, { created }),
    ]) {
      await driver.check();
      await driver.check();
      assert.equal(created.mock.callCount(), 1);
    }
  });

  if (query !== undefined)
    it("shows a module's values in the view sailring_values, whatever their names", async (t) => {
      const store = await create(t);
      const driver = await opened(t, store);
      const entries = {
        ...{
          'v:balance': '5',
          'v:a"b\\u0000': '"text"',
          'v:later': '1',
          't:later': '9000000000000',
        },
        ...{ 'v:expired': '1', 't:expired': '1', 'w:alarm': '[1]', 'v:sailring:cookie': '"blank"' },
      };
      const digest = `${tagOfPool('billing')}a`;
      const odd = oddTexts.map(
        (text) => [`v:${text}`, JSON.stringify({ [text]: text + text })] as const,
      );
      await driver.pools('billing');
      await driver.commit([
        commitOf('cookie', '', 'v', { changes: [['v:n', '2']] }),
        commitOf('odd', '', 'v', { name: '\0\ud800', changes: odd }),
        commitOf(digest, '', 'v', { name: 'é"', changes: Object.entries(entries) }),
      ]);
      const columns = 'pool, digest, session, name, CAST(value AS text) AS value';
      const rows = await query(
        store,
        `SELECT ${columns} FROM sailring_values ORDER BY digest, name`,
      );
      assert.deepEqual(
        rows.map((row) => Object.values(row) as unknown[]).filter(([, key]) => key !== 'odd'),
        [
          ['default', 'cookie', null, 'n', '2'],
          ['billing', digest, 'é"', 'a"b\\u0000', '"text"'],
          ['billing', digest, 'é"', 'balance', '5'],
          ['billing', digest, 'é"', 'later', '1'],
        ],
      );
      assert.equal(rows.length, 4 + odd.length);
      await assert.rejects(async () => query(store, 'DELETE FROM sailring_values'), /view/u);
    });

  it('pages through the sessions with entries, by name and then by key', async (t) => {
    const driver = await fresh(t);
    const names = { a: 'bob', b: 'al_', c: undefined, d: 'alé', e: 'Al', f: undefined, g: 'al' };
    await driver.commit([
      ...Object.entries(names).map(([key, name]) => commitOf(key, '', 'v', { name })),
      commitOf('h', '', 'v', { name: 'alone', changes: [], isEmpty: true }),
    ]);
    const keysWith = async (prefix: string, after?: NamedSession): Promise<string> => {
      const [row] = await driver.list(prefix, after, 1);
      return row === undefined ? '' : `${row.key}${await keysWith(prefix, row)}`;
    };
    assert.deepEqual(await Promise.all(['', 'al', 'a%', 'z'].map((it) => keysWith(it))), [
      'cfegbda',
      'gbd',
      '',
      '',
    ]);
  });

  it('prunes only old receipts and rows that are still empty', async (t) => {
    const driver = await fresh(t);
    const emptied = { changes: [], isEmpty: true };
    await driver.commit([
      ...['a', 'b', 'refilled'].map((key) => commitOf(key, '', 'v', emptied)),
      commitOf('used', '', 'v', { receipts: ['old'] }),
      commitOf('young', '', 'v', { ...emptied, receipts: ['new'], atUnixMs: 2_000 }),
    ]);
    await driver.commit([commitOf('refilled', 'v', 'w')]);
    const counts = [];
    for (let round = 0; round < 3; round++) counts.push(await driver.prune(2_000, 1));
    assert.deepEqual(counts, [2, 1, 0]);
    const keys = ['a', 'refilled', 'used', 'young'].map(keyOf);
    const left = await driver.load(
      keys.map((key) => ({ key, known: 'x', receipts: ['old', 'new'] })),
    );
    assert.deepEqual(
      left.map(({ snapshot, receipts }) => [snapshot!.version, ...receipts].join()),
      ['', 'w', 'v', 'v,new'],
    );
  });

  it('keeps the latest token of each peer, and its data after it is closed', async (t) => {
    const store = await create(t);
    const first = await opened(t, store);
    await first.register('p1', 'old');
    await first.register('p2', 'two');
    await first.close();
    await fails(first.check(), 'unreachable', /closed/u);
    const tokens = await (await opened(t, store, { mustExist: true })).register('p1', 'new');
    assert.deepEqual(Object.fromEntries(tokens), { p1: 'new', p2: 'two' });
  });

  it('creates nothing if the store must exist', async (t) => {
    const store = await create(t);
    for (let count = 0; count < 2; count++)
      await fails((await opened(t, store, { mustExist: true })).check(), 'unfit', /./u);
  });

  it('applies nothing of a batch that the database rejects, and does not quote it', async (t) => {
    const driver = await fresh(t);
    const bad = commitOf('b', '', 'private', { key: null as unknown as KeyDigest });
    await fails(driver.commit([commitOf('a', '', 'v'), bad]), 'data', /^(?!.*private)/u);
    assert.equal((await snapshotOf(driver, 'a')).version, '');
  });
}
