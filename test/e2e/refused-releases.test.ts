import assert from 'node:assert/strict';
import { describe, it, type TestContext } from 'node:test';
import { freeSipPorts } from '../support/free-port.ts';
import { ringOf, startPeerProcess, type PeerProcess } from '../support/peers.ts';
import { installRelease } from '../support/versions.ts';
import { asked } from '../support/waiting.ts';

/** The commit of 0.7.0, which is the newest release that must be refused. */
const tooOld = '51f89fb1';
const anyPort = { address: '127.0.0.1', port: 0 };

function configOf(seed?: PeerProcess, more: object = {}): Record<string, unknown> {
  const gossip = { listen: anyPort, profile: 'fast', seeds: seed ? [seed.gossip] : [] };
  return { application: { kind: 'embedded', module: 'demo' }, gossip, ...more };
}

async function jsonOf<Body>(admin: string, path: string): Promise<Body> {
  return (await (await fetch(`http://${admin}${path}`)).json()) as Body;
}

/** Returns what a peer of this version prints before it exits. */
async function refusalOf(t: TestContext, config: Record<string, unknown>): Promise<() => string> {
  let printed = '';
  const started = startPeerProcess(t, 'new', config, undefined, (text) => (printed += text));
  await assert.rejects(started, /did not start/u);
  return () => printed;
}

describe('A peer of this version', () => {
  it('does not join a peer of 0.7.0, and keeps one that joins later from serving', async (t) => {
    const program = await installRelease(t, tooOld);
    if (program === undefined) return;
    const old = await startPeerProcess(t, 'old', configOf(), program, () => undefined);
    const printed = await refusalOf(t, configOf(old));
    await asked(() => /peer old is too old.*upgrade to 1\.0\.0 first/u.test(printed()));

    const first = await startPeerProcess(t, 'first', configOf(), undefined, () => undefined);
    const [port] = await freeSipPorts(1);
    const admin = { listen: { ...anyPort, port } };
    // This peer never reports that it has started.
    startPeerProcess(t, 'late', configOf(first, { admin }), program, () => undefined).catch(
      () => undefined,
    );
    const problemsAt = async (address: string): Promise<string> =>
      JSON.stringify((await jsonOf<{ problems: unknown }>(address, '/overview')).problems);
    await asked(async () =>
      /"critical".*peer late is too old.*upgrade to 1\.0\.0 first/u.test(
        await problemsAt(first.admin),
      ),
    );
    interface Status {
      state: string;
      counters: object;
    }
    await asked(async () =>
      JSON.stringify((await jsonOf<Status>(first.admin, '/status')).counters).includes(
        'not_a_member',
      ),
    );
    assert.equal((await jsonOf<Status>(`127.0.0.1:${port}`, '/status')).state, 'joining');
    await ringOf([first.admin], 1);
  });
});
