import { HttpWindows } from '../../src/proxy/overload/http-windows.ts';
import { clusterView } from './pipeline-parts.ts';
import { KeyOverrides } from '../../src/cluster/affinity/key-overrides.ts';
import type { HttpPipelineParts } from '../../src/proxy/http-proxy/pipeline.ts';

/** Returns the inputs of an HTTP pipeline that has no leases and neither traces nor generates trace IDs. */
export function withoutExtras(): Pick<
  HttpPipelineParts,
  'leases' | 'newTraceIds' | 'traceBuffer' | 'windows'
> {
  // The clock stands still, so no instance is ever slow.
  const windows = new HttpWindows(
    () => 0,
    () => clusterView('', {}),
  );
  return {
    windows,
    keyOverrides: new KeyOverrides(),
    newTraceIds: undefined,
    traceBuffer: undefined,
  };
}
