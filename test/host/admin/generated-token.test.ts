import assert from 'node:assert/strict';
import { once } from 'node:events';
import { existsSync, mkdtempSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, it, type TestContext } from 'node:test';
import { fetchAdmin } from '../../../src/host/admin/generated-token.ts';
import { AdminTokenFile } from '../../../src/host/peer/admin-token-file.ts';
import { run } from '../../cli/recorded-output.ts';
import { openBrowser } from '../../support/browser.ts';
import { startPeerHere } from '../../support/peer-here.ts';
import { requireTool } from '../../support/tools.ts';
import { asked } from '../../support/waiting.ts';

function newFolder(t: TestContext): string {
  const folder = mkdtempSync(join(tmpdir(), 'sailring-token-'));
  t.after(() => {
    rmSync(folder, { recursive: true, force: true });
  });
  return folder;
}

async function start(t: TestContext): Promise<{ admin: string; file: string; token: string }> {
  const { admin } = await startPeerHere(t, 'here');
  await asked(async () => (await fetch(`${admin}/readyz`)).ok);
  const refusal = await (await fetch(`${admin}/drain`, { method: 'POST' })).text();
  const file = /needs the token in ([^;]+);/u.exec(refusal)?.[1] ?? assert.fail(refusal);
  return { admin, file, token: readFileSync(file, 'utf8').trim() };
}

describe('A peer without admin.token', () => {
  it("serves only the routes without changes and users' data to a client without the token", async (t) => {
    const { admin, token } = await start(t);
    const { paths } = (await (await fetch(`${admin}/openapi.json`)).json()) as {
      paths: Record<string, object>;
    };
    const served: string[] = [];
    for (const [path, operations] of Object.entries(paths))
      for (const method of Object.keys(operations)) {
        const response = await fetch(admin + path, { method: method.toUpperCase() });
        assert.ok(!(await response.text()).includes(token));
        if (response.status !== 401) served.push(`${method} ${path.replace('{name}', '')}`);
      }
    const open =
      '/ /calls /config /engines/ /gossip/keys /instances /livez /locate /log /metrics /openapi.json /overview /policy /readyz /rules /state /status';
    assert.deepEqual(
      served.sort(),
      open.split(' ').map((path) => `get ${path}`),
      "set isPrivate on a route that shows users' data, and list any other GET route here",
    );
  });

  it('shows only the number of calls without the token', async (t) => {
    const { admin } = await start(t);
    const body = (await (await fetch(`${admin}/calls`)).json()) as object;
    assert.deepEqual(Object.keys(body), ['count', 'silentPeers', 'withheld']);
    assert.equal((await fetch(`${admin}/calls?key=42`)).status, 401);
  });

  it("shows only the dashboard's overview without the token, and lets a browser log in", async (t) => {
    const { admin, file, token } = await start(t);
    const accept = 'text/html';
    assert.ok(
      (await (await fetch(admin)).text()).includes(`Log in</a> with the password in ${file}`),
    );
    assert.equal((await fetch(`${admin}/?part=live`)).status, 200);
    const basic = { accept, authorization: `Basic ${btoa(`:${token}`)}` };
    for (const query of ['login', 'went=a', 'tab=trace', 'part=live&went=a', 'tab=rules']) {
      const { status, headers } = await fetch(`${admin}/?${query}`, { headers: { accept } });
      assert.deepEqual([status, headers.get('www-authenticate')?.split(' ')[0]], [401, 'Basic']);
      assert.equal((await fetch(`${admin}/?${query}`, { headers: basic })).status, 200);
    }
  });

  it('takes the token from a link, and keeps it in the address after a change', async (t) => {
    const { admin, token } = await start(t);
    const change = { method: 'POST', body: 'instance=here&weight=2' };
    assert.equal((await fetch(`${admin}/${'x'.repeat(43)}/`, change)).status, 401);
    const changed = await fetch(`${admin}/${token}/`, change);
    assert.deepEqual([changed.redirected, changed.url], [true, `${admin}/${token}/`]);
    assert.doesNotMatch(await changed.text(), /read-only/u);
  });

  it('keeps a browser logged in, whether by a link or by the password', async (t) => {
    if (!requireTool('chromium', t)) return;
    const { admin, token } = await start(t);
    const browser = await openBrowser(t);
    for (const url of [`${admin}/${token}/`, `${admin.replace('//', `//any:${token}@`)}/?login`]) {
      const page = await browser.newPage();
      await page.goto(url);
      await page.getByRole('link', { name: 'Rules' }).click();
      await page.getByRole('link', { name: 'Overview' }).click();
      await page.getByLabel('Change here').click();
      await page.getByRole('button', { name: 'weight' }).click();
      await page.getByLabel('Change here').waitFor();
    }
  });

  it('obeys the commands of its account, whichever token they were given', async (t) => {
    const { admin } = await start(t);
    const other = join(newFolder(t), 'token');
    const refusals = async (): Promise<unknown> =>
      /refused_401"\} (\d+)/u.exec(await (await fetch(`${admin}/metrics`)).text())?.[1];
    writeFileSync(other, 'the-token-of-another-cluster');
    for (const url of [admin, admin.replace('127.0.0.1', 'localhost')])
      assert.equal((await run(['log', 'warn', '--admin', url])).err, '');
    assert.equal(await refusals(), '1');
    assert.equal((await run(['log', 'warn', '--admin', admin, '--token-file', other])).err, '');
  });

  it('names the file and the next step to a command that cannot read it', async (t) => {
    const { admin, file } = await start(t);
    rmSync(file);
    const { exitCode, err } = await run(['sessions', 'get', 'a', '--admin', admin]);
    assert.equal(exitCode, 1);
    assert.ok(err.includes(`token in ${file}; run the command as the peer's account or as root`));
  });

  it("does not get its token sent to another port that passes on the peer's responses", async (t) => {
    const { admin } = await start(t);
    const seen: (string | undefined)[] = [];
    const relay = createServer(({ headers }, response) => {
      seen.push(headers.authorization);
      const challenge = { 'sailring-challenge': String(headers['sailring-challenge']) };
      void fetch(`${admin}/calls`, { headers: challenge }).then(({ status, headers: given }) =>
        response.writeHead(status, { 'sailring-proof': given.get('sailring-proof')! }).end(),
      );
    }).listen(0, '127.0.0.1');
    t.after(() => relay.close());
    await once(relay, 'listening');
    const { port } = relay.address() as AddressInfo;
    for (const host of ['127.0.0.1', 'localhost'])
      assert.equal((await fetchAdmin(`http://${host}:${port}/calls`)).status, 401);
    assert.deepEqual(seen, [undefined, undefined]);
  });
});

describe('A generated token', () => {
  it('is private, and stays the same in one data folder', async (t) => {
    const folder = newFolder(t);
    const [first, second] = [new AdminTokenFile(folder), new AdminTokenFile(folder)];
    await first.open();
    await first.close();
    await second.open();
    assert.deepEqual([second.text, second.file], [first.text, join(folder, 'admin-token')]);
    assert.equal(statSync(second.file!).mode & 0o777, 0o600);
  });

  it('is kept in a temporary folder if the data folder cannot be written', async (t) => {
    const notAFolder = join(newFolder(t), 'file');
    writeFileSync(notAFolder, '');
    const token = new AdminTokenFile(notAFolder);
    await token.open();
    assert.equal(readFileSync(token.file!, 'utf8'), `${token.text}\n`);
    await token.close();
    assert.equal(existsSync(token.file!), false);
  });
});
