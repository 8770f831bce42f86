import type { Assignment } from '../../protocol/sip/index.ts';
import { linkLimits } from '../limits.ts';
import type { Messenger } from './messages.ts';
import { notificationTable } from './notifications.ts';
import { queryTable } from './queries.ts';

/** An encoded query for one peer. */
export interface PeerAsk {
  readonly peer: string;
  readonly transaction: string;
  readonly proposal: Assignment | undefined;
}

/** The link methods that send notifications (`Note` frames) and queries (`Ask` frames). */
export interface MessageLinks {
  sendNote(peer: string, transaction: string, assignment: Assignment, mayWait?: boolean): void;
  /** Sends at most `linkLimits.queriesPerAskMax` queries at once. Calls `done` as {@link Messenger.query} does. */
  ask(asks: readonly PeerAsk[], done: (found: Assignment | undefined) => void): void;
}

/**
 * Creates the {@link Messenger} that encodes notifications and queries and sends them over the links.
 *
 * @param links Resolved on each use, because the links are built after the features that send over them.
 * @param level Returns the current cluster protocol level.
 */
export function createMessenger(links: () => MessageLinks, level: () => number): Messenger {
  return {
    notify(peer, message, mayWait) {
      const note = notificationTable.encode(message, level());
      if (note !== undefined) links().sendNote(peer, note.transaction, note.assignment, mayWait);
    },
    query(peers, query, done): void {
      const encoded = queryTable.encode(query, level());
      // The links complete an empty query later, so `done` is not called synchronously.
      if (encoded === undefined) return links().ask([], done);
      const { transaction, assignment: proposal } = encoded;
      const asks = peers.map((peer) => ({ peer, transaction, proposal }));
      const batchSize = linkLimits.queriesPerAskMax;
      if (asks.length <= batchSize) return links().ask(asks, done);
      let openBatches = Math.ceil(asks.length / batchSize);
      const unanswered: string[] = [];
      const batchDone = (found: Assignment | undefined, slow: readonly string[] = []): void => {
        unanswered.push(...slow);
        if (openBatches === 0) return;
        openBatches = found === undefined ? openBatches - 1 : 0;
        if (openBatches === 0) done(found, unanswered);
      };
      for (let at = 0; at < asks.length; at += batchSize) {
        links().ask(asks.slice(at, at + batchSize), batchDone);
      }
    },
  };
}
