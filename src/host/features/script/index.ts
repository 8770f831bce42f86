import type { FeatureDefinition } from '../feature.ts';
import { ScriptRouting } from './routing.ts';

/** The site's routing script, which decides about each new request before the rules. `interface.ts` has what it sees and returns. */
export const script: FeatureDefinition<ScriptRouting> = {
  create: (node) => new ScriptRouting(node),
  counters: {
    script_faults: `Imports of the routing script, and calls of its function close, that have failed or timed out.
      load close`,
    script_runs: `Runs of the routing script, its failures by cause, and the runs whose claim had no response in time.
      started exception timeout invalid full unclaimed`,
    script_http_responses: `HTTP responses of the routing script, by class. The metrics of requests and errors omit them.
      2xx 3xx 4xx 5xx`,
  },
  reasons: {
    sip_drops: ['waiting-for-script', 'script-mismatch'],
    sip_refusals: ['script', 'script-challenge', 'script-failed'],
  },
  host: async (routing, peer) => (await import('./hosted/index.ts')).hostScript(routing, peer),
};
