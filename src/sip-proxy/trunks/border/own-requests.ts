import type { ListenerNames } from '../../arrival.ts';
import type { PipelineOptions } from '../../ports.ts';
import type { Trunk } from '../trunks.ts';
import { hidesTopology, withPublicHost } from './receiver.ts';
import { open, seal } from './seals.ts';

/* A probe and the cluster's REGISTER name their sender in the Call-ID, because the response may reach another process. */

export type OriginTools = Pick<PipelineOptions, 'names' | 'stamper' | 'view'>;

/** Returns the sent-by of such a request, and the name of this process for its Call-ID. */
export function originFor(
  trunk: Trunk,
  { own, advertised }: ListenerNames,
  tools: OriginTools,
): { sentBy: string; name: string } {
  const { names, stamper } = tools;
  if (!hidesTopology(trunk, tools)) return { sentBy: own, name: names.self };
  const name = seal([names.self], { kind: 'peer' }, stamper);
  return { sentBy: withPublicHost(own, advertised), name };
}

/** Returns the process that a name from {@link originFor} stands for. */
export function processNamed(name: string, { stamper }: OriginTools): string {
  return open(name, { kind: 'peer' }, stamper)?.[0] ?? name;
}
