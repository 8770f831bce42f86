import assert from 'node:assert/strict';
import { performance as imported } from 'node:perf_hooks';
import { hrtime, uptime } from 'node:process';
import { describe, it } from 'node:test';
import { simulate } from '../../src/testing/index.ts';
import { realNowMs } from '../../src/testing/monotonic-time.ts';

const msOf = ([seconds, nanoseconds]: [number, number]): number =>
  seconds * 1_000 + nanoseconds / 1e6;

const readings = (): number[] => [
  performance.now(),
  imported.now(),
  msOf(process.hrtime()),
  Number(hrtime.bigint()) / 1e6,
  uptime() * 1_000,
];

describe('the monotonic clocks of a simulated module', () => {
  it('advance as Date does', async () => {
    let since: [number, number] | undefined;
    const fetch = (): Response =>
      Response.json([Date.now(), msOf(hrtime((since ??= hrtime()))), ...readings()]);
    const cluster = await simulate(() => ({ fetch }), { peers: 1 });
    const before = (await (await cluster.fetch('/')).json()) as number[];
    await cluster.run(60_500);
    const after = (await (await cluster.fetch('/')).json()) as number[];
    const [dateMs, ...others] = after.map((ms, at) => ms - before[at]);
    for (const ms of others) assert.ok(Math.abs(ms - dateMs) < 1.01, `${ms} and ${dateMs}`);
  });

  it('do not run backwards between two runs, or from one cluster to the next', async () => {
    const seen = [readings()];
    for (let round = 0; round < 2; round++) {
      const resumed: PromiseWithResolvers<void> = Promise.withResolvers();
      const cluster = await simulate(
        () => {
          seen.push(readings());
          setTimeout(() => seen.push(readings()), 600_000);
          void resumed.promise.then(() => seen.push(readings()));
          return {};
        },
        { peers: 1 },
      );
      await cluster.run(600_000);
      resumed.resolve();
      await resumed.promise;
    }
    assert.equal(seen.length, 7);
    for (const [step, values] of seen.slice(1).entries())
      for (const [at, ms] of values.entries()) assert.ok(ms >= seen[step][at], `${step}, ${at}`);
  });

  it('let a busy loop end', async () => {
    const fetch = (): Response => {
      const endMs = performance.now() + 80;
      for (let turn = 0; turn < 1e6; turn++) if (performance.now() >= endMs) return new Response();
      return new Response(null, { status: 508 });
    };
    const cluster = await simulate(() => ({ fetch }), { peers: 1 });
    assert.equal((await cluster.fetch('/')).status, 200);
  });

  it('leave the real time to the test', async () => {
    const cluster = await simulate(() => ({}), { peers: 1 });
    await cluster.run(60_000);
    const [firstMs, ms, lastMs] = [realNowMs(), performance.now(), realNowMs()];
    assert.ok(firstMs <= ms && ms <= lastMs);
  });
});
