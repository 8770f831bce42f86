import { BoundedCache } from '../../base/bounded-cache.ts';
import { mayServe } from '../../cluster/view/index.ts';
import type { SipMessage } from '../../sip/index.ts';
import { transactionLimits } from '../../sip/limits.ts';
import { deliverTo } from '../deliver.ts';
import type { Searcher } from '../directory/search.ts';
import { usableVia } from '../flows/client-address.ts';
import { slowLinkLimits } from '../limits.ts';
import type { PipelineOptions } from '../ports.ts';
import type { SipRequest, SipRoute } from '../request.ts';
import { branchOf } from '../rewrite/branch.ts';

/*
 * Handles a CANCEL that cannot be sent to the instance of its INVITE. Any other instance responds 481 (RFC 3261 section
 * 9.2), after which the caller stops retransmitting, and the call rings on.
 *
 * - If the directory names an instance that is away, the CANCEL fails over, because the INVITE may have done so too. The
 *   481 is withheld for a while, so that a retransmission can reach the instance when it returns.
 * - If the directory has no entry, it may have been lost with a peer. All instances of the pool then get the CANCEL, and
 *   the caller gets one response.
 */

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
    const { ports, now } = this.#options;
    const { known, located } = route;
    const isAway =
      known !== undefined &&
      (known.instance !== located.instance || ports.linkTo(known.instance) === 'down');
    const others = known === undefined ? this.#otherInstances(request, route) : [];
    if (!isAway && others.length === 0) return;
    const branch = branchOf(request.message, usableVia(request.message));
    const strays = (this.#strays ??= new BoundedCache(slowLinkLimits.lookupsRemembered));
    const { untilMs = isAway ? now() + slowLinkLimits.heldMsMax : 0 } = strays.peek(branch) ?? {};
    const stray = { untilMs, copies: others.length };
    strays.set(branch, stray);
    for (const instance of others) {
      if (!deliverTo(instance, { ...request, isOwn: true }, route, this.#options)) stray.copies--;
    }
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

  /** A stable cluster has lost no entries, so it does not multiply the CANCELs that anybody can invent. */
  #otherInstances({ arrival }: SipRequest, { located }: SipRoute): readonly string[] {
    const { instance, reason, keyDigest } = located;
    if (reason === 'stamp' || reason === 'stamp-key' || reason === 'addressed') return [];
    const view = this.#options.view();
    const { convergingUntilMs, instances } = view;
    const isStable = this.#options.now() >= convergingUntilMs + transactionLimits.inviteTimeoutMs;
    if (isStable || convergingUntilMs === 0) return [];
    const others = [...instances.values()]
      .filter(({ name, status }) => name !== instance && status !== 'disabled')
      .flatMap(({ name }) => (mayServe(view, name, keyDigest) ? name : []));
    return this.#searcher.maySearch(others.length, arrival.address) ? others : [];
  }
}
