import assert from 'node:assert/strict';
import fs from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, it, type TestContext } from 'node:test';
import {
  openDefaultFolder,
  type FolderUser,
} from '../../../../src/host/io/state/default-folder.ts';
import { storedStampSecret } from '../../../../src/host/io/state/secret-file.ts';
import { serializeStateFile } from '../../../../src/host/io/state/state-file.ts';
import { stateHome } from '../../../../src/host/io/state/state-home.ts';

function machine(t: TestContext, isOfUnit = false) {
  const root = fs.mkdtempSync(join(tmpdir(), 'sailring-default-'));
  t.after(() => {
    fs.rmSync(root, { recursive: true });
  });
  const home = { folder: join(root, 'state'), isOfUnit };
  let modifiedSeconds = 1_000;
  const path = (name: string): string => join(root, name);
  /** Replaces a file, as most editors do. */
  const write = (name: string): void => {
    fs.writeFileSync(path('draft'), 'text');
    fs.utimesSync(path('draft'), 0, ++modifiedSeconds);
    fs.renameSync(path('draft'), path(name));
  };
  const start = (name: string | undefined, more: Partial<FolderUser> = {}) =>
    openDefaultFolder(home, {
      ...{ cluster: 'c', peer: 'host', admin: '127.0.0.1:7948', marks: [] },
      ...{ file: name && path(name), ...more },
    });
  const run = async (...args: Parameters<typeof start>): Promise<string> => {
    const folder = await start(...args);
    await folder.release();
    return folder.path;
  };
  write('a');
  return { home, path, write, start, run };
}

type Machine = ReturnType<typeof machine>;

const copy = ({ path }: Machine): void =>
  fs.cpSync(path('a'), path('b'), { preserveTimestamps: true });
const remove = ({ path }: Machine): void => fs.rmSync(path('a'));
const move = ({ path }: Machine): void => fs.renameSync(path('a'), path('b'));
const edit = ({ write }: Machine): void => write('a');
const another = ({ write }: Machine): void => write('b');
const second = { peer: 'second', admin: '127.0.0.1:7958' };

