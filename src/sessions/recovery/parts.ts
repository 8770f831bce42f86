import type { Clock } from '../../base/clock.ts';
import type { Counters } from '../../base/counters.ts';
import type { LostCallMode } from '../../base/lost-calls.ts';
import type { ClusterView } from '../../cluster/view/index.ts';
import type { OpaqueNames } from '../../cluster/routing/opaque-names.ts';
import type { AcceptedByes } from './accepted-byes.ts';
import type { SavedCalls } from './saved-calls.ts';
import type { Translations } from './translations.ts';
import type { UnansweredCalls } from './unanswered-calls.ts';

/*
 * Hangs up or recovers the calls of a dead server, and moves the audio of a dead media engine.
 *
 * 1. Each peer saves the dialog, the INVITE and the SDP of the calls that pass it (saving.ts, open-offers.ts, saved-calls.ts).
 *    It also saves where a server wants a call to go on (resume-points.ts), and how to end one that rings (unanswered-calls.ts).
 * 2. The owner of an instance's shard looks for proof that calls are lost (instance-watch.ts, denials.ts, engine-watch.ts). It polls
 *    the other peers, which probe the server themselves and confirm that it is the only owner (poll.ts, witness.ts).
 * 3. That peer repairs each call at a limited rate (repair-queue.ts, repairs.ts). It sends the requests in the name of
 *    the server or of the other party (stand-in.ts), and saves each step, so that the next owner can continue.
 * 4. Afterwards the party's dialog differs from the server's in a tag, the CSeq numbers and the SDP origin
 *    (translations.ts). Messages are translated where they meet the server (server-edge.ts), so the party, the trunks,
 *    the media engines and the logs see one unbroken dialog.
 *
 * In this folder, the "party" is the other side of a server's call: a phone, a carrier or another server.
 */

/** What all parts of the recovery share. */
export interface RecoveryParts {
  readonly clock: Clock & { readonly unixMs: () => number };
  readonly counters: Counters;
  readonly view: () => ClusterView;
  readonly opaqueNames: OpaqueNames;
  readonly calls: SavedCalls;
  readonly unanswered: UnansweredCalls;
  readonly acceptedByes: AcceptedByes;
  readonly translations: Translations;
  /** Returns the `lostCalls` setting that applies to a pool. */
  readonly modeOf: (pool: string | undefined) => LostCallMode;
  /** Whether the audio of a dead engine is moved, as `media.recover` says. */
  readonly movesMedia: () => boolean;
}
