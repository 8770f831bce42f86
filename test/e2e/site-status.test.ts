import assert from 'node:assert/strict';
import { mkdtempSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, it } from 'node:test';
import { Child } from '../cli/child.ts';
import { run } from '../cli/recorded-output.ts';
import { section } from '../protocol/dcr/request.ts';
import { freeSipPorts } from '../support/free-port.ts';
import { endPeerProcess, ringOf, startPeerProcess } from '../support/peers.ts';
import { asked } from '../support/waiting.ts';

const rules = section('sip', '<header name="Room" return="request.Room"><exist/></header>');

/** Waits until `sailring status --check` prints a text, and returns its exit code. */
async function checkUntil(expected: RegExp, ...options: string[]): Promise<number> {
  let code = -1;
  await asked(async () => {
    const { exitCode, out } = await run(['status', '--check', ...options]);
    code = exitCode;
    return expected.test(out);
  });
  return code;
}

describe('sailring status', () => {
  for (const processes of [1, 2])
    it(`names an invalid file on disk without a reload, with processes: ${processes}`, async (t) => {
      const folder = mkdtempSync(join(tmpdir(), 'sailring-file-watch-'));
      t.after(() => {
        rmSync(folder, { recursive: true });
      });
      const file = join(folder, 'peer.yaml');
      // Editors and configuration management replace a file by renaming another one.
      const replace = (name: string, text: string): void => {
        writeFileSync(join(folder, 'new'), text);
        renameSync(join(folder, 'new'), join(folder, name));
      };
      const [gossip, link, admin, internal, http] = await freeSipPorts(5);
      const valid = `name: peer-1
processes: ${processes}
gossip: { listen: { port: ${gossip} } }
link: { listen: { port: ${link} } }
admin:
  listen: { port: ${admin} }
  token: the-token-of-this-test-alone
sip: { listeners: [], internal: { port: ${internal} } }
http: { listeners: [{ port: ${http} }] }
stamps: { keys: [{ id: a, secret: a-secret-of-this-test-alone }] }
rules: { file: first.xml }
application: { kind: embedded, module: demo }
`;
      replace('first.xml', rules);
      replace('peer.yaml', valid);
      const child = new Child(t, ['start', '-c', file]);
      assert.ok(await child.firstLine, child.err);
      const expect = async (text: RegExp, exitCode: number): Promise<void> => {
        assert.equal(await checkUntil(text, '-c', file), exitCode);
      };

      await expect(/^OK/u, 0);
      replace('peer.yaml', `${valid}log: [unclosed\n`);
      await expect(/^WARNING: INVALID FILE on disk at peer-1: \S+peer\.yaml:\d+:\d+: error/mu, 1);
      replace('second.xml', '<broken');
      replace('peer.yaml', valid.replace('first.xml', 'second.xml'));
      await expect(/^WARNING: INVALID FILE on disk at peer-1: \S+second\.xml:1:/mu, 1);
      replace('second.xml', rules);
      await expect(/^OK/u, 0);
      replace('numbers.csv', '44,paris');
      replace('peer.yaml', valid.replace('file: first.xml', 'prefixes: numbers.csv'));
      await expect(/^WARNING: INVALID FILE on disk at peer-1: \S+numbers\.csv:1:2:/mu, 1);
      replace('numbers.csv', '44,default');
      await expect(/^OK/u, 0);
      assert.match(
        (await run(['reload', '-c', file])).out,
        /^applied: rules.file, rules.prefixes$/mu,
      );
      replace('numbers.csv', '49,default');
      assert.match((await run(['reload', '-c', file])).out, /^applied: rules.prefixes$/mu);
    });

  it('names a stopped peer but no stale seed, until "instance forget" removes it', async (t) => {
    const config = { application: { kind: 'embedded', module: 'demo' }, log: { level: 'error' } };
    const [stalePort] = await freeSipPorts(1);
    const stopped = await startPeerProcess(t, 'peer-1', config);
    const seeds = [`127.0.0.1:${stalePort}`, stopped.gossip];
    const gossip = { listen: { port: 0 }, seeds };
    const { admin } = await startPeerProcess(t, 'peer-2', { ...config, gossip });
    await ringOf([admin], 2);
    const forget = async (name: string): Promise<number> =>
      (await run(['instance', 'forget', name, '--admin', admin])).exitCode;
    await checkUntil(/^OK: 2 of 2/u, '--admin', admin);
    assert.deepEqual([await forget('peer-1'), await forget('peer-9')], [1, 1]);

    await endPeerProcess(stopped);
    const expected =
      /^WARNING: peer peer-1 NOT RUNNING .*\n.*run "sailring instance forget peer-1"/mu;
    assert.equal(await checkUntil(expected, '--admin', admin), 1);
    assert.equal(await forget('peer-1'), 0);
    assert.equal(await checkUntil(/^OK: 1 of 1/u, '--admin', admin), 0);
  });
});
