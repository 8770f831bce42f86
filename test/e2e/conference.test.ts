import assert from 'node:assert/strict';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, it } from 'node:test';
import { startCluster } from '../support/cluster.ts';
import { runSipp, scenario, shares } from '../support/sipp.ts';
import { StarvationWatch } from '../support/starvation.ts';
import { requireTool } from '../support/tools.ts';
import { asked } from '../support/waiting.ts';

interface Conference {
  readonly conference: string;
  readonly instance: string;
  readonly participants: readonly { readonly callId: string }[];
  readonly visitors: number;
}

async function visit(http: string, name: string): Promise<Conference> {
  const response = await fetch(`${http}/conference?ConferenceName=${name}`, {
    headers: { accept: 'application/json', connection: 'close' },
  });
  assert.equal(response.status, 200);
  return (await response.json()) as Conference;
}

describe('Conferences', () => {
  it('20 conferences of 3 callers and 3 visitors each meet on one instance', async (t) => {
    if (!requireTool('sipp', t)) return;
    const cluster = await startCluster(t);
    const names = Array.from({ length: 20 }, (_, index) => `room-${index + 1}`);
    const folder = await mkdtemp(join(tmpdir(), 'sailring-conference-'));
    t.after(() => rm(folder, { recursive: true, force: true }));
    const rows = join(folder, 'rooms.csv');
    await writeFile(rows, ['SEQUENTIAL', ...names, ''].join('\n'));

    // Peers that have just started, on a busy machine, are slow enough to take each other for dead.
    await runSipp(t, cluster.sip.udp, ['-sn', 'uac', '-r', '20', '-m', '60', '-d', '100']);
    const starvation = new StarvationWatch(t);
    const calls = runSipp(t, cluster.sip.udp, [
      ...['-sf', scenario('conference-caller'), '-inf', rows, '-r', '60', '-m', '60'],
    ]);
    // Three visitors a conference; the later ones see the callers, who stay for some seconds.
    const seen = new Map<string, Conference[]>(names.map((name) => [name, []]));
    // The callers of each stay for four seconds: who has been seen is not asked for again.
    const unseen = (): string[] =>
      names.filter((name) => !seen.get(name)!.some((view) => view.participants.length === 3));
    const load = { isRunning: true };
    void calls.finally(() => (load.isRunning = false));
    await asked(async () => {
      const rooms = unseen();
      const views = await Promise.all(rooms.map((name) => visit(cluster.http, name)));
      for (const [at, name] of rooms.entries()) seen.get(name)!.push(views[at]!);
      return !load.isRunning || unseen().length === 0;
    });
    const result = await calls;
    for (const [name, views] of seen) {
      // A room without callers may have another instance for a moment, if a busy machine makes its peer look silent.
      views.splice(
        0,
        views.findIndex((view) => view.participants.length > 0),
      );
      while (views.length < 3) views.push(await visit(cluster.http, name));
    }
    starvation.judge(t, () => {
      assert.deepEqual([result.successful, result.failed], [60, 0]);
      const callsById = new Map(result.calls.map((call) => [call.callId, call]));
      const instances = new Set<string>();
      for (const [name, views] of seen) {
        const [instance, ...others] = new Set(views.map((view) => view.instance));
        assert.deepEqual(others, [], `${name}: visitors met ${instance!} and others`);
        instances.add(instance!);
        const full = views.find((view) => view.participants.length === 3);
        assert.ok(full !== undefined, `${name}: no visitor saw all three callers`);
        for (const { callId } of full.participants) {
          const { servedBy, messages, startedMs } = callsById.get(callId)!;
          const flow = messages.map(({ what, atMs }) => `${what} at ${atMs - startedMs} ms`);
          assert.deepEqual(
            [...servedBy],
            [instance],
            `${name}: served elsewhere: ${flow.join(', ')}`,
          );
        }
      }
      assert.equal(instances.size, 3);
      assert.equal(shares(result.calls).size, 3);
    });
  });
});
