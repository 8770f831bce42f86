import { BoundedCache } from '../../base/bounded-cache.ts';
import { callName } from '../../calls/call-names.ts';
import { featureLevels } from '../../cluster/features.ts';
import type { ForwardingQuery } from '../../cluster/messages/index.ts';
import type { Assignment, SipMessage } from '../../sip/index.ts';
import type { Directory } from '../directory/directory.ts';
import { peersOf } from '../directory/entry-holders.ts';
import type { Searcher } from '../directory/search.ts';
import { usableVia } from '../flows/client-address.ts';
import { forwardingLimits } from '../limits.ts';
import type { PipelineOptions } from '../ports.ts';
import { branchOf } from '../rewrite/branch.ts';
import type { TransactionTable } from './table.ts';

type Replied = (isYes: boolean, silentPeers?: readonly string[]) => void;

/**
 * Only the ingress peer has the state of a transaction, but a retransmission or a CANCEL may enter at any peer. The
 * peers therefore query each other in four rare situations, and never for an ordinary call:
 *
 * - A CANCEL arrives for an INVITE that another peer has forwarded to a target of its own choice.
 * - A new call has had no response for a second; see `silent-calls.ts`.
 * - A peer is about to give up a silent or stalled target, whose responses may be going to another peer.
 * - A call has failed over to another instance. A CANCEL that crossed the rejection has reached only the old instance,
 *   so a peer that has seen such a CANCEL says so in its reply. A call that has avoided the owner of its routing key is
 *   announced in the same way, so that the answer to a challenge follows it.
 */
export class OtherPeers {
  readonly #options: PipelineOptions;
  readonly #table: TransactionTable;
  readonly #directory: Directory;
  readonly #searcher: Searcher;
  /** The recent INVITEs for which this peer has seen a CANCEL or heard of a failover, by their directory name. */
  readonly #invites = new BoundedCache<'cancelled' | 'moved'>(forwardingLimits.callsRemembered);

  constructor(
    options: PipelineOptions,
    table: TransactionTable,
    directory: Directory,
    searcher: Searcher,
  ) {
    this.#options = options;
    this.#table = table;
    this.#directory = directory;
    this.#searcher = searcher;
  }

  /** Has the peer that forwarded an INVITE cancel it. `done` receives false if no live peer has the transaction. */
  cancel(cancel: SipMessage, done: (isCancelled: boolean) => void): void {
    const branch = branchOf(cancel, usableVia(cancel));
    this.#query({ kind: 'cancel-forwarded', branch }, done);
  }

  /** Finds out whether another peer has forwarded a response to an INVITE. A no is certain if all peers have given it. */
  findResponse(branch: string, done: (isFound: boolean, isCertain: boolean) => void): void {
    const { view, peer, ports } = this.#options;
    const others = peersOf(view()).filter((name) => name !== view().self);
    // These queries count as a source of their own, so that they leave room for those of a failover.
    if (others.length === 0) done(false, !peer.hasAwayPeers());
    else if (!this.#searcher.maySearch(others.length, 'find-response')) done(false, false);
    else
      ports.query(others, { kind: 'find-response', branch }, (found, silent = []) =>
        done(found !== undefined, silent.length === 0 && !peer.hasAwayPeers()),
      );
  }

  /** Repeats the query of {@link findResponse} for a peer that has missed it, because the CANCEL may enter there. */
  announceTrying(peer: string, branch: string): void {
    this.#searcher.search(
      [peer],
      { kind: 'find-response', branch },
      () => undefined,
      'find-response',
    );
  }

  /** Implements `TableHost.takeOver`. */
  takeOver(branch: string, done: Replied): void {
    const query = { kind: 'claim-forwarded', branch, peer: this.#options.names.self } as const;
    this.#query(query, (isKept, silentPeers) => done(!isKept, silentPeers));
  }

  /**
   * Handles a CANCEL that is about to be routed to an instance. If its INVITE has failed over at another peer, that peer
   * cancels it first. The instance then responds to all copies of the CANCEL along that peer's path, where they end.
   *
   * @param transaction the name of the INVITE in the directory
   * @param done receives whether another peer has taken responsibility
   */
  cancelSeen(cancel: SipMessage, transaction: string, done: (isCancelled: boolean) => void): void {
    if (this.#invites.peek(transaction) === 'moved') return this.cancel(cancel, done);
    this.#invites.set(transaction, 'cancelled');
    done(false);
  }

  /** Announces that an INVITE has failed over, and cancels it if another peer has seen its CANCEL. */
  moved(invite: SipMessage, transaction: string, assignment: Assignment): void {
    const call = callName(invite.callId);
    const branch = branchOf(invite, usableVia(invite));
    this.#directory.callMoved(call, assignment);
    this.#query({ kind: 'call-moved', transaction, call, assignment }, (isCancelled) => {
      if (isCancelled) this.#table.cancel(branch);
    });
  }

  /** Answers another peer's query with yes or no. */
  answer(query: Exclude<ForwardingQuery, { kind: 'find-response' }>): boolean {
    switch (query.kind) {
      case 'cancel-forwarded':
        return this.#table.cancel(query.branch);
      case 'claim-forwarded':
        return this.#table.retains(query.branch, query.peer);
      case 'call-moved': {
        const { transaction, call, assignment } = query;
        if (this.#directory.store(transaction, assignment)) {
          this.#directory.callMoved(call, assignment);
          this.#searcher.callMoved(call, assignment.instance);
        }
        if (this.#invites.peek(transaction) === 'cancelled') return true;
        this.#invites.set(transaction, 'moved');
        return false;
      }
    }
  }

  /** Calls back with true if any other peer answers yes. */
  #query(query: ForwardingQuery, done: Replied): void {
    const view = this.#options.view();
    if (view.level < featureLevels.transactionState) return done(false);
    const others = peersOf(view).filter((peer) => peer !== view.self);
    this.#searcher.search(others, query, (found, silent) => done(found !== undefined, silent));
  }
}
