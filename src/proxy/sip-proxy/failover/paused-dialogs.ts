import { BoundedCache, own } from '../../../base/bounded-cache.ts';
import { viaParameter, type SipMessage, type Via } from '../../../protocol/sip/index.ts';
import { slowLinkLimits } from '../limits.ts';
import type { PipelineOptions } from '../ports.ts';
import type { SipRequest } from '../request.ts';
import { branchOf } from '../rewrite/branch.ts';

/*
 * An in-dialog request leaves a silent or unreachable server once that is down, because another server may share the dialog. One that
 * does not responds 481, which ends the call (RFC 3261 section 12.2.1.2) although its own server may still resume.
 *
 * The ingress peer therefore withholds that 481, and the 100 Trying that would stop the retransmissions of a re-INVITE. The
 * request stays open, and its stamp leads a retransmission back to the server once that has resumed.
 */

/** An ACK or CANCEL follows its INVITE, a BYE ends its call anyway, and a 481 makes a subscriber subscribe again at once. */
const exemptMethods: ReadonlySet<string> = new Set(['ACK', 'CANCEL', 'BYE', 'SUBSCRIBE']);

/**
 * The Via parameter of a copy for another server. A relayed response does not name its sender, and the other server repeats
 * its 481 to a re-INVITE even after the dialog's own server has resumed (RFC 3261 section 17.2.1).
 */
const spareParameter = 'srs';

export class PausedDialogs {
  readonly #options: PipelineOptions;
  /** The server for which each request waits, by the branch of our Via. */
  #homes: BoundedCache<string> | undefined;

  constructor(options: PipelineOptions) {
    this.#options = options;
  }

  /** Returns a request as it is to be delivered. It is marked if its own server is down and may resume. */
  delivering(request: SipRequest): SipRequest {
    if (!this.#waits(request)) return request;
    this.#homes ??= new BoundedCache(slowLinkLimits.lookupsRemembered);
    this.#homes.set(branchOf(request.message), own(request.recognised.stamp!.beroute));
    return { ...request, attempt: `${request.attempt};${spareParameter}=1` };
  }

  /** Returns whether a response must not be forwarded. Another server can end a call only after the wait for its own server. */
  withholds({ status, cseqMethod, topVia }: SipMessage): boolean {
    if ((status !== 481 && status !== 100) || cseqMethod === 'CANCEL') return false;
    if (topVia === undefined || !this.#isOfSpare(topVia)) return false;
    if (status === 481) this.#options.counters.count('sip_slow_links', 'paused-dialog');
    return true;
  }

  /** Whether a Via is that of a copy for another server, and the dialog's own server has resumed or still may. */
  #isOfSpare({ branch = '', parameters }: Via): boolean {
    const { presence } = this.#options;
    const home = this.#homes?.peek(branch);
    if (home === undefined || viaParameter(parameters, spareParameter) === undefined) return false;
    return presence.silenceOf(home) !== 'down' || presence.mayResume(home);
  }

  /**
   * Returns the `needsResend` of a request whose 481 is withheld, which is true once when the wait ends. Between two
   * connections, nobody else would send the request again (RFC 3261 section 17.1).
   */
  watch(request: SipRequest): (() => boolean) | undefined {
    if (!this.#waits(request)) return undefined;
    let isOver = false;
    return () => !isOver && (isOver = !this.#waits(request));
  }

  #waits({ message, recognised: { stamp }, isStandIn }: SipRequest): boolean {
    if (stamp === undefined || message.toTag === undefined || isStandIn) return false;
    return !exemptMethods.has(message.method) && this.#options.presence.mayResume(stamp.beroute);
  }
}
