import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { it } from 'node:test';
import { openBrowser } from '../support/browser.ts';
import { ModuleSite } from '../support/module-site.ts';
import { startSipp } from '../support/sipp-process.ts';
import { requireTool } from '../support/tools.ts';

const rules = readFileSync(new URL('../../docs/examples/queue.xml', import.meta.url), 'utf8');
/** The folder of the examples, relative to that of the SIPp scenarios. */
const examples = '../../../docs/examples';

it('the wallboard of the queue example stays live in Chromium when its primary is killed', async (t) => {
  if (!requireTool('chromium', t) || !requireTool('sipp', t)) return;
  const phones = await startSipp(t, { scenario: `${examples}/phone` });
  const env = { PHONES: `127.0.0.1:${phones.port}` };
  const site = await ModuleSite.start(t, { module: 'docs/examples/queue.mjs', rules, env });
  const page = await (await openBrowser(t)).newPage();
  page.setDefaultTimeout(100_000);
  const opened = page.waitForEvent('websocket');
  await page.goto(site.http);
  const socket = await opened;
  const support = page.getByRole('region', { name: 'support' });
  await support.getByRole('button', { name: 'Take break' }).click();
  await support.getByText('away').waitFor();

  const callers = await startSipp(t, {
    scenario: `${examples}/caller`,
    target: site.sip,
    args: ['-s', 'support', '-m', '1', '-key', 'name', '<b>Dr</b>', '-recv_timeout', '100000'],
  });
  const caller = support.getByText('<b>Dr</b>');
  await caller.waitFor();

  const located = await fetch(`http://${site.peers.get('peer-1')!.admin}/locate?key=wallboard`);
  const { instance } = (await located.json()) as { instance: string };
  const shownBefore = await caller.elementHandle();
  await site.stop(instance, 'SIGKILL');
  // The page replaces its elements when the new primary sends the state.
  await shownBefore.waitForElementState('hidden');
  assert.ok(socket.isClosed());
  await page.getByRole('status').getByText('live').waitFor();
  await caller.waitFor();

  await support.getByRole('button', { name: 'End break' }).click();
  await support.getByText('0 waiting').waitFor();
  const { successful, complaints } = await callers.done;
  assert.equal(successful, 1, complaints);
  await support.getByText('free').waitFor();
});
