import type { KeyDigest } from '../../../base/key-digest.ts';
import type { Confirmation } from '../../store/round.ts';
import type { SessionLabel } from '../session-entries.ts';

/** Which routing keys use a short digest at this instance. It covers the sessions that have stored nothing yet. */
export interface Claims {
  owner?: SessionLabel;
  guests?: Set<KeyDigest>;
  /** The commit of the latest marker. A guest's write could not be found again without it. */
  marking?: Confirmation | undefined;
}
