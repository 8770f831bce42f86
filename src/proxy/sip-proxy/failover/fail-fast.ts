import type { PipelineOptions } from '../ports.ts';

/** Returns `sip.failover.failFast`, which is on by default. */
export function failsFast({ config }: Pick<PipelineOptions, 'config'>): boolean {
  return config.sip.failover.failFast ?? true;
}
