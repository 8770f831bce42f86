import assert from 'node:assert/strict';
import { mkdirSync, mkdtempSync, readFileSync, rmdirSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, it, type TestContext } from 'node:test';
import { Counters } from '../../../src/base/counters.ts';
import { announcedDigest, ClusterState } from '../../../src/cluster/state/index.ts';
import { clusterLimits } from '../../../src/cluster/state/limits.ts';
import { stateFolderLimits } from '../../../src/host/io/state/limits.ts';
import { serializeStateFile } from '../../../src/host/io/state/state-file.ts';
import { digestOf } from '../../../src/cluster/routing/routing-key.ts';
import { SharedState } from '../../../src/host/core/shared-state.ts';
import { StateFolder } from '../../../src/host/io/state/index.ts';
import { systemClock } from '../../../src/host/io/system-clock.ts';
import { breakDisk } from '../io/state/failing-disk.ts';

interface Given {
  readonly side: SharedState;
  readonly counters: Counters;
  /** What was told to the rest of the peer, in order. */
  readonly told: unknown[];
  readonly lines: string[];
  readonly pass: (ms: number) => void;
}

function given(t: TestContext, dataDir?: string, hasJoined = true): Given {
  t.mock.timers.enable({ apis: ['setTimeout'] });
  let nowMs = 0;
  t.mock.method(performance, 'now', () => nowMs);
  const told: unknown[] = [];
  const lines: string[] = [];
  const tell = (_fields: object, line: string): void => void lines.push(line);
  const counters = new Counters();
  const log = { info: tell, warn: tell, error: tell };
  const side = new SharedState({
    config: { name: 'a' },
    clock: systemClock,
    store:
      dataDir === undefined
        ? undefined
        : new StateFolder({ folder: dataDir, peer: 'a', cluster: 'blue', counters, log }),
    log,
    counters,
    random: () => 0,
    hasJoined: () => hasJoined,
    gossip: () => ({
      shareState: () => void told.push('share'),
      syncWith: (name) => void told.push(`sync ${name}`),
    }),
    onFlags: (flags) => void told.push({ flags }),
    onRules: (rules) => void told.push({ rules }),
    onPolicy: (policy) => void told.push({ policy }),
    onInstances: () => undefined,
    onPins: (pins) => void told.push({ pins: [...pins] }),
  });
  t.after(() => side.stop());
  const pass = (ms: number): void => {
    nowMs += ms;
    t.mock.timers.tick(ms);
  };
  return { side, counters, told, lines, pass };
}

function folderOf(t: TestContext): string {
  const folder = mkdtempSync(join(tmpdir(), 'sailring-state-'));
  t.after(() => {
    rmSync(folder, { recursive: true });
  });
  return folder;
}

/** A state that another peer has. */
function foreign(change: (state: ClusterState) => void): { bytes: Uint8Array; digest: string } {
  const state = new ClusterState('z');
  change(state);
  return { bytes: state.bytes, digest: announcedDigest(state.digest) };
}

