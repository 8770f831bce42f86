import assert from 'node:assert/strict';
import { it } from 'node:test';
import { explainHttp } from '../../src/observability/diagnostics/explain/explain-http.ts';
import { httpClient } from '../support/http-journeys.ts';
import { RoomSite } from './room-site.ts';

it('explain names the instance to which a drain moves a routing key that has moved before and has an open page', async () => {
  const site = await RoomSite.start();
  const setStatus = async (name: string, status: 'draining' | 'enabled'): Promise<void> => {
    for (const { core } of site.cluster.running) void core.state.setInstance(name, { status });
    await site.time.run(5_000);
  };
  await site.call('42');
  const first = await site.primaryOf('42');
  await setStatus(first, 'draining');
  await site.browser.webSocket('/?key=42');
  await setStatus(first, 'enabled');
  const second = await site.primaryOf('42');
  assert.notEqual(second, first);

  const scene = {
    parts: site.cluster.peer('p1').core.http.options,
    surroundings: { self: 'p1', isReached: () => true },
    entrances: { listeners: [{ port: 80 }], trustedProxies: [] },
  };
  const saved = { bytes: Buffer.from('GET /?key=42 HTTP/1.1\r\nHost: a\r\n\r\n') };
  const explained = await explainHttp(saved as never, httpClient, scene as never);
  await setStatus(second, 'draining');
  assert.partialDeepStrictEqual(explained, {
    outcome: { instance: second },
    ifDraining: { instance: await site.primaryOf('42') },
  });
});
