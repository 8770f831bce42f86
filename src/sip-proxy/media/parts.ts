import type { Engines } from '../../media/engines.ts';
import type { Sessions } from '../../media/sessions.ts';
import type { PipelineOptions } from '../ports.ts';
import type { ForkMemory } from './fork-memory.ts';
import type { UnansweredOffers } from './unanswered-offers.ts';

/** What the anchoring of requests and of responses shares. */
export interface AnchoringParts {
  readonly options: PipelineOptions;
  readonly engines: Engines;
  readonly sessions: Sessions;
  readonly unanswered: UnansweredOffers;
  readonly forks: ForkMemory;
}
