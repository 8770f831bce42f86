import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { randomInt } from 'node:crypto';
import { once } from 'node:events';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, it } from 'node:test';
import { stringify } from 'yaml';
import { run } from '../cli/recorded-output.ts';
import { CallServer } from '../support/call-server.ts';
import { firstLine, stopAfter } from '../support/cluster.ts';
import { main } from '../support/program.ts';
import { openUdpCaller } from '../support/sip-caller.ts';
import { asked } from '../support/waiting.ts';

const folder = mkdtempSync(join(tmpdir(), 'sailring-balancers-'));
after(() => {
  rmSync(folder, { recursive: true });
});

it('routes to remote servers with the files of sailring init', async (t) => {
  // A random loopback network leaves the default ports free for other tests.
  const network = `127.${randomInt(1, 255)}.${randomInt(256)}`;
  const fileOf = (host: number): string => join(folder, `lb-${host}`, 'peer.yaml');
  const succeed = async (...args: string[]): Promise<string> => {
    const { exitCode, out, err } = await run(args);
    assert.equal(exitCode, 0, err);
    return out;
  };
  const start = async (host: number): Promise<void> => {
    const child = spawn(process.execPath, [main, 'start', '-c', fileOf(host), '--json'], {
      stdio: ['ignore', 'pipe', 'inherit'],
    });
    stopAfter(t, child);
    assert.ok(await firstLine(child));
    await asked(async () => (await fetch(`http://${network}.${host}:7948/readyz`)).ok);
  };
  const web = createServer((_, response) => response.end('from the server'));
  await once(web.listen(0, '127.0.0.1'), 'listening');
  t.after(() => {
    web.close().closeAllConnections();
  });
  const http = `127.0.0.1:${(web.address() as AddressInfo).port}`;
  const settingsFor = async (name: string, server: CallServer): Promise<string[]> => {
    const list = [{ name, sip: `127.0.0.1:${await server.start(t)}`, http }];
    const file = join(folder, 'servers.yaml');
    writeFileSync(
      file,
      stringify({ instances: { list }, drainTimeoutMs: 0, log: { level: 'error' } }),
    );
    return ['--settings', file];
  };
  const caller = await openUdpCaller(t);
  const callThrough = async (host: number, server: CallServer): Promise<void> => {
    const before = server.acknowledged;
    const call = await caller.call('alice', `${network}.${host}:5060`);
    await asked(() => server.acknowledged === before + 1);
    assert.equal((await caller.within(call, 'BYE', `${network}.1:5060`)).status, 200);
    assert.deepEqual(server.strays, []);
  };
  const init = (...args: string[]): Promise<string> => succeed('init', '-o', folder, ...args);
  const [first, second] = [new CallServer(), new CallServer()];

  await init(
    `lb-1=${network}.1`,
    '--public',
    `${network}.1`,
    ...(await settingsFor('fs-1', first)),
  );
  await start(1);
  await callThrough(1, first);
  assert.equal(await (await fetch(`http://${network}.1:8080/`)).text(), 'from the server');

  await init(`lb-2=${network}.2`);
  await start(2);
  await callThrough(2, first);

  const printed = await init('--overwrite', ...(await settingsFor('fs-2', second)));
  const reloads = [...printed.matchAll(/^ {2}sailring (reload .*)$/gmu)];
  assert.equal(reloads.length, 2);
  for (const [, command] of reloads) await succeed(...command!.split(' '));
  await callThrough(2, second);
});
