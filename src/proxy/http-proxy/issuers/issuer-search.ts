import type { KeyDigest } from '../../../base/key-digest.ts';
import { SharedRateLimiter } from '../../../base/rate-limiter.ts';
import type { Counters } from '../../../base/counters.ts';
import { httpLimits } from '../../../protocol/http/limits.ts';
import { transactionLimits } from '../../../protocol/sip/limits.ts';
import type { IssuedIds } from './issued-ids.ts';
import type { ClusterView } from '../../../cluster/view/index.ts';
import type { Messenger } from '../../../cluster/messages/index.ts';

export interface IssuerSearchParts {
  readonly issuedIds: IssuedIds;
  readonly messenger: Messenger;
  readonly view: () => ClusterView;
  readonly counters: Counters;
  /** Returns monotonic time in ms. */
  readonly now: () => number;
}

/** Queries the other peers for the instance that issued an HTTP session ID, and records the result in `issuedIds`. */
export class IssuerSearch {
  readonly #parts: IssuerSearchParts;
  readonly #rate = new SharedRateLimiter(httpLimits.issuerQueriesPerSecond);

  constructor(parts: IssuerSearchParts) {
    this.#parts = parts;
  }

  /**
   * Queries the peers for a session ID's digest. Calls `done` when one peer has named the instance that issued the ID,
   * when none has in time, or at once if no query may be sent.
   *
   * @param client the IP address of the client that sent the ID
   */
  ask(digest: KeyDigest, client: string, done: () => void): void {
    const { issuedIds, messenger, view, now } = this.#parts;
    const attempt = (peers: readonly string[], attemptsLeft: number): void => {
      if (attemptsLeft === 0 || peers.length === 0 || !this.#mayAsk(peers.length, client))
        return done();
      const beganMs = now();
      messenger.query(peers, { kind: 'find-issuer', digest }, (found) => {
        if (found !== undefined) issuedIds.learn(digest, found.instance);
        // A query that ends early was answered by all peers. After a timeout, a busy peer may still know the ID.
        if (found !== undefined || now() - beganMs < transactionLimits.askTimeoutMs / 2)
          return done();
        const unsuspected = peers.filter((it) => view().unavailable.get(it)?.cause !== 'suspected');
        attempt(unsuspected, attemptsLeft - 1);
      });
    };
    attempt(otherPeersOf(view()), httpLimits.issuerQueryAttemptsMax);
  }

  /**
   * Returns whether the rate limit allows sending this number of queries to other peers. Clients can invent session
   * IDs, and without the limit each invented ID would put load on the whole cluster.
   */
  #mayAsk(questions: number, client: string): boolean {
    if (this.#rate.take(this.#parts.now(), client, questions)) return true;
    this.#parts.counters.count('http_overlooked', 'issuer');
    return false;
  }
}

/** Returns the names of all other peers and worker processes. Remote servers have no peer, so they are omitted. */
export function otherPeersOf({ self, instances, peers }: ClusterView): readonly string[] {
  const names = new Set(peers?.members.map(({ name }) => name));
  for (const { name, isServer } of instances.values()) if (isServer !== true) names.add(name);
  names.delete(self);
  return [...names];
}
