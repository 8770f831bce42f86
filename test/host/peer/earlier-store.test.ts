import assert from 'node:assert/strict';
import fs from 'node:fs';
import { dirname, join } from 'node:path';
import { describe, it, type TestContext } from 'node:test';
import { loadConfig, storeOf } from '../../../src/host/config/index.ts';
import { openPeerData, withPeerData } from '../../../src/host/peer/peer-data.ts';
import { temporaryTree } from '../../support/file-tree.ts';

interface Keys {
  readonly name?: string;
  readonly dataDir?: string;
  readonly store?: string;
  readonly module?: string;
  readonly port?: number;
}

/** One user's files. A start does what `sailring start` does before it opens the store, and then creates that file. */
function account(t: TestContext) {
  const root = temporaryTree(t, { 'app.mjs': '', 'other.mjs': '', 'a/.keep': '', 'b/.keep': '' });
  const env: NodeJS.ProcessEnv = process.env;
  const variables = ['HOME', 'XDG_STATE_HOME', 'STATE_DIRECTORY'];
  const before = { ...env };
  const setVariables = (values: NodeJS.ProcessEnv): void => {
    for (const name of variables)
      if (values[name] === undefined) Reflect.deleteProperty(env, name);
      else env[name] = values[name];
  };
  t.after(() => {
    setVariables(before);
  });
  const path = (name: string): string => join(root, name);
  const write = (file: string, { module = 'app.mjs', store, port = 7948, ...keys }: Keys): void => {
    const application = { kind: 'embedded', module: path(module), store };
    const config = { ...keys, application, admin: { listen: { port } }, http: { listeners: [{}] } };
    fs.writeFileSync(path(file), JSON.stringify(config));
  };
  const start = async (file: string, more: NodeJS.ProcessEnv = {}): Promise<string> => {
    setVariables({ HOME: root, ...more });
    const loaded = loadConfig(path(file));
    assert.ok(loaded.ok);
    const data = await openPeerData(loaded.config, path(file), false, () => undefined);
    const store = storeOf(withPeerData(loaded.config, data))!;
    fs.mkdirSync(dirname(store), { recursive: true });
    fs.appendFileSync(store, '');
    await data.release();
    return store;
  };
  return { path, write, start };
}

type Account = ReturnType<typeof account>;

const [a, b] = ['a/peer.yaml', 'b/peer.yaml'];
const move = ({ path }: Account): void => fs.renameSync(path(a), path(b));

describe('A peer whose SQLite store does not exist', () => {
  const changes: Record<string, readonly [Keys, (it: Account) => [string, NodeJS.ProcessEnv?]]> = {
    'systemd takes over': [{}, ({ path }) => [a, { STATE_DIRECTORY: path('unit') }]],
    'the shell sets XDG_STATE_HOME': [{}, ({ path }) => [a, { XDG_STATE_HOME: path('xdg') }]],
    'a file with a relative dataDir is moved': [{ dataDir: 'data' }, (it) => (move(it), [b])],
    'a file with a relative store is moved': [{ store: 'own.db' }, (it) => (move(it), [b])],
    'dataDir is edited': [{ dataDir: 'data' }, (it) => (it.write(a, { dataDir: 'other' }), [a])],
    'application.store is removed': [{ store: 'own.db' }, (it) => (it.write(a, {}), [a])],
    'the file is replaced elsewhere, with another port': [
      {},
      ({ write, path }) => {
        write(b, { port: 1 });
        fs.rmSync(path(a));
        return [b];
      },
    ],
  };
  for (const [title, [keys, change]] of Object.entries(changes))
    it(`names the earlier store and a way to begin empty when ${title}`, async (t) => {
      const host = account(t);
      host.write(a, keys);
      const earlier = await host.start(a);
      const [file, env] = change(host);
      await assert.rejects(host.start(file, env));
      const text = await host.start(file, env).catch(String);
      const [kept, fresh] = text.match(/(?<=set application\.store: )[^\s,]+/gu)!;
      assert.equal(kept, earlier);
      host.write(file, { ...keys, store: fresh! });
      assert.equal(await host.start(file, env), fresh);
    });

  it('starts beside the store of a retired peer of the same module', async (t) => {
    const host = account(t);
    host.write(a, {});
    const earlier = await host.start(a);
    host.write(b, { name: 'new', port: 1 });
    fs.rmSync(host.path(a));
    assert.notEqual(await host.start(b), earlier);
  });

  const others: Record<string, readonly [first: Keys, second: Keys, file: string]> = {
    'another module with the same name and port': [{}, { module: 'other.mjs' }, b],
    'a second peer of the same module': [{}, { name: 'second', port: 1 }, b],
    'a copy with a relative dataDir': [{ dataDir: 'data' }, { dataDir: 'data' }, b],
    'a copy with a relative store': [{ store: 'own.db' }, { store: 'own.db' }, b],
    'a second peer of one file': [{ dataDir: '1' }, { dataDir: '2', name: 'second', port: 1 }, a],
    'a store that the operator has edited': [{ store: 'own.db' }, { store: 'next.db' }, a],
  };
  for (const [title, [first, second, file]] of Object.entries(others))
    it(`starts as ${title}`, async (t) => {
      const host = account(t);
      host.write(a, first);
      const earlier = await host.start(a);
      host.write(file, second);
      assert.notEqual(await host.start(file), earlier);
    });
});
