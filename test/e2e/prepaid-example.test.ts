import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { cpSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { it } from 'node:test';
import { promisify } from 'node:util';
import { openBrowser } from '../support/browser.ts';
import { startCluster } from '../support/cluster.ts';
import { ManualPage } from '../support/manual-page.ts';
import { Postgres } from '../support/postgres.ts';
import { main } from '../support/program.ts';
import { startSipp } from '../support/sipp-process.ts';
import { requireTool } from '../support/tools.ts';
import { asked } from '../support/waiting.ts';

const root = join(import.meta.dirname, '../..');
const guide = new ManualPage('guides/prepaid.md');
/** The folder of the examples, relative to that of the SIPp scenarios. */
const examples = '../../../docs/examples';

it('the prepaid example ends a call with its credit, although its primary is killed', async (t) => {
  if (
    !(['chromium', 'curl', 'openssl', 'postgres', 'sipp'] as const).every((tool) =>
      requireTool(tool, t),
    )
  )
    return;
  const [postgres, carrier, browser] = await Promise.all([
    Postgres.start(),
    startSipp(t, { scenario: `${examples}/phone`, args: ['-aa', '-m', '1'] }),
    openBrowser(t),
  ]);
  const folder = mkdtempSync(join(tmpdir(), 'sailring-prepaid-'));
  cpSync(join(root, 'docs/examples/prepaid'), folder, { recursive: true });
  symlinkSync(join(root, 'node_modules'), join(folder, 'node_modules'));
  const settings = join(folder, 'settings.yaml');
  const text = readFileSync(settings, 'utf8').replace('5091', String(carrier.port));
  // SIPp would count a probe as its one call.
  writeFileSync(settings, `${text}    probeIntervalMs: 0\n`);
  async function run(commands: string, admin = ''): Promise<string> {
    const script = commands.replaceAll('npx sailring', `"${process.execPath}" "${main}"`);
    const options = { cwd: folder, env: { ...process.env, SAILRING_ADMIN: admin } };
    return (await promisify(execFile)('sh', ['-ec', script], options)).stdout;
  }
  await run(guide.commands('openssl').split('\n')[2]!);
  const cluster = await startCluster(t, [
    '--settings',
    settings,
    '--store',
    await postgres.database(),
  ]).finally(() =>
    // Hooks run in their order, and the peers need the database until they have stopped.
    t.after(async () => {
      await postgres.remove();
      rmSync(folder, { recursive: true });
    }),
  );

  const setUp = guide.commands('top-ups').replace('http://127.0.0.1:8080', cluster.http);
  assert.equal(await run(setUp.replace('"cents":5', '"cents":3')), '{"credit":3}');
  const page = await browser.newPage();
  page.setDefaultTimeout(100_000);
  await page.goto(`${cluster.http}/tenants/acme/`);
  await page.getByLabel('Password').fill('password-of-acme');
  await page.getByRole('button').click();
  await page.getByText('Credit: 0.03').waitFor();
  const located = await fetch(`${cluster.peers[0]!.admin}/locate?key=tenant:acme`);
  const { instance } = (await located.json()) as { instance: string };
  const primary = cluster.peers.find(({ name }) => name === instance)!;

  const ann = await startSipp(t, {
    scenario: `${examples}/prepaid/caller`,
    target: cluster.sip.udp,
    args: ['-s', '+15550100', '-au', 'ann', '-ap', 'password-of-ann', '-m', '1', '-aa'],
  });
  // The second step shows that the call is set up, and that its alarm has fired.
  await page.getByRole('row', { name: 'ann +15550100 0.02 running' }).waitFor();
  await asked(async () =>
    /^sailring_sessions_uncopied 0$/mu.test(await (await fetch(`${primary.admin}/metrics`)).text()),
  );
  process.kill(primary.pid, 'SIGKILL');

  await page.getByRole('row', { name: 'ann +15550100 0.03 ended' }).waitFor();
  for (const { successful, complaints } of await Promise.all([ann.done, carrier.done]))
    assert.equal(successful, 1, complaints);
  const survivor = cluster.peers.find((peer) => peer !== primary)!;
  assert.match(await run(guide.commands('sessions export'), survivor.admin), /"credit" = 0$/mu);
  assert.match(readFileSync(join(folder, 'backup.jsonl'), 'utf8'), /tenant:acme/u);
});
