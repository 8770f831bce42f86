import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { describe, it } from 'node:test';
import type { CreateApplication } from '../../src/sessions/module/interface.ts';
import { simulate } from '../../src/testing/index.ts';
import '../support/package-names.ts';

const urlOf = (path: string): URL => new URL(`../../${path}`, import.meta.url);
const foreign = { headers: { Origin: 'https://evil.example' } };
const refer = { method: 'REFER', headers: [['Refer-To', '<tel:+15550100>']] } as const;

async function start(name: string, rules?: string) {
  const { createApplication } = (await import(urlOf(`docs/examples/${name}.mjs`).href)) as {
    createApplication: CreateApplication;
  };
  const options = rules === undefined ? {} : { rules: readFileSync(urlOf(rules), 'utf8') };
  const cluster = await simulate(createApplication, { peers: 1, store: 'memory', ...options });
  const caller = cluster.phone('sip:eve@192.0.2.60');
  const dial = async (uri: string, headers: [string, string][] = []) => {
    const call = caller.call(uri, { headers });
    await cluster.run(1_000);
    return call;
  };
  return { cluster, dial };
}

describe('The examples', () => {
  it('click-to-dial serves no foreign page, and dials no number', async () => {
    const { cluster } = await start('click-to-dial');
    const ann = cluster.phone('sip:ann@127.0.0.1:5091');
    const post = async (from: string, init = {}): Promise<number> =>
      (await cluster.fetch(`/?from=${from}&to=${ann.uri}`, { method: 'POST', ...init })).status;
    assert.equal(await post(ann.uri, foreign), 403);
    assert.equal(await post('sip:%2B15550100@127.0.0.1:5060'), 400);
    assert.equal(ann.calls.length, 0);
  });

  it('the conference takes only calls to a room, and serves no foreign page', async () => {
    const { cluster, dial } = await start('conference', 'dcr-examples/conference.xml');
    assert.equal((await dial('sip:7@example.com')).status, 200);
    assert.equal((await dial('sip:lobby@example.com')).status, 404);
    const page = await cluster.fetch('/?ConferenceName=7', { method: 'POST', ...foreign });
    assert.equal(page.status, 403);
  });

  it("the voicemail relays no caller's transfer", async () => {
    const { cluster, dial } = await start('voicemail');
    cluster.phone('sip:ann@127.0.0.1:5091');
    assert.equal((await (await dial('sip:ann@example.com')).send(refer)).status, 403);
  });

  it("the queue relays no caller's transfer", async () => {
    const { cluster, dial } = await start('queue', 'docs/examples/queue.xml');
    const ann = cluster.phone('sip:ann@127.0.0.1:5091');
    const call = await dial('sip:sales@example.com');
    assert.equal(ann.calls.length, 1);
    assert.equal((await call.send(refer)).status, 403);
  });
});
