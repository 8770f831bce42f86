import { parseHostPort } from '../config/address.ts';
import type { World } from './world.ts';

/** Reports whether the host of a `host:port` runs, or undefined if that cannot be found out. */
export type ProbeHost = (hostPort: string, done: (isUp: boolean | undefined) => void) => void;

/** The results of a connection attempt that show that nothing is there. */
const silences: readonly (string | undefined)[] = ['no response', 'no route to host'];

/** A kernel accepts or refuses a connection whatever its processes do, so only a host that is off or cut off stays silent. */
export function hostProbeOf(world: Pick<World, 'probePort'>): ProbeHost {
  return (hostPort, done) => {
    const { host: address, port = 0 } = parseHostPort(hostPort) ?? {};
    if (address === undefined || world.probePort === undefined) return done(undefined);
    const flags = { isFloating: false, isRequired: false };
    world.probePort({ ...flags, role: 'server', transport: 'tcp', address, port }, (cause) =>
      done(!silences.includes(cause)),
    );
  };
}
