import assert from 'node:assert/strict';
import type { ApiBody } from '../../src/host/admin/index.ts';
import type { NamespaceSite } from './namespace-site.ts';

/**
 * Has the cluster ask its servers about all calls, again and again, until it counts exactly so many and each has been
 * confirmed since the first question.
 */
export async function untilConfirmed(
  site: NamespaceSite,
  host: number,
  count: number,
): Promise<void> {
  const startMs = performance.now();
  const isSettled = async (): Promise<boolean> => {
    const elapsedMs = performance.now() - startMs;
    const text = await site.admin(host, '/calls/check', 'POST');
    const { calls } = JSON.parse(text ?? '{"calls":[]}') as ApiBody<'Calls'>;
    return calls.length === count && calls.every(({ silentMs }) => silentMs < elapsedMs);
  };
  await site.until(`the servers confirm ${count} calls, and deny the others`, isSettled, 90_000);
  const { notes = [] } = JSON.parse((await site.admin(host, '/overview'))!) as ApiBody<'Overview'>;
  // With `lostCalls`, the peers also hang up each call that a server has denied, and the overview reports that.
  assert.deepEqual(
    notes.filter(({ text }) => !/ has lost \d+ calls?: /u.test(text)),
    [],
  );
}
