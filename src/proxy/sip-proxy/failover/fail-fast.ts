import { featureLevels } from '../../../cluster/features.ts';
import type { PipelineOptions } from '../ports.ts';

/** Returns `sip.failover.failFast`. Its default waits for all peers, because peers that disagree split conferences. */
export function failsFast({ config, view }: Pick<PipelineOptions, 'config' | 'view'>): boolean {
  return config.sip.failover.failFast ?? view().level >= featureLevels.failFast;
}
