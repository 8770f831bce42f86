import type { ProbeHost } from '../../cluster/presence/index.ts';
import { parseHostPort } from '../config/address.ts';
import type { World } from './world.ts';

/** What the result of a connection attempt says about its host. Other errors, such as an unknown name, say nothing. */
const isUpAfter: ReadonlyMap<string | undefined, boolean> = new Map([
  [undefined, true],
  ['connection refused', true],
  ['connection reset', true],
  ['no response', false],
  ['no route to host', false],
]);

/** A kernel accepts or refuses a connection whatever its processes do, so only a host that is off or cut off stays silent. */
export function hostProbeOf(world: Pick<World, 'probePort'>): ProbeHost {
  return (hostPort, done) => {
    const { host: address, port = 0 } = parseHostPort(hostPort) ?? {};
    if (address === undefined || world.probePort === undefined) return done(undefined);
    const flags = { isFloating: false, isRequired: false };
    world.probePort({ ...flags, role: 'server', transport: 'tcp', address, port }, (cause) =>
      done(isUpAfter.get(cause), cause === undefined),
    );
  };
}
