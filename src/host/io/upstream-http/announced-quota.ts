import type { Quota } from '../../../cluster/availability/probe-pace.ts';
import type { HeaderBlock } from '../../../protocol/http/index.ts';

/** A larger value of a reset header is a time since 1970 and not a duration. */
const resetSecondsMax = 1e9;
/** A larger time since 1970 is in milliseconds. */
const epochSecondsMax = 1e12;

/** Reads a server's quota from `RateLimit`, or from the `Remaining` and `Reset` headers that preceded that header. */
export function announcedQuota(headers: HeaderBlock): Quota | undefined {
  const member = (name: string, pattern: RegExp): number =>
    Number(
      pattern.exec(headers.get('ratelimit') ?? '')?.[1] ??
        headers.get(`ratelimit-${name}`) ??
        headers.get(`x-ratelimit-${name}`),
    );
  const requests = member('remaining', /[;,]\s*(?:r|remaining)=(\d+)/);
  const reset = member('reset', /[;,]\s*(?:t|reset)=(\d+)/);
  const sinceMs = reset > resetSecondsMax ? Date.parse(headers.get('date') ?? '') : 0;
  const resetMs = (reset > epochSecondsMax ? reset : reset * 1_000) - sinceMs;
  return Number.isFinite(requests + resetMs) ? { requests, resetMs } : undefined;
}
