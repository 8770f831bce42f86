import type { z } from 'zod';
import type { DeepReadonly } from '../../../base/deep-readonly.ts';
import type { hop, tracedPeer } from './shape.ts';

/** A request as the admin API shows it. Truncated texts end in `…`. */
export type ShownHop = DeepReadonly<z.infer<typeof hop>>;

/** One request as its ingress peer recorded it. A trace buffer has only the digest of the routing key. */
export type Hop = Omit<ShownHop, 'key'>;

/** The result of a trace query at one peer. */
export type TracedPeer = DeepReadonly<z.infer<typeof tracedPeer>>;
