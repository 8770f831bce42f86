import assert from 'node:assert/strict';
import { it } from 'node:test';
import { fetchAdmin } from '../../src/host/admin/generated-token.ts';
import { openBrowser } from '../support/browser.ts';
import { startCluster } from '../support/cluster.ts';
import { startSipp } from '../support/sipp-process.ts';
import { requireTool } from '../support/tools.ts';

it('the conference page follows calls, a drain and a crash in Chromium, and keeps the focus', async (t) => {
  if (!requireTool('chromium', t) || !requireTool('sipp', t)) return;
  const cluster = await startCluster(t);
  const phones = await startSipp(t, { scenario: '../../../docs/examples/phone' });
  const url = `${cluster.http}/conference?ConferenceName=42`;
  const callPhone = async (user: string): Promise<void> => {
    const body = new URLSearchParams({ call: `sip:${user}@127.0.0.1:${phones.port}` });
    assert.equal((await fetch(url, { method: 'POST', body, redirect: 'manual' })).status, 303);
  };
  const page = await (await openBrowser(t)).newPage();
  page.setDefaultTimeout(100_000);
  await page.goto(`${url}%20`);
  let loads = 0;
  page.on('load', () => loads++);
  const button = (user: string) => page.getByRole('button', { name: `Hang up <sip:${user}@` });
  const focused = (): Promise<string> =>
    page.evaluate('document.activeElement.ariaLabel ?? document.activeElement.id');

  for (const user of ['ann', 'bob']) await callPhone(user);
  await button('bob').focus();
  await callPhone('cy');
  await button('cy').waitFor();
  assert.match(await focused(), /bob/u);

  for (const failure of ['crash', 'drain']) {
    const instance = await page.locator('.instance').textContent();
    const { admin, pid } = cluster.peers.find(({ name }) => name === instance)!;
    if (failure === 'crash') process.kill(pid, 'SIGKILL');
    else assert.equal((await fetchAdmin(`${admin}/drain`, { method: 'POST' })).status, 202);
    await page.locator('.instance', { hasNotText: instance! }).waitFor();
    await page.getByText('3 calls stayed connected').waitFor();
    assert.match(await focused(), /bob/u);
    assert.match(await page.locator('tbody').innerText(), /ann@.*bob@.*cy@/su);
  }

  await page.setViewportSize({ width: 360, height: 640 });
  assert.equal(await page.evaluate('document.documentElement.scrollWidth'), 360);

  await page.keyboard.press('Enter');
  await button('bob').waitFor({ state: 'detached' });
  assert.deepEqual(
    [await focused(), await page.getByRole('button').count(), loads],
    ['counts', 2, 0],
  );

  // The message of a failed hang-up outlasts the next update.
  await page.route(/conference/u, (route) => route.fulfill({ status: 502 }), { times: 1 });
  await button('cy').press('Enter');
  const failure = page.getByRole('alert').getByText(/sip:cy@.* was not hung up/u);
  await failure.waitFor();
  await callPhone('di');
  await button('di').waitFor();
  assert.equal(await failure.count(), 1);

  // The second click of a double click meets the button of the next row. The page's animations are held for it.
  await page.evaluate('Promise.all(document.getAnimations().map(({ finished }) => finished))');
  const session = await page.context().newCDPSession(page);
  await session.send('Animation.setPlaybackRate', { playbackRate: 0 });
  await page.evaluate(`window.submits = 0; addEventListener('submit', () => submits++)`);
  await button('ann').scrollIntoViewIfNeeded();
  const { x, y, height } = (await button('ann').boundingBox())!;
  assert.ok(height >= 44);
  await page.mouse.click(x + 5, y + 5);
  await button('ann').waitFor({ state: 'detached' });
  const next = (await button('cy').boundingBox())!;
  await page.mouse.click(next.x + 5, next.y + 5);
  assert.equal(await page.evaluate('submits'), 1);
});
