import assert from 'node:assert/strict';
import { createHash } from 'node:crypto';
import { it, type TestContext } from 'node:test';
import type { KeyDigest } from '../../../../src/base/key-digest.ts';
import { openStore, type StoreConnection } from '../../../../src/host/io/store/open-store.ts';
import type { StoreOptions } from '../../../../src/host/io/store/store-connection.ts';
import type {
  Commit,
  NamedSession,
  Snapshot,
  StoreFaultKind,
} from '../../../../src/sessions/store/driver.ts';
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
 */
export function driverContract(create: (t: TestContext) => Promise<string> | string): void {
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
