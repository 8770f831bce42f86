import type { FeatureDefinition } from '../feature.ts';

/** Copies SIP messages to a capture server, such as Homer. `hosted/hep-mirror.ts` has the overview. */
export const hep: FeatureDefinition = {
  create: () => ({}),
  counters: {
    hep_packets: `HEP copies of SIP messages that were sent to the capture server or dropped.
      sent slow too-large unreachable`,
  },
  host: async (_, peer) => (await import('./hosted/index.ts')).hostCapture(peer),
};
