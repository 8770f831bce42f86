import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { describe, it } from 'node:test';
import { promisify } from 'node:util';
import { startCluster } from '../support/cluster.ts';
import { ManualPage } from '../support/manual-page.ts';
import { requireTool } from '../support/tools.ts';
import { asked } from '../support/waiting.ts';

const main = join(import.meta.dirname, '../../src/main.ts');
const page = new ManualPage('get-started/demo.md');

describe('The commands of docs/get-started/demo.md', () => {
  it('show three callers before and after the crash of their peer', async (t) => {
    if (!requireTool('sipp', t) || !requireTool('curl', t)) return;
    const cluster = await startCluster(t);
    const shell = async (commands: string, admin = ''): Promise<string> => {
      const here = commands
        .replaceAll('127.0.0.1:5060', cluster.sip.udp)
        .replaceAll('http://127.0.0.1:8080', cluster.http);
      const script = `sailring() { "${process.execPath}" "${main}" "$@"; }\n${here}`;
      const env = { ...process.env, SAILRING_ADMIN: admin };
      return (await promisify(execFile)('sh', ['-ec', script], { env })).stdout;
    };
    const [call = '', showPage = ''] = page.commands('sipp -sn uac').split('\n');
    const conference = async (): Promise<{ instance?: string; participants?: unknown[] }> =>
      JSON.parse(await shell(showPage)) as object;

    // With -bg, SIPp prints the ID of its background process and exits with 99.
    const sipp = Number(/PID=\[(\d+)\]/.exec(await shell(`${call} || true`))?.[1]);
    t.after(() => process.kill(sipp, 'SIGKILL'));
    await asked(async () => (await conference()).participants?.length === 3);

    const before = (await conference()).instance;
    const { admin, pid } = cluster.peers.find(({ name }) => name === before)!;
    // The page lists a caller before a replica has it.
    await asked(async () =>
      /^sailring_sessions_uncopied 0$/mu.test(await shell(`curl -s ${admin}/metrics`)),
    );
    process.kill(pid, 'SIGKILL');
    await asked(async () => {
      const { instance, participants } = await conference().catch(() => ({
        instance: before,
        participants: [],
      }));
      return instance !== before && participants?.length === 3;
    });

    const survivor = cluster.peers.find(({ name }) => name !== before)!;
    const shown = await shell(page.commands('sailring status'), survivor.admin);
    assert.match(shown, /INVITE/, 'sailring trace lists the calls');
  });
});
