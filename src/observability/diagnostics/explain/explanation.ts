import type { z } from 'zod';
import type { DeepReadonly } from '../../../base/deep-readonly.ts';
import type { TrunkDirection } from '../../../cluster/calls/trunk-legs.ts';
import type { RegistrationStatus } from '../../../proxy/sip-proxy/trunks/account/account-status.ts';
import type { TrunkUsage } from '../../../proxy/sip-proxy/trunks/limits/settings.ts';
import type { explanation, locatedKey } from './shape.ts';

/** The routing decision for a request, with its reasons. This object is the JSON output of `sailring explain`. */
export interface Explanation extends DeepReadonly<z.infer<typeof explanation>> {
  /** The calls and limits of the trunk, if the request begins a call on one. */
  readonly trunkUsage?: TrunkUsage & { readonly trunk: string; readonly direction: TrunkDirection };
  /** The cluster's registration at the trunk of an initial request, if that trunk has `register`. */
  readonly trunkRegistration?: RegistrationStatus;
  /** The `borderSummary` of that trunk. */
  readonly trunkBorder?: string;
}

/** The location of a routing key according to one peer. */
export type LocatedKey = DeepReadonly<z.infer<typeof locatedKey>>;

/** The source address that is assumed for a saved request. */
export type Source = Pick<Explanation['source'], 'address' | 'port'>;
export type Outcome = Explanation['outcome'];
export type SeenStamp = Explanation['stamp'];
export type SeenFlow = Explanation['flow'];
export type SeenMedia = NonNullable<Explanation['media']>;
export type SeenPool = NonNullable<Explanation['pool']>;
export type KeyLocation = NonNullable<Explanation['key']>;
