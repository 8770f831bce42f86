import assert from 'node:assert/strict';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, it, type TestContext } from 'node:test';
import type { ClusterAddresses } from '../../../src/cli/local-cluster/cluster-text.ts';
import { temporaryTree } from '../../support/file-tree.ts';
import { openUdpCaller } from '../../support/sip-caller.ts';
import { asked } from '../../support/waiting.ts';
import { Child } from '../child.ts';
import { freeBasePort } from '../../support/free-port.ts';

const files = {
  'main.mjs': `import { version } from './version.mjs';
export const createApplication = ({ instance, log }) => ({
  sip(request) {
    if (request.method === 'INVITE') request.accept({ headers: [['X-Served-By', request.source.trunk ?? 'phone']] });
  },
  resumed() {},
  fetch(request, { session }) {
    const { pathname } = new URL(request.url);
    if (pathname === '/fail') throw new Error('outer', { cause: new Error('inner') });
    if (pathname === '/break') debugger;
    console.log('printed');
    log('info', 'logged');
    session.set('count', (session.get('count') ?? 0) + 1);
    const { GREETING: greeting } = process.env;
    return Response.json({ instance, version, greeting, count: session.get('count'), calls: session.dialogs.length });
  },
});
`,
  'version.mjs': 'export const version = 1;\n',
  'rules.xml': `<user-centric-rules>
  <sip-rules><header name="To" return="request.to.uri.user"><exist/></header></sip-rules>
  <http-rules><request-uri parameter="room" return="parameter.room"><exist/></request-uri></http-rules>
</user-centric-rules>`,
  '.env': '\uFEFFGREETING="good day"\r\n',
  'settings.yaml': `application: { kind: embedded, module: main.mjs, envFile: .env, store: { file: absent.url } }
rules: { file: rules.xml }
admin: { token: { file: absent.token } }
trunks: [{ name: carrier, sources: [127.0.0.1] }]
`,
};

interface Page {
  instance: string;
  version: number;
  greeting: string;
  count: number;
  calls: number;
}

async function develop(t: TestContext, options: (base: number) => string[]) {
  const folder = temporaryTree(t, files);
  // The ports of a fourth peer serve the inspectors.
  const base = await freeBasePort(4);
  const own = ['--settings', join(folder, 'settings.yaml'), '--store', join(folder, 'values.db')];
  const args = ['cluster', '--json', '--base-port', String(base), ...own, ...options(base)];
  const child = new Child(t, args, { TMPDIR: folder });
  const cluster = JSON.parse((await child.firstLine) ?? assert.fail(child.err)) as ClusterAddresses;
  const ask = (path: string, http = cluster.http) =>
    fetch(`${http}${path}?room=42`, { headers: { connection: 'close' } });
  const page = async (path = '/', http?: string) => (await (await ask(path, http)).json()) as Page;
  const save = (name: string, text: string) => {
    writeFileSync(join(folder, name), text);
  };
  return { child, cluster, ask, page, save };
}

describe('sailring cluster as a development loop', () => {
  it('shows what a module prints, and loads each edit that works', async (t) => {
    const { child, cluster, ask, page, save } = await develop(t, () => ['--watch']);
    const first = { instance: 'peer-1', version: 1, greeting: 'good day', count: 1, calls: 0 };
    assert.deepEqual(await page(), first);
    await child.complains(/^peer-1: printed$/mu);
    await child.complains(/INFO +peer-1: logged keyDigest=\S+ method=GET path=\/$/mu);
    assert.equal((await ask('/fail')).status, 500);
    await child.complains(
      /Error: outer .*path=\/fail\n +at .*main\.mjs:9:[^]*\n +Caused by: Error: inner\n +at /u,
    );
    const call = await (await openUdpCaller(t)).call('7', cluster.sip.udp);
    assert.equal(call.instance, 'carrier');

    save('version.mjs', 'export const version = ;\n');
    await child.complains(/version\.mjs:1\n.*export const version = ;[^]*former version keeps/u);
    assert.deepEqual(await page(), { ...first, count: 2 });

    save('version.mjs', 'export const version = 2;\n');
    await asked(() => child.out.includes('"restarted"'));
    assert.deepEqual(await page(), { ...first, version: 2, count: 3 });
  });

  it('keeps calls through an edit with two peers', async (t) => {
    const { child, cluster, page, save } = await develop(t, () => ['--watch', '--peers', '2']);
    const caller = await openUdpCaller(t);
    const call = await caller.call('42', cluster.sip.udp);
    save('.env', 'GREETING=hello\n');
    await asked(() => child.out.match(/"restarted"/gu)?.length === 2);
    assert.partialDeepStrictEqual(await page(), { greeting: 'hello', calls: 1 });
    assert.equal((await caller.within(call, 'BYE', cluster.sip.udp)).status, 200);
  });

  it('delays an edit until a paused peer continues', async (t) => {
    const { child, cluster, page, save } = await develop(t, (base) => [
      '--watch',
      `--inspect=${base + 40}`,
      '--peers',
      '2',
    ]);
    const { pid } = cluster.peers[1]!;
    process.kill(pid, 'SIGSTOP');
    save('version.mjs', 'export const version = 2;\n');
    await child.complains(/the restart waits for peer-2/u);
    process.kill(pid, 'SIGCONT');
    await asked(() => /"peer-2"[^]*"peer-2"/u.test(child.out));
    assert.equal((await page()).version, 2);
    assert.doesNotMatch(child.err, /error/u);
  });

  it('waits for a peer at a breakpoint, but not for one that has exited', async (t) => {
    const inspect = (base: number) => [`--inspect=${base + 40}`, '--peers', '3'];
    const { child, cluster, page } = await develop(t, inspect);
    const { instance } = await page();
    const home = cluster.peers.find(({ name }) => name === instance)!;
    const [entry, victim] = cluster.peers.filter((peer) => peer !== home);
    const targets = await (await fetch(`http://${home.inspector}/json`)).json();
    const debuggee = new WebSocket(
      (targets as [{ webSocketDebuggerUrl: string }])[0].webSocketDebuggerUrl,
    );
    let events = '';
    debuggee.addEventListener('message', ({ data }) => (events += String(data)));
    await once(debuggee, 'open');
    debuggee.send('{"id":1,"method":"Debugger.enable"}');
    await asked(() => events.includes('"debuggerId"'));
    const paused = page('/break', entry!.http);
    await asked(() => events.includes('"Debugger.paused"'));

    process.kill(victim!.pid, 'SIGKILL');
    await child.complains(new RegExp(`a member failed member=${victim!.name}`, 'u'));
    debuggee.send('{"id":2,"method":"Debugger.resume"}');
    assert.partialDeepStrictEqual(await paused, { instance, count: 2 });
    assert.doesNotMatch(child.err, new RegExp(`member=${instance}`, 'u'));
    child.process.kill('SIGINT');
    assert.deepEqual(await child.closed, { code: 0, signal: null });
  });
});
