import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { ServeHttp } from '../../../../src/host/io/http/index.ts';
import { useIdleClock } from '../../../support/idle-clock.ts';
import { RawClient, startRig } from './http-rig.ts';
import { echoing, nothing } from './listener-parts.ts';

useIdleClock();

/** Who was asked, what, and the first digit of the answer: 0 without one. */
const cases = [
  ['p1', '/whole', 2],
  ['p1', '/broken', 5],
  ['p1', '/silent', 0],
  ['none', '/forged', 4],
] as const;

describe('an HTTP request and its answer', () => {
  for (const [instance, path, status] of cases) {
    it(`are counted once, at ${instance} for ${path}`, async (t) => {
      const asked = Promise.withResolvers<undefined>();
      const given = Promise.withResolvers<undefined>();
      const serve: ServeHttp = (name, request, envelope, response) => {
        if (path === '/whole') return echoing(name, request, envelope, response);
        if (path === '/broken') response.reset('broken');
        asked.resolve(undefined);
        return { ...nothing, reset: () => given.resolve(undefined) };
      };
      const routing = { onInvalidStamp: 'reject' } as const;
      const rig = await startRig(t, { instances: { p1: serve }, routing });
      const client = new RawClient(t, rig.port);
      const cookie = path === '/forged' ? 'Cookie: BEROUTE=forged\r\n' : '';
      client.send(`POST ${path} HTTP/1.1\r\nHost: a\r\n${cookie}Connection: close\r\n\r\n`);
      if (path === '/silent') {
        await asked.promise;
        client.socket.destroy();
        await given.promise;
      } else await client.end();
      const { counts, times } = rig.counters.requests.of(instance).http.get('POST')!;
      assert.deepEqual(
        [...counts],
        [0, 1, 2, 3, 4, 5, 6].map((digit) => Number(digit === status)),
      );
      assert.equal(
        times.counts.reduce((sum, count) => sum + count),
        Number(status > 0),
      );
    });
  }
});
