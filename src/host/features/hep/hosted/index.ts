import type { FeatureHost, HostedPart } from '../../feature.ts';
import { HepMirror } from './hep-mirror.ts';

/** Taps the SIP sockets while the configuration names a capture server. */
export function hostCapture({ node, log, tapSip }: FeatureHost): HostedPart {
  const { config, world } = node;
  const mirror = new HepMirror({ node: config.name, counters: world.counters, log });
  const configure = (settings: typeof config.hep): void => {
    mirror.configure(settings);
    tapSip(mirror.copy);
  };
  mirror.secrets.addTrunks(config.trunks);
  return {
    services: [{ start: () => configure(config.hep), stop: () => configure(undefined) }],
    reload(keys) {
      if (keys.some((key) => key.startsWith('hep.'))) configure(config.hep);
      if (keys.includes('trunks')) mirror.secrets.addTrunks(config.trunks);
    },
  };
}