describe('The default data folder', () => {
  for (const [change, steps, name, more, isKept] of [
    ['a restart', [], 'a', {}, true],
    ['an edit of the name and the ports', [edit], 'a', second, true],
    ['a move', [move], 'b', {}, true],
    ['a move to another disk', [copy, remove], 'b', {}, true],
    ['a new host name', [], 'a', { peer: 'renamed' }, true],
    ['a copy', [copy], 'b', {}, false],
    ['another file', [another], 'b', {}, false],
    ['another file after the first was deleted', [remove, another], 'b', {}, false],
    ['another cluster', [edit], 'a', { cluster: 'd' }, false],
    ['another peer of the same file', [], 'a', second, false],
  ] as const)
    it(`is ${isKept ? 'kept' : 'not used'} for ${change}`, async (t) => {
      const site = machine(t);
      const first = await site.run('a');
      for (const step of steps) step(site);
      assert.equal((await site.run(name, more)) === first, isKept);
    });

  it('follows a file that was edited while its peer ran, and leaves its path to a new file', async (t) => {
    const site = machine(t);
    const running = await site.start('a');
    edit(site);
    await running.release();
    move(site);
    assert.equal(await site.run('b'), running.path);
    edit(site);
    assert.notEqual(await site.run('a'), running.path);
  });

  it('follows the servers of a peer without a file', async (t) => {
    const { run } = machine(t);
    const first = await run(undefined, { marks: ['x', 'y'] });
    assert.notEqual(await run(undefined, { marks: ['z'] }), first);
    assert.equal(await run(undefined, { marks: ['w', 'y'] }), first);
  });

  for (const isOfUnit of [false, true])
    it(`differs between peers that start at once, and stays theirs (unit: ${isOfUnit})`, async (t) => {
      const site = machine(t, isOfUnit);
      const peers = [1, 2, 3].map((at) => ({ admin: `127.0.0.${at}:7948` }));
      const folders = await Promise.all(peers.map((peer) => site.start('a', peer)));
      assert.equal(new Set(folders.map(({ path }) => path)).size, 3);
      for (const folder of folders) await folder.release();
      edit(site);
      for (const at of [2, 0, 1]) assert.equal(await site.run('a', peers[at]), folders[at]!.path);
    });

  it('is given to only one of two starts of the same peer', async (t) => {
    const { start } = machine(t);
    const outcomes = await Promise.allSettled([start('a'), start('a')]);
    assert.deepEqual(outcomes.map(({ status }) => status).sort(), ['fulfilled', 'rejected']);
    await assert.rejects(start('a'), /host at 127.0.0.1:7948 is already running as process/u);
  });

  it("is a unit's own folder, unless that holds another peer's state", async (t) => {
    const site = machine(t, true);
    const { folder } = site.home;
    fs.mkdirSync(folder);
    const state = serializeStateFile({ cluster: 'c', peer: 'host' }, Buffer.alloc(0));
    fs.writeFileSync(join(folder, 'cluster-state'), state);
    assert.notEqual(await site.run('a', second), folder);
    assert.equal(await site.run('a'), folder);
    another(site);
    assert.equal(await site.run('b'), folder);
  });

  it("is in the platform's usual place", () => {
    const place = (env: NodeJS.ProcessEnv, platform: NodeJS.Platform = 'linux', home = '/h') =>
      stateHome(env, platform, () => home).folder;
    assert.equal(place({ STATE_DIRECTORY: '/a:/b', XDG_STATE_HOME: '/x' }), '/a');
    assert.equal(place({ XDG_STATE_HOME: '/x' }), '/x/sailring');
    assert.equal(place({ XDG_STATE_HOME: 'x' }), '/h/.local/state/sailring');
    assert.equal(place({}, 'darwin'), '/h/Library/Application Support/sailring');
    assert.throws(() => place({}, 'linux', ''), /no home folder/u);
  });
});

describe('The generated stamp key', () => {
  const [one, other] = ['a'.repeat(43), 'b'.repeat(43)];
  const fail = (): never => assert.fail('the file counts as damaged');

  it('is private, and the same for processes that generate one at once', async (t) => {
    const { folder } = machine(t).home;
    const secrets = await Promise.all(
      [one, other].map((it) => storedStampSecret(folder, it, fail)),
    );
    assert.equal(secrets[0], secrets[1]);
    assert.deepEqual(fs.readdirSync(folder), ['stamp-key']);
    assert.equal(fs.statSync(join(folder, 'stamp-key')).mode & 0o777, 0o600);
  });

  it('is replaced if its file is damaged', async (t) => {
    const { folder } = machine(t).home;
    await storedStampSecret(folder, one, fail);
    fs.truncateSync(join(folder, 'stamp-key'), 30);
    const onDamaged = t.mock.fn();
    assert.equal(await storedStampSecret(folder, other, onDamaged), other);
    assert.equal(onDamaged.mock.callCount(), 1);
    assert.equal(await storedStampSecret(folder, one, fail), other);
  });
});

it('A new default folder names the former one if the file was moved and replaced', async (t) => {
  const host = machine(t);
  const first = await host.run('a');
  move(host);
  host.write('b');
  assert.equal((await host.start('b')).orphan, first);
});

it('A default folder that a peer on another host has locked serves only that peer', async (t) => {
  const { run } = machine(t);
  const first = await run('a');
  const holder = { peer: 'host at 127.0.0.1:7948', pid: 2 ** 30, started: '', place: 'other 1' };
  fs.writeFileSync(join(first, 'in-use'), JSON.stringify(holder));
  assert.notEqual(await run('a', { peer: 'second' }), first);
  assert.equal(await run('a'), first);
});
