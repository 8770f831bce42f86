import assert from 'node:assert/strict';
import { cpSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, it, type TestContext } from 'node:test';
import { configFromOptions } from '../../src/cli/start/options-config.ts';
import { openPeerData } from '../../src/host/peer/peer-data.ts';
import { Child } from '../cli/child.ts';
import { run } from '../cli/recorded-output.ts';
import { freeSipPorts } from '../support/free-port.ts';

const anyPort = { address: '127.0.0.1', port: 0 };
const rules = join(import.meta.dirname, '../../dcr-examples/conference.xml');
const module = `export const createApplication = ({ instance }) => ({
  fetch: () => new Response(instance, { headers: { 'set-cookie': 'sid=1' } }),
});`;

function site(t: TestContext, more: object = {}) {
  const root = mkdtempSync(join(tmpdir(), 'sailring-default-'));
  t.after(() => {
    rmSync(root, { recursive: true, force: true, maxRetries: 3 });
  });
  const file = join(root, 'peer.yaml');
  writeFileSync(join(root, 'app.mjs'), module);
  const write = (keys: object): void => {
    const listen = { listen: anyPort };
    const config = {
      ...{ gossip: listen, link: listen, admin: listen, http: { listeners: [anyPort] } },
      ...{
        application: { kind: 'embedded', module: 'app.mjs', store: 'memory' },
        rules: { file: rules },
      },
      ...{ stamps: { onInvalid: 'reject' }, drainTimeoutMs: 0, ...more, ...keys },
    };
    writeFileSync(file, JSON.stringify(config));
  };
  write({});
  const start = async (home = 'state') => {
    const env = { XDG_STATE_HOME: join(root, home) };
    const child = new Child(t, ['start', '-c', file, '--json'], env);
    const line = (await child.firstLine) ?? assert.fail(child.err);
    const { http, admin } = JSON.parse(line) as { http: string; admin: string };
    const visit = (cookie = ''): Promise<Response> =>
      fetch(`http://${http}/`, { headers: { cookie, connection: 'close' } });
    const logIn = async (): Promise<string> =>
      (await visit()).headers
        .getSetCookie()
        .map((it) => it.split(';')[0])
        .join('; ');
    const stop = async (): Promise<void> => {
      child.process.kill('SIGTERM');
      await child.closed;
    };
    return { child, admin, visit, logIn, stop };
  };
  return { root, file, write, start };
}

describe('A peer without stamps.keys', () => {
  for (const more of [{}, { dataDir: 'data' }])
    it(`keeps its sessions and overrides in a restart, with ${JSON.stringify(more)}`, async (t) => {
      const { start, write } = site(t, more);
      const first = await start();
      const cookie = await first.logIn();
      assert.equal((await run(['rules', 'set', rules, '--admin', first.admin])).exitCode, 0);
      assert.doesNotMatch((await run(['reload', '--admin', first.admin])).out, /restart/u);
      await first.stop();
      if (!('dataDir' in more)) write({ name: 'renamed' });
      const second = await start();
      assert.equal((await second.visit(cookie)).status, 200);
      await second.child.complains(/take precedence over rules.file/u);
    });

  it('starts without a writable folder, and says once what a restart loses', async (t) => {
    const { start } = site(t);
    const first = await start('peer.yaml');
    const cookie = await first.logIn();
    await first.stop();
    assert.equal(first.child.err.match(/cannot create a data folder.*HTTP sessions/gu)?.length, 1);
    assert.equal((await (await start('peer.yaml')).visit(cookie)).status, 403);
  });

  it('shares its key among its worker processes, also without a folder', async (t) => {
    const [port, gossip] = await freeSipPorts(2, 2);
    const { start } = site(t, {
      ...{ processes: 2, http: { listeners: [{ port }] } },
      gossip: { listen: { port: gossip } },
    });
    const peer = await start('peer.yaml');
    const cookie = await peer.logIn();
    for (let count = 0; count < 30; count++) assert.equal((await peer.visit(cookie)).status, 200);
    await peer.stop();
    assert.equal(peer.child.err.match(/cannot create a data folder/gu)?.length, 1);
  });

  it('opens the folder that an earlier release has written', async (t) => {
    const { root } = site(t);
    const fixture = join(import.meta.dirname, '../fixtures/stored/home-1.0.0');
    cpSync(fixture, join(root, 'state'), { recursive: true });
    const loaded = (await configFromOptions({ httpServer: ['127.0.0.1:3001'] })).load();
    assert.ok(loaded.ok);
    t.mock.property(process, 'env', { XDG_STATE_HOME: join(root, 'state') });
    const { secret } = await openPeerData(loaded.config, undefined, false, (text) =>
      assert.fail(text),
    );
    assert.equal(secret, 'I-fVkTW9w3MdGNPb1sqz1HgrlfqmEtp4bwia7CO5aBU');
  });

  it('gets no folder from the commands that only read its file', async (t) => {
    const { root, file } = site(t);
    for (const args of [['check'], ['explain', 'http://example.com/']]) {
      const child = new Child(t, [...args, '-c', file], { XDG_STATE_HOME: join(root, 'state') });
      assert.equal((await child.closed).code, 0, child.err);
    }
    assert.deepEqual(readdirSync(root).sort(), ['app.mjs', 'peer.yaml']);
  });
});
