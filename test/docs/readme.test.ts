import assert from 'node:assert/strict';
import { join } from 'node:path';
import { describe, it, type TestContext } from 'node:test';
import { pathToFileURL } from 'node:url';
import type { CreateApplication } from '../../src/index.ts';
import { simulate } from '../../src/testing/index.ts';
import type { ClusterOptions } from '../../src/testing/interface.ts';
import { run } from '../cli/recorded-output.ts';
import { temporaryTree } from '../support/file-tree.ts';
import { ManualPage } from '../support/manual-page.ts';

const readme = new ManualPage('../README.md');
const names = ['rules.xml', 'route.mjs', 'peer.yaml', 'rooms.mjs'];

/** Saves the README's files, and returns their folder. */
function saved(t: TestContext): string {
  return temporaryTree(t, Object.fromEntries(names.map((name) => [name, readme.file(name)])));
}

describe('The three ways to steer a request in the README', () => {
  it('have a configuration that passes check without a warning', async (t) => {
    const { exitCode, err } = await run(['check', '-c', join(saved(t), 'peer.yaml')]);
    assert.deepEqual([exitCode, err], [0, '']);
  });

  it('bar a premium number, and count the callers of 42 and of support in one room', async (t) => {
    const folder = saved(t);
    const load = (name: string): Promise<unknown> => import(pathToFileURL(join(folder, name)).href);
    const script = (await load('route.mjs')) as ClusterOptions['script'];
    const module = (await load('rooms.mjs')) as { createApplication: CreateApplication };
    const rules = readme.file('rules.xml');
    const cluster = await simulate(module.createApplication, { rules, script });

    const calls = ['42', 'support', '7', '9001234'].map((callee, at) =>
      cluster.phone(`sip:ann@127.0.0.1:${5091 + at}`).call(`sip:${callee}@example.com`),
    );
    await cluster.run(1_000);

    assert.deepEqual(
      calls.map(({ status }) => status),
      [200, 200, 200, 403],
    );
    assert.deepEqual(await (await cluster.fetch('/?room=42')).json(), { callers: 2 });
  });
});
