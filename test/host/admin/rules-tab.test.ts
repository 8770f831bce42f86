import assert from 'node:assert/strict';
import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, it, type TestContext } from 'node:test';
import type { Page, Route } from 'playwright-core';
import { fetchAdmin } from '../../../src/host/admin/generated-token.ts';
import { revisionOf } from '../../../src/host/admin/dashboard/rules-in-force.ts';
import type { ApiBody } from '../../../src/host/admin/index.ts';
import { trialLimits } from '../../../src/host/admin/limits.ts';
import { trialPages } from '../../../src/host/admin/trial-pages.ts';
import { Counters } from '../../../src/base/counters.ts';
import type { Explanation } from '../../../src/observability/diagnostics/explain/index.ts';
import type { Trial } from '../../../src/observability/diagnostics/trial/shape.ts';
import { openBrowser } from '../../support/browser.ts';
import { startPeerHere, type PeerHere } from '../../support/peer-here.ts';
import { requireTool } from '../../support/tools.ts';
import { asked } from '../../support/waiting.ts';

const token = 'a-token-for-everything';
const sipRules = (rules: string): string =>
  `<user-centric-rules><sip-rules>\n${rules}\n</sip-rules></user-centric-rules>`;
const matching = (expression: string): string =>
  `<request-uri><match>${expression}</match></request-uri>`;

async function send<Body>(
  { admin }: PeerHere,
  method: string,
  path: string,
  body?: string | object,
): Promise<Body> {
  const response = await fetchAdmin(admin + path, {
    method,
    headers: { authorization: `Bearer ${token}` },
    body: typeof body === 'object' ? JSON.stringify(body) : (body ?? null),
  });
  return (await response.json()) as Body;
}

const tried = (
  peer: PeerHere,
  draft: string,
  ...requests: string[]
): Promise<Trial & { error: string }> => send(peer, 'POST', '/rules/try', { draft, requests });

/** Leaves out the late timers of gossip, which measure how busy the machine is. */
async function countersOf(peer: PeerHere): Promise<Record<string, unknown>> {
  const { counters } = await send<{ counters: Record<string, unknown> }>(peer, 'GET', '/status');
  return { ...counters, gossip_timers: undefined };
}

async function start(t: TestContext, name: string, more: object = {}): Promise<PeerHere> {
  const http = { listeners: [{ address: '127.0.0.1', port: 0 }] };
  const peer = await startPeerHere(t, name, { admin: { token }, http, ...more });
  await asked(async () => (await fetch(`${peer.admin}/readyz`)).ok);
  return peer;
}

function written(t: TestContext, name: string, text: string): string {
  const folder = mkdtempSync(join(tmpdir(), 'sailring-rules-tab-'));
  t.after(() => {
    rmSync(folder, { recursive: true });
  });
  writeFileSync(join(folder, name), text);
  return join(folder, name);
}

