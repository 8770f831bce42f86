import assert from 'node:assert/strict';
import { readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, it, type TestContext } from 'node:test';
import { temporaryTree } from '../support/file-tree.ts';
import { run } from './recorded-output.ts';

const sip = 'export function sip() {}\n';

function check(t: TestContext, script: string) {
  const yaml = 'application: { kind: embedded, module: demo }\nrules: { script: route.mts }';
  const folder = temporaryTree(t, { 'peer.yaml': `${base}\n${yaml}`, 'route.mts': script });
  return run(['check', '-c', join(folder, 'peer.yaml')]);
}

const base = 'name: a\nsip: { listeners: [{ transport: udp, address: 127.0.0.1, port: 5060 }] }';

describe('sailring check with a routing script', () => {
  it('accepts a script whose timer would keep a process alive', async (t) => {
    const { exitCode, err } = await check(t, `setInterval(() => {}, 1000);${sip}`);
    assert.deepEqual([exitCode, err], [0, '']);
  });

  it('rejects a misspelt export, even if the script reads a variable', async (t) => {
    const { exitCode, err } = await check(t, `process.env.URL;${sip}export function htpp() {}`);
    assert.equal(exitCode, 1);
    assert.match(err, /error: the routing script .*route\.mts .* did you mean http\?\n$/u);
  });

  it('rejects a missing package', async (t) => {
    const { exitCode, err } = await check(t, `import 'no-such-driver';${sip}`);
    assert.equal(exitCode, 1);
    assert.match(err, /Cannot find package 'no-such-driver'.*; install it/u);
  });

  it('warns of top-level code that opens a connection', async (t) => {
    const connect = "import { connect } from 'node:net'; connect(import.meta.dirname + '/db');";
    const { exitCode, err } = await check(t, connect + sip);
    assert.equal(exitCode, 0);
    assert.match(err, /warning: .* not fully checked: its top-level code opens a connection/u);
  });
});

describe('sailring init with a routing script', () => {
  it('copies the script to each host, also to a later one, and updates it', async (t) => {
    const folder = temporaryTree(t, {
      'site.yaml': 'rules: { script: route.ts }',
      'route.ts': sip,
    });
    const init = (...args: string[]) => run(['init', '-o', join(folder, 'out'), ...args]);
    const settings = ['--settings', join(folder, 'site.yaml')];
    const copyAt = (host: string): string =>
      readFileSync(join(folder, 'out', host, 'route.ts'), 'utf8');
    const { out, err } = await init(
      'a=192.0.2.1',
      '--public',
      '192.0.2.10',
      '--sip-server',
      '5062',
      ...settings,
    );
    assert.equal(err, '');
    assert.match(out, /note: init copies route\.ts, but nothing that it imports; .*npm install/u);
    assert.doesNotMatch(out, /init does not write/u);
    assert.equal(copyAt('a'), sip);

    writeFileSync(join(folder, 'route.ts'), `${sip}// edited`);
    assert.match((await init(...settings)).out, /a: updated route\.ts/u);
    rmSync(join(folder, 'route.ts'));
    await init('b=192.0.2.2');
    assert.deepEqual([copyAt('a'), copyAt('b')], Array(2).fill(`${sip}// edited`));
    assert.match((await init(...settings)).err, /cannot read rules\.script .*route\.ts/u);
  });
});
