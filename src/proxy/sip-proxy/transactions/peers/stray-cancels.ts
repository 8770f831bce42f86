import { BoundedCache } from '../../../../base/bounded-cache.ts';
import { callOf, inviteOf } from '../../../../cluster/calls/call-names.ts';
import { mayServe } from '../../../../cluster/view/index.ts';
import type { SipMessage } from '../../../../protocol/sip/index.ts';
import { transactionLimits } from '../../../../protocol/sip/limits.ts';
import { deliverTo } from '../../deliver.ts';
import type { Searcher } from '../../directory/search.ts';
import { slowLinkLimits } from '../../limits.ts';
import type { PipelineOptions } from '../../ports.ts';
import type { SipRequest, SipRoute } from '../../request.ts';
import { unknownCall } from '../../request-pool.ts';
import { branchOf } from '../../rewrite/branch.ts';
import type { Verdict } from '../../stage.ts';
import { isReliableTo } from '../destination.ts';

/*
 * Handles a CANCEL that cannot be sent to the instance of its INVITE. Any other instance responds 481 (RFC 3261 section
 * 9.2), after which the caller stops retransmitting, and the call rings on.
 *
 * - If the directory names an instance that is away, the CANCEL fails over, because the INVITE may have done so too. The
 *   481 is withheld for a while, so that a retransmission can reach the instance when it returns.
 * - If neither the directory nor the call table has the INVITE, its entry may have been lost with a peer, or be on the
 *   other side of a partition. All instances of the pool then get the CANCEL. While a peer is out of reach, the 481
 *   is withheld in the same way, also if the directory names an instance.
 * - If the call table shows the INVITE at several instances, as after a failover from a paused server, each of them gets
 *   the CANCEL.
 */

/** A cluster that has been calm for this long has lost no entries, so it neither multiplies nor delays invented CANCELs. */
const stableMs = transactionLimits.timeoutMs + transactionLimits.inviteTimeoutMs;

interface Stray {
  /** The time until which every 481 is withheld. */
  readonly untilMs: number;
  /** The number of further copies whose 481 is still expected. */
  copies: number;
}

export class StrayCancels {
  readonly #options: PipelineOptions;
  readonly #searcher: Searcher;
  /** The stray CANCELs by the branch of our Via. */
  #strays: BoundedCache<Stray> | undefined;

  constructor(options: PipelineOptions, searcher: Searcher) {
    this.#options = options;
    this.#searcher = searcher;
  }

  /** Must be called before a CANCEL is delivered, because an embedded module responds during the delivery. */
  delivering(request: SipRequest, route: SipRoute): void {
    const { known, located } = route;
    const namesInstance = ['stamp', 'stamp-key', 'addressed'].includes(located.reason);
    const isSettled = this.#isCalmFor(known === undefined ? stableMs : transactionLimits.timeoutMs);
    const isInDoubt = !namesInstance && !isSettled;
    const open = this.#options.tracked.instancesWithInvite(
      callOf(request.message),
      inviteOf(request.message),
    );
    const copies = open.filter((name) => name !== located.instance);
    const others = isInDoubt && known === undefined ? this.#otherInstances(request, route) : copies;
    const mayWait = this.#mayWait(request, route, isInDoubt);
    if (!mayWait && others.length === 0) return;
    const stray = this.#remember(request, mayWait, others.length);
    const copy = { ...request, isOwn: true, isFurtherCopy: true } as const;
    for (const instance of others)
      if (!deliverTo(instance, copy, route, this.#options)) stray.copies--;
  }

  /** Returns whether a response must not reach the caller. */
  withholds({ status, cseqMethod, topVia }: SipMessage): boolean {
    if (status !== 481 || cseqMethod !== 'CANCEL') return false;
    const stray = this.#strays?.peek(topVia?.branch ?? '');
    if (stray === undefined || (stray.copies-- <= 0 && this.#options.now() >= stray.untilMs))
      return false;
    this.#options.counters.count('sip_slow_links', 'stray-cancel');
    return true;
  }

  /** Whether a CANCEL whose pool or trunk is in doubt waits for a peer that knows its INVITE, instead of being rejected. */
  postpones(request: SipRequest, verdict: Verdict): boolean {
    if (verdict.kind !== 'answer') return false;
    if (verdict.answer !== unknownCall && verdict.answer !== request.rejectionIfUnknown)
      return false;
    if (request.message.method !== 'CANCEL' || this.#isCalmFor(stableMs)) return false;
    if (!this.#options.peer.mayLackPeers()) return false;
    return this.#options.now() < this.#remember(request, true, 0).untilMs;
  }

  /** Whether the 481 is withheld. With a connection on both sides, nobody would retransmit the CANCEL (RFC 3261 section 17.1.2.2). */
  #mayWait(request: SipRequest, { known, located }: SipRoute, isInDoubt: boolean): boolean {
    const { instance = '' } = located;
    const isReliable = isReliableTo(instance, request, this.#options);
    const isIncomplete = isInDoubt && this.#options.peer.mayLackPeers();
    if (isIncomplete && (request.arrival.transport === 'UDP' || !isReliable)) return true;
    if (known === undefined) return false;
    return known.instance !== instance || this.#options.presence.ofLink(instance) === 'down';
  }

  /**
   * Whether the ring, the rules and the peers have not changed for some time. The other side of a partition keeps taking
   * calls and copies of INVITEs, however long the partition lasts.
   */
  #isCalmFor(durationMs: number): boolean {
    const { view, now, peer } = this.#options;
    const { convergingUntilMs, peersSinceMs = -Infinity } = view();
    const ringSinceMs = (convergingUntilMs || -Infinity) - transactionLimits.timeoutMs;
    return now() - Math.max(ringSinceMs, peersSinceMs) >= durationMs && !peer.hasAwayPeers();
  }

  #remember({ message }: SipRequest, mayWait: boolean, copies: number): Stray {
    const branch = branchOf(message);
    const strays = (this.#strays ??= new BoundedCache(slowLinkLimits.lookupsRemembered));
    const waitsUntilMs = mayWait ? this.#options.now() + slowLinkLimits.heldMsMax : 0;
    const stray = { untilMs: strays.peek(branch)?.untilMs ?? waitsUntilMs, copies };
    strays.set(branch, stray);
    return stray;
  }

  #otherInstances({ arrival }: SipRequest, { located }: SipRoute): readonly string[] {
    const { instance, keyDigest } = located;
    const view = this.#options.view();
    const others = [...view.instances.values()]
      .filter(({ name, status }) => name !== instance && status !== 'disabled')
      .flatMap(({ name }) => (mayServe(view, name, keyDigest) ? name : []));
    return this.#searcher.maySearch(others.length, arrival.address) ? others : [];
  }
}
