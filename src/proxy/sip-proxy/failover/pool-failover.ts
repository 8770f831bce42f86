import type { FailoverPolicy } from '../../../base/failover-policy.ts';
import type { KeyDigest } from '../../../base/key-digest.ts';
import { defaultPool } from '../../../base/pool.ts';
import { tagOfDigest } from '../../../protocol/ring/index.ts';
import { pipelineLimits } from '../limits.ts';
import type { PipelineOptions } from '../ports.ts';

/** Returns the failover policy of a routing key's pool: the pool's own keys, and `sip.failover` for the others. */
export function poolFailover(keyDigest: KeyDigest, options: PipelineOptions): FailoverPolicy {
  const own = ownKeys(keyDigest, options);
  const { failover } = options.config.sip;
  const keys = own === undefined ? failover : { ...failover, ...own };
  const { statuses, responseMs, progressMs, attemptsMax } = keys;
  return {
    statuses,
    responseMs: responseMs ?? (statuses.length > 0 ? pipelineLimits.responseMs : 0),
    progressMs,
    attemptsMax,
  };
}

function ownKeys(
  keyDigest: KeyDigest,
  { config: { pools }, view }: PipelineOptions,
): Partial<FailoverPolicy> | undefined {
  if (pools === undefined) return undefined;
  return pools[view().pools?.get(tagOfDigest(keyDigest))?.name ?? defaultPool]?.sip?.failover;
}
