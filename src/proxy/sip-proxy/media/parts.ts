import type { Log } from '../../../base/log.ts';
import type { Engines } from '../../media/engines.ts';
import type { Releases } from '../../media/releases.ts';
import type { SessionChanges } from '../../media/session-changes.ts';
import type { Sessions } from '../../media/sessions.ts';
import type { PipelineOptions } from '../ports.ts';
import type { ForkMemory } from './fork-memory.ts';
import type { UnansweredOffers } from './unanswered-offers.ts';

/** What the anchoring of requests and of responses shares. */
export interface AnchoringParts {
  readonly options: PipelineOptions;
  readonly engines: Engines;
  readonly sessions: Sessions;
  readonly changes: SessionChanges;
  readonly releases: Releases;
  readonly log: Log<'warn'>;
  readonly unanswered: UnansweredOffers;
  readonly forks: ForkMemory;
}
