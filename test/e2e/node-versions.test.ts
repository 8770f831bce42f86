import assert from 'node:assert/strict';
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, it, type TestContext } from 'node:test';
import { testedMajors } from '../../src/host/io/node-internals/tested-versions.ts';
import { startPeerProcess } from '../support/peers.ts';
import { openUdpCaller } from '../support/sip-caller.ts';
import { asked } from '../support/waiting.ts';

const root = join(import.meta.dirname, '../..');
const canBatch = process.platform === 'linux' && existsSync(join(root, 'node_modules/koffi'));
const config = { application: { kind: 'embedded', module: 'demo' }, log: { level: 'info' } };

/** Starts a peer and completes a call over UDP. Returns the peer's UDP mode and its warnings about Node. */
async function callThroughPeer(
  t: TestContext,
  main?: string,
): Promise<{ udp: string; warnings: string[] }> {
  let log = '';
  const peer = await startPeerProcess(t, 'peer-1', config, main, (text) => (log += text));
  const caller = await openUdpCaller(t);
  const call = await caller.call('friend', peer.sip.udp);
  assert.equal((await caller.within(call, 'BYE', peer.sip.udp)).status, 200);
  const { udp } = (await (await fetch(`http://${peer.admin}/status`)).json()) as { udp: string };
  // The warning is the first line of the log, so it has arrived once any line has.
  await asked(() => log.includes('\n'));
  return { udp, warnings: log.split('\n').filter((line) => /\bNode\b/u.test(line)) };
}

describe('The tested versions of Node', () => {
  it('batch UDP without a warning', async (t) => {
    assert.deepEqual(await callThroughPeer(t), {
      udp: canBatch ? 'batched' : 'single',
      warnings: [],
    });
  });

  it('are named in a warning by a peer that starts on another version', async (t) => {
    const main = join(root, 'test/support/untested-node-main.ts');
    const { udp, warnings } = await callThroughPeer(t, main);
    assert.deepEqual([udp, warnings.length], ['single', 1]);
    assert.match(
      warnings[0]!,
      /"level":(?:40|"warn").*Node 99\.1\.0 is not tested.*batched UDP.*use Node 26/u,
    );
  });

  it('are named in the README and the manual', () => {
    for (const page of ['README.md', 'docs/operate/sizing.md'])
      assert.ok(
        readFileSync(join(root, page), 'utf8').includes(
          `tested on Node ${testedMajors.join(' and ')}.`,
        ),
        page,
      );
  });
});
