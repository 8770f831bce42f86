import { fnv1aText } from '../../../base/fnv1a.ts';
import type { SipMessage } from '../../../protocol/sip/index.ts';
import { applicationLimits } from '../limits.ts';
import { isOffer } from './overlapping-requests.ts';
import type { StoredDialog } from './stored-dialog.ts';
import type { StoredDialogs } from './stored-dialogs.ts';

/** A re-INVITE, or an UPDATE with SDP. */
export interface Offer {
  /** Whether a bridge only relays the offer for the party of its other leg. */
  readonly isRelayed: boolean;
  /**
   * Sends the request in a new transaction. Returns false if the offer is no longer wanted.
   * @param responded takes the final response, and calls `report` unless the request will be repeated
   */
  send(responded: (response: SipMessage | undefined, report: () => void) => void): boolean;
  /** Reports that the offer is given up without a response. */
  unsent(status: number): void;
}

export interface OfferQueueOptions {
  readonly dialogs: Pick<StoredDialogs, 'whenSure'>;
  readonly count: (reason: string) => void;
  /** Starts a one-shot timer and returns a function that cancels it. */
  readonly after: (delayMs: number, callback: () => void) => () => void;
  /** Returns 64 random bits as a SIP token. */
  readonly newToken: () => string;
}

interface Waiting {
  readonly offer: Offer;
  retries: number;
  isBackingOff: boolean;
}

/**
 * Sends the offers of one dialog in order. Each waits until the previous offer in either direction has its response and
 * its ACK, and is repeated after 491 (RFC 3261 section 14.1, RFC 3311 section 5.1).
 *
 * A relayed offer waits only for an ACK, and its 491 returns to its sender. It keeps a request open on the other leg, so
 * two relayed offers that cross in a bridge would otherwise wait for each other.
 */
export class OfferQueue {
  readonly #dialog: StoredDialog;
  readonly #options: OfferQueueOptions;
  readonly #emptied: () => void;
  readonly #waiting: Waiting[] = [];
  #isSending = false;
  /** Cancels the timer that runs while an offer of the remote party blocks the queue. */
  #stopTimer: (() => void) | undefined;

  constructor(dialog: StoredDialog, options: OfferQueueOptions, emptied: () => void) {
    this.#dialog = dialog;
    this.#options = options;
    this.#emptied = emptied;
  }

  add(offer: Offer): void {
    if (this.#waiting.length >= applicationLimits.waitingOffersMax) {
      this.#options.count('offer-limit');
      return offer.unsent(491);
    }
    this.#waiting[offer.isRelayed ? 'unshift' : 'push']({ offer, retries: 0, isBackingOff: false });
    this.advance();
  }

  /** Sends the next offer if the dialog allows it. It must be called whenever a reason to wait has ended. */
  advance(): void {
    const dialog = this.#dialog;
    const isRemoteOpen = dialog.pendingRequests.some(isOffer);
    const isOpen = isRemoteOpen || this.#isOwnOpen();
    const [next] = this.#waiting;
    this.#limitWait(isRemoteOpen && next !== undefined);
    if (next === undefined) {
      if (!this.#isSending) this.#emptied();
    } else if (dialog.isOver || dialog.ending !== undefined) this.#giveUp(481);
    else if (isOpen) {
      if (next.offer.isRelayed) this.#giveUp(491);
    } else if (!dialog.isAckPending && !next.isBackingOff) this.#send(next);
  }

  #isOwnOpen(): boolean {
    return this.#isSending || this.#dialog.isInviting || this.#dialog.isSwitching;
  }

  /** A module may wait for the result of its own offer before it responds to that of the remote party. */
  #limitWait(isBlocked: boolean): void {
    if (!isBlocked) {
      this.#stopTimer?.();
      this.#stopTimer = undefined;
      return;
    }
    this.#stopTimer ??= this.#options.after(applicationLimits.remoteOfferWaitMs, () => {
      this.#stopTimer = undefined;
      this.#options.count('offer-timeout');
      this.#giveUp(491);
    });
  }

  #giveUp(status: number): void {
    this.#waiting.shift()?.offer.unsent(status);
    this.advance();
  }

  #send(waiting: Waiting): void {
    const { offer } = waiting;
    this.#waiting.shift();
    this.#isSending = true;
    const finish = (report: () => void): void => {
      report();
      this.#isSending = false;
      this.advance();
    };
    const isSent = offer.send((response, report) => {
      const isRepeated = response?.status === 491 && this.#mayRepeat(waiting);
      finish(isRepeated ? () => this.#backOff(waiting) : report);
    });
    if (!isSent) finish(() => offer.unsent(487));
  }

  #mayRepeat({ offer, retries }: Waiting): boolean {
    if (offer.isRelayed) return false;
    if (retries < applicationLimits.glareRetriesMax) return true;
    this.#options.count('glare-limit');
    return false;
  }

  /** The party that has chosen the Call-ID waits for 2.1 to 4 s, and the other for up to 2 s (RFC 3261 section 14.1). */
  #backOff(waiting: Waiting): void {
    const { after, newToken, dialogs } = this.#options;
    const [minMs, maxMs] = this.#dialog.isCaller ? [0, 2_000] : [2_100, 4_000];
    const steps = (fnv1aText(newToken()) >>> 0) % ((maxMs - minMs) / 10 + 1);
    waiting.retries++;
    waiting.isBackingOff = true;
    this.#waiting.unshift(waiting);
    after(minMs + 10 * steps, () =>
      dialogs.whenSure(this.#dialog, (isHeld) => {
        if (!this.#waiting.includes(waiting)) return;
        waiting.isBackingOff = false;
        if (isHeld) this.advance();
        else this.#giveUp(481);
      }),
    );
  }
}