describe('trying a draft of the rules', () => {
  it('predicts the route that the applied draft gives, with pins and the prefix table', async (t) => {
    const rules = { prefixes: written(t, 'prefixes.csv', 'prefix,pool\n+44,london\n') };
    const pools = { london: {} };
    const peer = await start(t, 'one', { rules, pools });
    await start(t, 'two', { rules, pools, gossip: { seeds: [peer.gossip] } });
    const locate = (): Promise<{ successors: string[] }> =>
      send(peer, 'GET', '/locate?key=%2B31205550100');
    await asked(async () => (await locate()).successors.length > 0);
    const [instance] = (await locate()).successors;
    // Only the draft makes this spelling of the pin equal to the called number.
    await send(peer, 'PUT', '/pins', { key: '+31-20-5550100', instance });
    const draft = sipRules(matching('^sip:([^@]+)@'));
    const call = 'sip:+31205550100@example.com';
    const [pinned, abroad] = (await tried(peer, draft, call, 'sip:+442055501@example.com'))
      .requests;
    assert.equal(abroad!.draft!.pool, 'london');
    assert.deepEqual([pinned!.draft!.line, pinned!.draft!.key], [2, '+31205550100']);
    assert.match(pinned!.draft!.summary, /is pinned/);
    await send(peer, 'PUT', '/rules', draft);
    assert.deepEqual(
      pinned!.draft!.outcome,
      (await send<Explanation>(peer, 'POST', '/explain', call)).outcome,
    );
  });

  it('sends no ENUM query, counts nothing and runs no draft as a plug-in', async (t) => {
    const dns = createSocket('udp4').bind(0, '127.0.0.1');
    t.after(() => dns.close());
    await once(dns, 'listening');
    dns.on('message', () => assert.fail('the trial has sent a query'));
    const peer = await start(t, 'one', {
      rules: { enum: { servers: [`127.0.0.1:${dns.address().port}`] } },
    });
    const draft = sipRules(
      '<request-uri return="request.uri.resolve.user"><match>^tel:</match></request-uri>',
    );
    const before = [await countersOf(peer), [...peer.log]];
    const { errors, unresolved } = await tried(peer, draft, 'tel:+31205550100', '/');
    assert.deepEqual([errors, unresolved], [[], ['+31205550100']]);
    assert.equal((await tried(peer, 'export const sipKey = () => "a";')).errors[0]?.line, 1);
    assert.deepEqual([await countersOf(peer), peer.log], before);
  });

  it('stops at the limits of size and work, and still applies such a draft', async (t) => {
    const peer = await start(t, 'one');
    const large = sipRules(matching('sip:(.+)@') + ' '.repeat(trialLimits.draftBytesMax));
    assert.match((await tried(peer, large)).error, /larger than 64 KiB.*can still be applied/);
    assert.match(
      (await tried(peer, '', '/'.repeat(trialLimits.sampleBytesMax + 1))).error,
      /shorten/,
    );
    const growing = `<replace match="(.+)" with="${'$1'.repeat(50)}">${matching('sip:(.+)@')}</replace>`;
    assert.match(
      (await tried(peer, sipRules(growing), `sip:${'a'.repeat(400)}@b`)).error,
      /more work/,
    );
    const slow = sipRules(matching('(a{1000})'.repeat(400)).repeat(10));
    assert.match((await tried(peer, slow)).error, /more work/);
    assert.deepEqual((await countersOf(peer))['admin_requests'], { trial_size: 2, trial_work: 2 });
    await send(peer, 'PUT', '/rules', large);
    assert.equal((await send<{ running: string }>(peer, 'GET', '/rules')).running, large);
  });

  it('rejects a trial while too many are queued', async () => {
    const counters = new Counters();
    const [route] = trialPages(() => new Promise(() => undefined), counters);
    const body = (): Promise<string> => Promise.resolve('{"draft":""}');
    const request = { query: new Map(), rest: '', by: '', maySeeAll: true, mayChange: false, body };
    const responses = Array.from({ length: trialLimits.queuedMax + 1 }, () =>
      Promise.resolve(route!.serve(request)),
    );
    assert.equal((await Promise.race(responses)).status, 429);
    assert.equal(counters.get('admin_requests', 'trial_queue'), 1);
  });

  it('checks, keeps and applies a draft in a browser', async (t) => {
    if (!requireTool('chromium', t)) return;
    const { admin } = await start(t, 'one');
    const page = await (await openBrowser(t)).newPage();
    const errors: string[] = [];
    page.on('pageerror', ({ message }) => errors.push(message));
    await page.goto(`${admin.replace('//', `//any:${token}@`)}/?tab=rules`);
    await page.getByText('They meet at one').waitFor();
    const editor = page.getByLabel('Draft');
    const apply = page.getByRole('button', { name: 'Apply to all peers' });
    const valid = (await editor.inputValue()).replace('A call', '</textarea> A call');
    const invalid = valid.replace('<exist/>', '<exists/>');

    // The response for an earlier text is never shown.
    const held: Route[] = [];
    await page.route(/part=trial/, (route) => void held.push(route));
    await editor.fill('<');
    await asked(() => Promise.resolve(held.length === 1));
    await editor.fill(invalid);
    await held[0]!.continue();
    await asked(() => Promise.resolve(held.length === 2));
    assert.equal(await page.getByText('Error at').count(), 0);
    await held[1]!.continue();
    await page.unrouteAll();
    await page.locator('#findings li', { hasText: 'exists' }).getByText('line 8').press('Enter');
    assert.equal(
      await page.evaluate('document.activeElement.selectionStart'),
      invalid.indexOf('<exists'),
    );

    await apply.click();
    await page.getByRole('alert').getByText('were not applied').waitFor();
    assert.equal(await editor.inputValue(), invalid);
    await page.getByLabel('Client').fill('192.0.');
    await page.getByLabel('Result for the Call').getByText('client address is invalid').waitFor();
    assert.equal(await page.getByText('Error at').count(), 1);
    await page.getByLabel('Client').fill('');
    await editor.fill(valid);
    assert.equal(await page.getByRole('alert').count(), 0);
    await page.getByLabel('URL', { exact: true }).fill('/?room=%3Cimg%3E');
    await page.reload();
    assert.equal(await editor.inputValue(), valid);
    await page.getByText('they share no routing key').waitFor();
    assert.match(
      await page.getByLabel('Result for the URL').innerText(),
      /line 8.*<img>\s+in force: none/s,
    );

    await apply.click();
    await page.getByText('Cluster-wide rules').waitFor();
    await page.getByLabel('Result for the URL').getByText('give the same result').waitFor();
    assert.equal(await page.getByText('edited, not applied').isVisible(), false);
    assert.equal(await page.getByText('have changed since').count(), 0);
    assert.deepEqual(errors, []);
  });

  it("applies rules to three peers, meets a colleague's change and goes back", async (t) => {
    if (!requireTool('chromium', t)) return;
    const fileText = sipRules(matching('^sip:(file)@')).replaceAll('\n', '\r\n');
    const rules = { file: written(t, 'rules.xml', fileText) };
    const one = await start(t, 'one', { rules });
    const joining = { rules, gossip: { seeds: [one.gossip] } };
    const [two, three] = [await start(t, 'two', joining), await start(t, 'three', joining)];
    const inForceAt = (peer: PeerHere): Promise<ApiBody<'Rules'>> => send(peer, 'GET', '/rules');
    const { digest: fileDigest } = await inForceAt(one);
    const context = await (await openBrowser(t)).newContext();
    const errors: string[] = [];
    context.on('weberror', (error) => errors.push(error.error().message));
    const open = async ({ admin }: PeerHere): Promise<Page> => {
      const opened = await context.newPage();
      await opened.goto(`${admin.replace('//', `//any:${token}@`)}/?tab=rules`);
      return opened;
    };
    let page = await open(one);
    const press = (name: string): Promise<void> => page.getByRole('button', { name }).click();
    const changeTo = async (text: string, button: string): Promise<void> => {
      await Promise.all([page.waitForResponse(/tab=rules&applied/), press(button)]);
      await page.locator(`#facts[data-applied="${revisionOf(text)}"]`).waitFor();
      await page.getByText('Applied. All 3 running peers use these rules.').waitFor();
      for (const peer of [one, two, three]) assert.equal((await inForceAt(peer)).running, text);
      assert.equal(await page.locator('.critical:visible, .alert, .conflict').count(), 0);
    };
    const [first, mine, theirs] = [
      sipRules(matching('^sip:(first)@')),
      sipRules(matching('^sip:(mine)@')),
      sipRules(`${matching('^sip:(theirs)@')}<!-- <img> -->`),
    ];

    await page.getByLabel('Draft').fill(first);
    await changeTo(first, 'Apply to all peers');

    // Applied rules stay as the draft if the cluster no longer has them.
    await context.setOffline(true);
    for (const text of [mine, theirs]) await send(one, 'PUT', '/rules', text);
    await context.setOffline(false);
    await page.locator('.conflict').waitFor();
    assert.equal(await page.getByLabel('Draft').inputValue(), first);
    await changeTo(first, 'Replace the changed rules');

    // The draft and the revision on which it builds outlive the tab.
    await page.getByLabel('Draft').fill(mine);
    await page.close();
    await send(two, 'PUT', '/rules', theirs);
    await asked(async () => (await inForceAt(one)).running === theirs);
    page = await open(one);
    assert.equal(await page.getByLabel('Draft').inputValue(), mine);
    await page.locator('.conflict').waitFor();
    await page.getByLabel('Client').press('Enter');
    await press('Apply to all peers');
    await page.getByRole('alert').getByText('The draft was not applied').waitFor();
    assert.match(await page.locator('.conflict del').innerText(), /theirs.*<img>/);
    assert.equal(await page.getByText('No errors or warnings').count(), 0);
    const shown = (await page.locator('.conflict del').boundingBox())!;
    assert.ok(shown.y + shown.height <= page.viewportSize()!.height);
    assert.equal((await inForceAt(one)).running, theirs);
    await changeTo(mine, 'Replace the changed rules');

    page = await open(three);
    await page.getByText('Go back to the previous rules').click();
    await changeTo(theirs, 'Return to the previous rules');
    assert.equal(await page.getByLabel('Draft').inputValue(), theirs);
    await page.getByLabel('Draft').fill(fileText.replaceAll('\r', ''));
    await changeTo(fileText, 'Apply to all peers');
    assert.equal((await inForceAt(two)).digest, fileDigest);
    await page.getByText("Go back to the peers' files").click();
    await press("Return to the peers' files");
    await page.getByText('rules.xml of this peer').waitFor();
    await asked(async () => (await inForceAt(two)).source === 'file');

    await page.getByLabel('Draft').fill(mine);
    await page.getByText('No errors or warnings').waitFor();
    await context.setOffline(true);
    await page.getByText('lost contact with its peer').waitFor();
    assert.equal(await page.getByText('No errors or warnings').count(), 0);
    await press('Apply to all peers');
    await page.getByText('has not confirmed the change').waitFor();
    assert.equal(await page.getByLabel('Draft').inputValue(), mine);
    await context.setOffline(false);
    await page.getByText('No errors or warnings').waitFor();
    assert.deepEqual(errors, []);
  });
});
