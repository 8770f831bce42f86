import { BoundedCache } from '../../../../base/bounded-cache.ts';
import { callName } from '../../../../cluster/calls/call-names.ts';
import type { ForwardingQuery } from '../../../../cluster/messages/index.ts';
import type { Assignment, SipMessage } from '../../../../protocol/sip/index.ts';
import type { Directory } from '../../directory/directory.ts';
import { peersOf } from '../../../../cluster/view/index.ts';
import type { Searcher } from '../../directory/search.ts';
import { forwardingLimits } from '../../limits.ts';
import type { PipelineOptions } from '../../ports.ts';
import { branchOf } from '../../rewrite/branch.ts';
import { facts, type InviteHistory } from '../history.ts';
import { branchOfResponse } from '../names.ts';

export interface QueryTools {
  readonly directory: Directory;
  readonly searcher: Searcher;
  /** Runs a step, and catches its exceptions. */
  readonly guard: (step: () => void) => void;
}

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
export class PeerQueries {
  readonly #options: PipelineOptions;
  readonly #tools: QueryTools;
  readonly #history: InviteHistory;
  /** The recent INVITEs for which this peer has seen a CANCEL or heard of a failover, by their directory name. */
  readonly #invites = new BoundedCache<'cancelled' | 'moved'>(forwardingLimits.callsRemembered);

  constructor(options: PipelineOptions, tools: QueryTools, history: InviteHistory) {
    this.#options = options;
    this.#tools = tools;
    this.#history = history;
  }

  /** Has the peer that forwarded an INVITE cancel it. `done` receives false if no live peer has the transaction. */
  cancel(cancel: SipMessage, done: (isCancelled: boolean) => void): void {
    this.#query({ kind: 'cancel-forwarded', branch: branchOf(cancel) }, done);
  }

  /** Finds out whether another peer has forwarded a response to an INVITE. A no is certain if all peers have given it. */
  findResponse(branch: string, done: (isFound: boolean, isCertain: boolean) => void): void {
    const { view, peer, ports } = this.#options;
    const others = peersOf(view()).filter((name) => name !== view().self);
    // These queries count as a source of their own, so that they leave room for those of a failover.
    if (others.length === 0) done(false, !peer.hasAwayPeers());
    else if (!this.#tools.searcher.maySearch(others.length, 'find-response')) done(false, false);
    else
      ports.query(others, { kind: 'find-response', branch }, (found, silent = []) =>
        done(found !== undefined, silent.length === 0 && !peer.hasAwayPeers()),
      );
  }

  /** Repeats the query of {@link findResponse} for a peer that has missed it, because the CANCEL may enter there. */
  announceTrying(peer: string, branch: string): void {
    const query = { kind: 'find-response', branch } as const;
    this.#tools.searcher.search([peer], query, () => undefined, 'find-response');
  }

  /** Calls back with true unless another peer forwards the same request and is further ahead with it. */
  claim(branch: string, done: Replied): void {
    const query = { kind: 'claim-forwarded', branch, peer: this.#options.names.self } as const;
    this.#query(query, (isKept, silentPeers) =>
      this.#tools.guard(() => done(!isKept, silentPeers)),
    );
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

  /** Announces that an INVITE has failed over. `done` receives whether another peer has seen its CANCEL. */
  moved(
    invite: SipMessage,
    transaction: string,
    assignment: Assignment,
    from: string | undefined,
    done: Replied,
  ): void {
    const call = callName(invite.callId);
    this.#tools.directory.callMoved(call, assignment, from);
    this.#query({ kind: 'call-moved', transaction, call, assignment }, done);
  }

  /** Handles that announcement of another peer. Returns whether this peer has seen a CANCEL. */
  movedElsewhere(query: Extract<ForwardingQuery, { kind: 'call-moved' }>): boolean {
    const { transaction, call, assignment } = query;
    const from = this.#tools.directory.recall(transaction)?.instance;
    if (this.#tools.directory.store(transaction, assignment)) {
      this.#tools.directory.callMoved(call, assignment, from);
      this.#tools.searcher.callMoved(call, assignment.instance);
    }
    if (this.#invites.peek(transaction) === 'cancelled') return true;
    this.#invites.set(transaction, 'moved');
    return false;
  }

  /**
   * Records a lost peer's response for which this peer has no state, and returns whether it may be forwarded. If one of
   * several targets sends 503, or sends 487 without a CANCEL of the sender, the lost peer may have moved the call to the
   * next target. That response would end the call for the sender and leave the next target ringing.
   */
  inherits(response: SipMessage): boolean {
    const { status, cseqMethod, topVia } = response;
    if (cseqMethod !== 'INVITE' || topVia?.branch === undefined) return true;
    const branch = branchOfResponse(response);
    // The peer with the CANCEL has sent it to all targets, and the ACK must follow it from here too.
    if (status === 487 && this.#history.has(branch, facts.cancelledElsewhere))
      this.#history.add(branch, facts.cancelledWithoutState);
    if (this.#history.has(branch, facts.cancelledWithoutState)) return true;
    if ((status === 503 || status === 487) && topVia.branch !== branch) return false;
    // The ingress peer may only lack a link to this one. A third peer then rejects its claim.
    if (!this.#history.has(branch, facts.bypassed)) this.announceResponse(branch);
    this.#history.add(branch, facts.bypassed);
    return true;
  }

  announceResponse(branch: string): void {
    const { view, ports } = this.#options;
    for (const peer of peersOf(view()))
      if (peer !== view().self) ports.notify(peer, { kind: 'invite-responded', branch });
  }

  /** Calls back with true if any other peer answers yes. */
  #query(query: ForwardingQuery, done: Replied): void {
    const view = this.#options.view();
    const others = peersOf(view).filter((peer) => peer !== view.self);
    this.#tools.searcher.search(others, query, (found, silent) =>
      done(found !== undefined, silent),
    );
  }
}
