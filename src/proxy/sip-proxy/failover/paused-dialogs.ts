import { BoundedCache, own } from '../../../base/bounded-cache.ts';
import { slowLinkLimits } from '../limits.ts';
import type { PipelineOptions } from '../ports.ts';
import type { SipRequest } from '../request.ts';
import { branchOf } from '../rewrite/branch.ts';
import type { SipResponse } from '../stage.ts';

/*
 * An in-dialog request leaves a silent server once that is down, because another server may share the dialog. One that
 * does not responds 481, which ends the call (RFC 3261 section 12.2.1.2) although its own server may still resume.
 *
 * The ingress peer therefore withholds that 481, and the 100 Trying that would stop the retransmissions of a re-INVITE. The
 * request stays open, and its stamp leads a retransmission back to the server once that has resumed.
 */

/** An ACK or CANCEL follows its INVITE, a BYE ends its call anyway, and a 481 makes a subscriber subscribe again at once. */
const exemptMethods: ReadonlySet<string> = new Set(['ACK', 'CANCEL', 'BYE', 'SUBSCRIBE']);

export class PausedDialogs {
  readonly #options: PipelineOptions;
  /** The server for which each request waits, and the end of that wait, by the branch of our Via. */
  #waits: BoundedCache<{ readonly home: string; readonly untilMs: number }> | undefined;

  constructor(options: PipelineOptions) {
    this.#options = options;
  }

  /** Must be called before a request is delivered, because an embedded module responds during the delivery. */
  delivering(request: SipRequest): void {
    const untilMs = this.#waitEndOf(request);
    if (untilMs === undefined) return;
    const home = own(request.recognised.stamp!.beroute);
    this.#waits ??= new BoundedCache(slowLinkLimits.lookupsRemembered);
    this.#waits.set(branchOf(request.message), { home, untilMs });
  }

  /** Returns whether a response must not be forwarded. Only the dialog's own server can say that the call has ended. */
  withholds({ message: { status, cseqMethod, topVia }, sender }: SipResponse): boolean {
    if ((status !== 481 && status !== 100) || cseqMethod === 'CANCEL') return false;
    const { now, counters } = this.#options;
    const wait = this.#waits?.peek(topVia?.branch ?? '');
    if (wait === undefined || wait.untilMs <= now() || wait.home === sender) return false;
    if (status === 481) counters.count('sip_slow_links', 'paused-dialog');
    return true;
  }

  /**
   * Returns the `needsResend` of a request whose 481 is withheld, which is true once when the wait ends. Between two
   * connections, nobody else would send the request again (RFC 3261 section 17.1).
   */
  watch(request: SipRequest): (() => boolean) | undefined {
    if (this.#waitEndOf(request) === undefined) return undefined;
    let isOver = false;
    return () => !isOver && (isOver = this.#waitEndOf(request) === undefined);
  }

  #waitEndOf({ message, recognised: { stamp }, isStandIn }: SipRequest): number | undefined {
    if (stamp === undefined || message.toTag === undefined || isStandIn) return undefined;
    const untilMs = this.#options.presence.mayResumeUntilMs(stamp.beroute);
    return untilMs === undefined || exemptMethods.has(message.method) ? undefined : untilMs;
  }
}
