import { setTimeout as pause } from 'node:timers/promises';
import type { PeerStatus } from '../../host/admin/index.ts';
import { cliLimits } from '../limits.ts';

/**
 * Waits until every peer sees `count` live members that have joined, with all ready members on the ring. Drained and
 * disabled members are not expected on the ring.
 */
export async function waitForMembers(
  adminUrls: readonly string[],
  count: number,
  signal: AbortSignal,
): Promise<void> {
  await Promise.all(adminUrls.map((url) => waitForOne(url, count, signal)));
}

/** Waits until a peer responds or has exited, and calls `onPaused` if that takes long. */
export async function waitWhilePaused(adminUrl: string, onPaused: () => void): Promise<void> {
  for (let attempt = 0; ; attempt++) {
    const signal = AbortSignal.timeout(cliLimits.clusterPausedMs);
    await fetch(`${adminUrl}/readyz`, { method: 'HEAD', signal }).catch(() => undefined);
    if (!signal.aborted) return;
    if (attempt === 0) onPaused();
  }
}

async function waitForOne(adminUrl: string, count: number, signal: AbortSignal): Promise<void> {
  for (;;) {
    const response = await fetch(`${adminUrl}/status`, { signal });
    const seen = (await response.json()) as PeerStatus;
    if (isWhole(seen, count)) return;
    await pause(cliLimits.clusterPollMs, undefined, { signal });
  }
}

function isWhole({ state, members, ring }: PeerStatus, count: number): boolean {
  const living = members.filter((member) => member.state === 'alive');
  if (state === 'joining' || living.length !== count) return false;
  if (living.some(({ status = 'joining' }) => status === 'joining')) return false;
  return ring.members.length === living.filter(({ status }) => status === 'ready').length;
}