describe('what a peer does with the state that all share', () => {
  it('reports the pins, whichever peer has set them', async (t) => {
    const { side, told } = given(t);
    const pin = { key: 'room-7', instance: 'b' };
    side.received(foreign((state) => state.setPin(digestOf(pin.key), pin)).bytes);
    assert.deepEqual(told, [{ pins: [pin] }, 'share']);
    assert.deepEqual(side.pins(), [pin]);
    await side.setPin('room-7', undefined);
    assert.deepEqual(told.slice(2), [{ pins: [] }, 'share']);
  });

  it('takes up its own changes, shares them, and goes to the instance concerned', async (t) => {
    const { side, told } = given(t);
    assert.deepEqual(await side.setRules({ format: 'xml', text: 'x' }), {
      ok: true,
      stored: 'memory',
    });
    await side.setPolicy({ algorithm: 'round-robin' });
    await side.setInstance('b', { status: 'disabled' });
    await side.setInstance('a', { status: 'draining' });
    assert.deepEqual(told, [
      { rules: { format: 'xml', text: 'x' } },
      'share',
      { policy: { algorithm: 'round-robin' } },
      'share',
      'share',
      'sync b',
      { flags: { status: 'draining' } },
      'share',
    ]);
    assert.deepEqual(side.policy, { algorithm: 'round-robin' });
    assert.deepEqual(side.flags, { status: 'draining' });
  });

  it('takes up what others bring, once', async (t) => {
    const { side, told, counters } = given(t);
    const { bytes } = foreign((state) => {
      state.setInstance('a', { status: 'enabled', weight: 3 });
      state.setInstance('b', { status: 'disabled' });
    });
    side.received(bytes);
    side.received(bytes);
    assert.deepEqual(told, [{ flags: { status: 'enabled', weight: 3 } }, 'share']);
    assert.equal(counters.get('cluster_state', 'merged'), 1);
    await side.setInstance('a', undefined);
    assert.deepEqual(told.slice(2), [{ flags: undefined }, 'share']);
  });

  it('asks a member that announces another state, until it has it', (t) => {
    const { side, told, pass } = given(t);
    const { bytes, digest } = foreign((state) => state.setPolicy({ algorithm: 'round-robin' }));
    side.membersChanged([{ name: 'z', digest }]);
    assert.equal(side.isCaughtUp, false);
    pass(1);
    assert.deepEqual(told, ['sync z']);
    pass(clusterLimits.syncRetryMs);
    assert.deepEqual(told, ['sync z', 'sync z']);
    side.received(bytes);
    assert.equal(side.isCaughtUp, true);
    told.length = 0;
    pass(10 * clusterLimits.syncRetryMs);
    assert.deepEqual(told, []);
  });

  it('is content with an older state, too, and asks no more', async (t) => {
    const { side, told, pass } = given(t);
    const { bytes, digest } = foreign((state) => state.setPolicy({ algorithm: 'round-robin' }));
    side.received(bytes);
    await side.setPolicy(undefined);
    const { digest: other } = foreign((state) => state.setPolicy({}));
    side.membersChanged([
      { name: 'y', digest },
      { name: 'z', digest: other },
    ]);
    assert.equal(side.isCaughtUp, false);
    side.received(foreign((state) => state.setPolicy({})).bytes);
    assert.equal(side.isCaughtUp, true);
    told.length = 0;
    pass(10 * clusterLimits.syncRetryMs);
    assert.deepEqual(told, []);
  });

  it('reports a state that it cannot take in, once, and does not ask for it again', (t) => {
    const { side, told, lines, counters, pass } = given(t);
    const bytes = Buffer.from('{"format":2}');
    side.received(bytes);
    side.received(bytes);
    assert.equal(counters.get('cluster_state', 'other-format'), 1);
    assert.deepEqual(lines, [
      'a received or stored cluster state was rejected; this peer keeps its current state',
    ]);
    pass(10 * clusterLimits.syncRetryMs);
    assert.deepEqual(told, []);
  });

  it('refuses a change above a limit, and tells nobody', async (t) => {
    const { side, told, counters } = given(t);
    const text = 'x'.repeat(clusterLimits.stateBytesMax);
    assert.deepEqual(await side.setRules({ format: 'xml', text }), {
      ok: false,
      fault: 'bytes-full',
    });
    assert.deepEqual(told, []);
    assert.equal(counters.get('cluster_state', 'bytes-full'), 1);
  });

  it('decides nothing before it knows what was decided', async (t) => {
    const { side, told, counters } = given(t, undefined, false);
    const outcome = await side.setInstance('a', { status: 'enabled' });
    assert.deepEqual(outcome, { ok: false, fault: 'joining' });
    assert.deepEqual([side.flags, side.status.clock], [undefined, 0]);
    assert.deepEqual(told, []);
    assert.equal(counters.get('cluster_state', 'joining'), 1);
  });

  it('keeps the file of a state that it cannot take in', async (t) => {
    const folder = folderOf(t);
    const file = join(folder, 'cluster-state');
    const later = serializeStateFile({ cluster: 'blue', peer: 'a' }, Buffer.from('{"format":2}'));
    writeFileSync(file, later);
    const { side, counters } = given(t, folder);
    await side.start();
    assert.deepEqual(readFileSync(`${file}.bad-1`), later);
    assert.equal(counters.get('state_files', 'other-format'), 1);
  });

  it('takes up what it kept when it starts', async (t) => {
    const folder = folderOf(t);
    const before = given(t, folder).side;
    await before.start();
    assert.deepEqual(await before.setInstance('a', { status: 'disabled' }), {
      ok: true,
      stored: 'disk',
    });
    before.received(foreign((state) => state.setPolicy({ algorithm: 'round-robin' })).bytes);
    await before.stop();
    t.mock.reset();
    const { side, told } = given(t, folder);
    await side.start();
    assert.equal(side.announced, before.announced);
    assert.deepEqual(told, [
      { policy: { algorithm: 'round-robin' } },
      { flags: { status: 'disabled' } },
      'share',
    ]);
  });

  const policy = { algorithm: 'round-robin' } as const;
  const turn = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));

  /** Returns a folder with a stored policy, a stale lock and a half-written file, as a crash leaves it. */
  function crashedFolder(t: TestContext): string {
    const folder = folderOf(t);
    const { bytes } = foreign((state) => state.setPolicy(policy));
    const owner = { cluster: 'blue', peer: 'a' };
    writeFileSync(join(folder, 'cluster-state'), serializeStateFile(owner, bytes));
    writeFileSync(join(folder, 'cluster-state.new'), '');
    // No system gives a process this ID.
    writeFileSync(join(folder, 'lock'), `{"pid":${2 ** 30},"started":"1"}`);
    return folder;
  }

  for (const code of ['ENOSPC', 'EDQUOT', 'EROFS', 'EACCES', 'EIO'])
    it(`starts with the stored state despite ${code}, and locks and writes later`, async (t) => {
      const folder = crashedFolder(t);
      const repair = breakDisk(t, code);
      const { side, counters, lines, pass } = given(t, folder);
      await side.start();
      assert.deepEqual(side.policy, policy);
      assert.match(lines.join(), /dataDir cannot be written/);
      assert.equal(counters.get('state_files', 'write-failed'), 1);
      repair();
      pass(stateFolderLimits.retryMinMs);
      while (counters.get('state_files', 'written') < 1) await turn();
      assert.match(readFileSync(join(folder, 'lock'), 'utf8'), /"peer":"a"/);
    });

  it('starts when a full disk has no room for the folder, and creates it later', async (t) => {
    const folder = join(folderOf(t), 'new');
    const repair = breakDisk(t, 'ENOSPC');
    const { side } = given(t, folder);
    await side.start();
    repair();
    assert.deepEqual(await side.setPolicy(policy), { ok: true, stored: 'disk' });
  });

  it('starts while the disk hangs, and loads the stored state when it responds', async (t) => {
    const folder = crashedFolder(t);
    const repair = breakDisk(t, 'hang');
    const { side, counters, pass } = given(t, folder);
    const started = side.start();
    pass(stateFolderLimits.diskTimeoutMs);
    await started;
    assert.equal(counters.get('state_files', 'timeout'), 1);
    repair();
    while (counters.get('state_files', 'written') < 1) await turn();
    assert.deepEqual(side.policy, policy);
  });

  it('accepts changes and stops while the disk hangs', async (t) => {
    const { side, counters, pass } = given(t, folderOf(t));
    await side.start();
    breakDisk(t, 'hang');
    const changed = side.setPolicy(policy);
    pass(stateFolderLimits.diskTimeoutMs);
    assert.deepEqual(await changed, { ok: true, stored: 'failed' });
    assert.deepEqual(await side.setPolicy(undefined), { ok: true, stored: 'failed' });
    assert.equal(counters.get('state_files', 'timeout'), 1);
    await side.stop();
  });

  it('says that a change is not on the disk, and is right again later', async (t) => {
    const folder = folderOf(t);
    const { side, counters, pass } = given(t, folder);
    await side.start();
    mkdirSync(join(folder, 'cluster-state.new'));
    const outcome = await side.setPolicy({ algorithm: 'round-robin' });
    assert.deepEqual(outcome, { ok: true, stored: 'failed' });
    rmdirSync(join(folder, 'cluster-state.new'));
    pass(1_000);
    while (counters.get('state_files', 'written') < 2) {
      await new Promise((resolve) => setImmediate(resolve));
    }
    assert.equal(counters.get('state_files', 'write-failed'), 1);
  });
});
