import assert from 'node:assert/strict';
import { it } from 'node:test';
import { explainHttp } from '../../src/observability/diagnostics/explain/explain-http.ts';
import { explain } from '../../src/observability/diagnostics/explain/index.ts';
import { httpClient } from '../support/http-journeys.ts';
import { RoomSite } from './room-site.ts';

async function setStatus(
  site: RoomSite,
  name: string,
  status: 'draining' | 'enabled',
): Promise<void> {
  for (const { core } of site.cluster.running) void core.state.setInstance(name, { status });
  await site.time.run(5_000);
}

it('explain names the instance to which a drain moves a routing key that has moved before and has an open page', async () => {
  const site = await RoomSite.start();
  await site.call('42');
  const first = await site.primaryOf('42');
  await setStatus(site, first, 'draining');
  await site.browser.webSocket('/?key=42');
  await setStatus(site, first, 'enabled');
  const second = await site.primaryOf('42');
  assert.notEqual(second, first);

  const scene = {
    parts: site.cluster.peer('p1').core.http.options,
    surroundings: { self: 'p1', isReached: () => true },
    entrances: { listeners: [{ port: 80 }], trustedProxies: [] },
  };
  const saved = { bytes: Buffer.from('GET /?key=42 HTTP/1.1\r\nHost: a\r\n\r\n') };
  const explained = await explainHttp(saved as never, httpClient, scene as never);
  await setStatus(site, second, 'draining');
  assert.partialDeepStrictEqual(explained, {
    outcome: { instance: second },
    ifDraining: { instance: await site.primaryOf('42') },
  });
});

it('explain names the instance that has kept a session after its owner on the ring was drained and enabled', async () => {
  // With five peers, some have neither the session nor a replica of it.
  const site = await RoomSite.start({}, 5);
  await site.call('42');
  await site.write('42');
  const owner = await site.primaryOf('42');
  await setStatus(site, owner, 'draining');
  await setStatus(site, owner, 'enabled');
  await site.time.run(120_000);

  const explanations = site.cluster.running.flatMap(({ core }) => {
    const known = core.explainable()!;
    const entrances = { listeners: [{ port: 80 }], trustedProxies: [] };
    const peer = { ...known, http: { ...known.http, entrances } };
    return ['sip:42@example.com', 'http://example.com/?key=42'].map((text) =>
      explain(text, httpClient, peer),
    );
  });
  await site.time.run(1_000);
  const primary = await site.primaryOf('42');
  assert.notEqual(primary, owner);
  await setStatus(site, primary, 'draining');
  const ifDraining = { instance: await site.primaryOf('42') };
  for (const explained of await Promise.all(explanations))
    assert.partialDeepStrictEqual(explained, {
      outcome: { instance: primary },
      key: { owner, instance: primary, home: primary },
      ifDraining,
    });
});
