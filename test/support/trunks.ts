import { trunks } from '../../src/host/config/sections/trunks.ts';
import type { Trunk } from '../../src/proxy/sip-proxy/trunks/trunks.ts';

/** Returns the UDP trunk `acme` with the defaults of the configuration, and the given keys replaced. */
export function trunkWith(keys: Partial<Trunk>): Trunk {
  const [defaults] = trunks.parse([{ name: 'acme' }]);
  return { ...(defaults as Trunk), transport: 'udp', largeRequestsOverTcp: true, ...keys };
}
