import { noDigest, type KeyDigest } from '../../../base/key-digest.ts';
import {
  afterResponse,
  isChallenge,
  requestIn,
  type SipMessage,
} from '../../../protocol/sip/index.ts';
import { isSuccess } from './call-answer.ts';
import type { ClientRequest, ClientRequests, UnsentRequest } from '../client-requests.ts';
import { bodyType, hasField, type CheckedContent, type Field } from '../messages/content.ts';
import { storedEnding, type Ending } from './ending.ts';
import { acknowledgementOf, type Accepted, type Acknowledgement } from './invitation.ts';
import { applicationLimits } from '../limits.ts';
import { negotiatesMedia } from '../messages/sdp-origin.ts';
import { sdpIn } from '../messages/sdp-part.ts';
import { isRefreshMethod, requestFieldsWith } from '../supervision/session-timer.ts';
import { OfferQueue, type Offer, type OfferQueueOptions } from './offer-queue.ts';
import { isOffer } from './overlapping-requests.ts';
import type { StoredDialog } from './stored-dialog.ts';
import type { StoredDialogs } from './stored-dialogs.ts';

/** The callbacks for the responses to an in-dialog request. */
export interface ResponseHandlers {
  /** Whether a bridge only relays the request, so that its sender repeats it after 491. */
  readonly isRelayed?: boolean;
  /** Called in place of `answered` if an offer is given up while it waits for its turn. */
  readonly unsent: (status: number) => void;
  /** Called with the CSeq number before the request is sent, and again before it is resent with credentials. */
  readonly numbered?: (sequence: number) => void;
  readonly progress?: (response: SipMessage) => void;
  /** Called with the final response, or with undefined after a timeout. */
  readonly answered: (response: SipMessage | undefined) => void;
}

/** The callbacks for a re-INVITE. After a 2xx, `acknowledge` must be called once and promptly. */
export interface InviteHandlers extends Pick<
  ResponseHandlers,
  'progress' | 'isRelayed' | 'unsent'
> {
  readonly answered: (
    response: SipMessage | undefined,
    acknowledge: (acknowledgement: Acknowledgement) => void,
  ) => void;
}

export interface DialogClientOptions extends OfferQueueOptions {
  readonly dialogs: StoredDialogs;
  readonly requests: ClientRequests;
  /**
   * Returns our Contact header.
   * @param local our name-addr in the dialog
   */
  readonly contact: (local: string, isSecured: boolean) => Field;
  /** Called for the 2xx to an INVITE or UPDATE, with the body that we sent in the request or its ACK. */
  readonly refreshed: (
    dialog: StoredDialog,
    response: SipMessage,
    sentBody: Uint8Array | undefined,
  ) => void;
  /** Returns Unix time in ms. */
  readonly unixMs: () => number;
}

/** The target refresh requests, whose Contact updates the remote target (RFC 3261 section 12.2, RFC 3311, RFC 6665). */
const refreshing: ReadonlySet<string> = new Set([
  'INVITE',
  'NOTIFY',
  'REFER',
  'SUBSCRIBE',
  'UPDATE',
]);

/** Sends requests in stored dialogs, including the BYE or final NOTIFY that ends them. Every offer passes an {@link OfferQueue}. */
export class DialogClient {
  readonly #options: DialogClientOptions;
  /** The queues of the dialogs that have an offer of ours in progress. */
  readonly #queues = new Map<StoredDialog, OfferQueue>();

  constructor(options: DialogClientOptions) {
    this.#options = options;
  }

  /** Lists the offers in progress, each with the key of its session. */
  *work(): Generator<readonly [key: KeyDigest, work: object]> {
    for (const [dialog, queue] of this.#queues) yield [dialog.session.key, queue];
  }

  #offer(dialog: StoredDialog, offer: Offer): void {
    const queue: OfferQueue =
      this.#queues.get(dialog) ??
      new OfferQueue(dialog, this.#options, () => {
        if (this.#queues.get(dialog) !== queue) return;
        this.#queues.delete(dialog);
        dialog.offerEnded = undefined;
      });
    this.#queues.set(dialog, queue);
    dialog.offerEnded = () => queue.advance();
    queue.add(offer);
  }

  /** Sends an in-dialog request other than INVITE. */
  sendRequest(
    dialog: StoredDialog,
    method: string,
    content: CheckedContent,
    handlers: ResponseHandlers,
  ): void {
    const { isRelayed = false, unsent, answered } = handlers;
    if (!isOffer({ method, body: content.body }))
      return this.#sendNow(dialog, method, content, handlers);
    this.#offer(dialog, {
      isRelayed,
      unsent,
      send: (responded) => {
        this.#sendNow(dialog, method, content, {
          ...handlers,
          answered: (response) => {
            if (response !== undefined && isSuccess(response))
              this.#negotiated(dialog, sdpIn(response));
            responded(response, () => answered(response));
          },
        });
        return true;
      },
    });
  }

  #negotiated(dialog: StoredDialog, remoteSdp: string | undefined): void {
    if (remoteSdp !== undefined)
      this.#options.dialogs.negotiated(dialog, { remoteSdp, answerDueIn: undefined });
  }

  #sendNow(
    dialog: StoredDialog,
    method: string,
    content: CheckedContent,
    handlers: ResponseHandlers,
  ): void {
    this.#send(dialog, method, content, {
      ...handlers,
      answered: (response, sent) => {
        if (method === 'UPDATE' && response !== undefined && isSuccess(response))
          this.#options.refreshed(dialog, response, sent.body);
        // A failed SUBSCRIBE or NOTIFY in a call ends only its subscription (RFC 5057 sections 5.1 and 5.2).
        const isOtherUsage = dialog.method === 'INVITE' && /^(?:NOTIFY|SUBSCRIBE)$/.test(method);
        if (!isOtherUsage || isSuccess(response)) this.#applyResponse(dialog, response);
        handlers.answered(response);
        if (method === 'NOTIFY') dialog.transfers?.notified(content.headers);
      },
    });
  }

  /** Sends a request without a body. Unlike after other requests, a timeout or 481 does not end the dialog. */
  probe(dialog: StoredDialog, method: string, answered: ResponseHandlers['answered']): void {
    this.#send(
      dialog,
      method,
      { headers: [], routes: [], body: Buffer.alloc(0) },
      {
        answered: (response) => {
          if (response !== undefined && isSuccess(response)) {
            this.#applyResponse(dialog, response);
            if (method === 'UPDATE') this.#options.refreshed(dialog, response, undefined);
          }
          answered(response);
        },
      },
    );
  }

  /**
   * Sends a re-INVITE in its turn, and returns a function that cancels its running attempt.
   * @param contentOf returns the content for each attempt, or undefined if the re-INVITE is no longer wanted
   */
  reinvite(
    dialog: StoredDialog,
    contentOf: () => CheckedContent | undefined,
    inviter: InviteHandlers,
  ): () => void {
    const { isRelayed = false, unsent, answered } = inviter;
    let cancel: (() => void) | undefined;
    this.#offer(dialog, {
      isRelayed,
      unsent,
      send: (responded) => {
        const content = contentOf();
        if (content === undefined) return false;
        cancel = this.#inviteNow(dialog, content, {
          ...inviter,
          answered: (response, acknowledge) =>
            responded(response, () => answered(response, acknowledge)),
        });
        return true;
      },
    });
    return () => cancel?.();
  }

  #inviteNow(dialog: StoredDialog, content: CheckedContent, inviter: InviteHandlers): () => void {
    let ack: Buffer | undefined;
    let earlySdp: string | undefined;
    dialog.isInviting = true;
    return this.#send(dialog, 'INVITE', content, {
      progress: (response) => {
        earlySdp = sdpIn(response) ?? earlySdp;
        inviter.progress?.(response);
      },
      answered: (response, sent) => {
        dialog.isInviting = false;
        dialog.owesAck = isSuccess(response);
        this.#applyResponse(dialog, response);
        inviter.answered(response, (acknowledgement) => {
          if (response !== undefined && acknowledgement.isDeclining !== true)
            this.#negotiated(dialog, sdpIn(response) ?? earlySdp);
          const { state } = dialog.record;
          ack = this.#options.requests.sendOnce(
            acknowledgementOf(state, sent, acknowledgement),
            dialog.session.key,
          );
          const sentBody = content.body.length > 0 ? sent.body : acknowledgement.body;
          if (response !== undefined) this.#options.refreshed(dialog, response, sentBody);
          dialog.ackSent();
        });
      },
      further: () => {
        if (ack !== undefined) this.#options.requests.repeat(ack);
      },
    });
  }

  #send(
    dialog: StoredDialog,
    method: string,
    { headers, body }: CheckedContent,
    {
      numbered,
      ...listener
    }: Pick<ClientRequest, 'progress' | 'answered' | 'further'> &
      Pick<ResponseHandlers, 'numbered'>,
  ): () => void {
    const { local, target } = dialog.record.state;
    const isOwn = refreshing.has(method) && !hasField(headers, 'contact');
    const own = isOwn ? [this.#options.contact(local, target.startsWith('sips:'))] : [];
    const fields = isRefreshMethod(method)
      ? requestFieldsWith(dialog.record.timer, headers)
      : headers;
    const parts = {
      ...this.#next(dialog, method),
      headers: [...own, ...fields, ...bodyType(method, headers, body)],
      body: negotiatesMedia(method) ? this.#options.dialogs.outgoingSdp(dialog, body) : body,
    };
    numbered?.(parts.sequence);
    const nextSequence = (): number => {
      const { sequence } = this.#next(dialog, method);
      numbered?.(sequence);
      return sequence;
    };
    return this.#options.requests.send({
      key: dialog.session.key,
      parts,
      login: dialog.record.login,
      nextSequence,
      ...listener,
    });
  }

  #next(dialog: StoredDialog, method: string): UnsentRequest {
    const { parts, dialog: state } = requestIn(dialog.record.state, method);
    dialog.record = { ...dialog.record, state };
    return parts;
  }

  /** Updates or ends the dialog according to a final response (RFC 3261 section 12.2.1.2). */
  #applyResponse(dialog: StoredDialog, response: SipMessage | undefined): void {
    if (dialog.isOver) return;
    const { status = 408 } = response ?? {};
    if (status === 481) {
      this.#options.dialogs.whenSure(dialog, (isHeld) => {
        if (isHeld) this.terminated(dialog, { by: dialog.side, cause: 'lost' });
      });
    } else if (status === 408) void this.end(dialog, { by: dialog.side, cause: 'timeout' });
    if (response === undefined || !isSuccess(response)) return;
    const { record } = dialog;
    const state = afterResponse(record.state, response);
    if (state.target === record.state.target) dialog.record = { ...record, state };
    else this.#options.dialogs.change(dialog, { state });
  }

  /** Returns the dialog that this one is bridged to. A leg that `connect` has replaced, or not yet joined, has none. */
  partnerOf({ id, record }: StoredDialog): StoredDialog | undefined {
    if (record.partner === undefined) return undefined;
    const partner = this.#options.dialogs.find(noDigest, record.partner);
    return partner?.record.partner === id ? partner : undefined;
  }

  /** Hangs up a dialog, and the other leg of its bridge unless that leg is kept. */
  async end(dialog: StoredDialog, ending: Ending): Promise<void> {
    const partner = this.#partnerToHangUp(dialog, ending);
    await Promise.all([this.hangUp(dialog, ending), partner && this.hangUp(partner, ending)]);
  }

  /** Removes a dialog that the remote party has ended with BYE or 481, and hangs up the call bridged to it. */
  terminated(dialog: StoredDialog, ending: Ending): void {
    const partner = this.#partnerToHangUp(dialog, ending);
    // If the BYE crossed our own, the cause of our hang-up came first.
    this.#options.dialogs.over(dialog, dialog.record.end ?? ending);
    if (partner !== undefined) void this.hangUp(partner, ending, true);
  }

  /** Returns the leg that ends together with `dialog`, and links the legs for the module's `ended` handler. */
  #partnerToHangUp(dialog: StoredDialog, ending: Ending): StoredDialog | undefined {
    const partner = this.partnerOf(dialog);
    if (partner === undefined) return undefined;
    dialog.lastPartner = partner;
    if (this.#outlives(partner, ending)) return undefined;
    partner.lastPartner = dialog;
    return partner;
  }

  /** Returns whether a leg stays up although the other leg ends, and detaches it if it is kept. */
  #outlives(leg: StoredDialog, ending: Ending): boolean {
    if (leg.ending !== undefined) return false;
    if (leg.record.isKept === true) {
      this.#options.dialogs.change(leg, { partner: undefined, isSilent: true });
      leg.bridgeChanged();
      return true;
    }
    // A transferor may hang up as soon as its REFER is accepted, while the transfer target still rings (RFC 5589).
    if (leg.connecting === 0 || ending.by === 'module') return false;
    leg.deferredEnd = ending;
    return true;
  }

  /**
   * Ends a dialog, provided that this instance is still the primary of the dialog's session. The `isEnding` flag is
   * replicated before the BYE is sent, so that a new primary completes the hang-up after a failover.
   *
   * @param isSure true to skip confirming that this instance is the primary, because a request of the session was just
   *   routed here
   */
  hangUp(dialog: StoredDialog, ending: Ending, isSure = false): Promise<void> {
    const { sending } = dialog;
    const end = storedEnding({ atUnixMs: this.#options.unixMs(), ...ending });
    dialog.ending ??= new Promise((resolve) => {
      const whenSure = (done: (isHeld: boolean) => void): void =>
        isSure ? done(true) : this.#options.dialogs.whenSure(dialog, done);
      whenSure((isHeld) => {
        if (!isHeld) return resolve();
        const { dialogs } = this.#options;
        dialogs.change(dialog, { isEnding: true, end });
        const send = (): void =>
          this.#afterTransfers(dialog, ending, () =>
            this.#sendTermination(dialog, ending, resolve),
          );
        dialogs.whenReplicated(dialog.session.key, () => {
          if (sending === undefined) send();
          else void sending.then(send);
        });
      });
    });
    return dialog.ending;
  }

  /** Delays the BYE of a replaced leg until its party has received the result of its REFER. */
  #afterTransfers(dialog: StoredDialog, { cause }: Ending, proceed: () => void): void {
    const { transfers } = dialog;
    if (cause !== 'replaced' || dialog.isOver || transfers?.isEmpty !== false) return proceed();
    const { promise, resolve }: PromiseWithResolvers<void> = Promise.withResolvers();
    const stopTimer = this.#options.after(applicationLimits.transferResultMs, () => {
      this.#options.count('transfer-timeout');
      resolve();
    });
    transfers.whenEmpty(resolve);
    dialog.whenOver(resolve);
    void promise.then(stopTimer).then(proceed);
  }

  #sendTermination(dialog: StoredDialog, ending: Ending, done: () => void): void {
    // The callee must not send BYE before it has received the ACK (RFC 3261 section 15).
    dialog.whenAcknowledged(() => {
      if (dialog.isOver) return done();
      const [method, content] = terminatingRequest(dialog, ending, this.#options.unixMs());
      this.#send(dialog, method, content, {
        answered: (response) => {
          if (method === 'BYE' && !dialog.isOver && !hasVanished(dialog, ending))
            this.#options.requests.reportBye(dialog.record.state, response);
          // This process may have stalled before reading the response, and a new primary may have ended the dialog.
          this.#options.dialogs.whenSure(dialog, (isHeld) => {
            if (isHeld) this.#options.dialogs.over(dialog, ending);
            done();
          });
        },
      });
      // The media session ends with the BYE, whose response can take 32 s (RFC 3261 section 15.1.1).
      dialog.release('ended');
    });
  }

  /**
   * Sends the BYE of the leg `from` on the leg `to`, and removes both legs unless it is challenged.
   * @param answered receives the challenge, or undefined if the BYE needs no further attempt
   */
  relayBye(
    from: StoredDialog,
    to: StoredDialog,
    ending: Ending,
    answered: (challenge: SipMessage | undefined) => void,
  ): void {
    const { dialogs, requests, unixMs } = this.#options;
    this.#send(to, ...terminatingRequest(to, ending, unixMs()), {
      answered: (response) => {
        if (isChallenge(response?.status ?? 0) && to.ending === undefined)
          return answered(response);
        dialogs.whenSure(to, (isHeld) => {
          if (isHeld) {
            requests.reportBye(to.record.state, response);
            [from.lastPartner, to.lastPartner] = [to, from];
            for (const leg of [from, to]) dialogs.over(leg, leg.record.end ?? ending);
          }
          answered(undefined);
        });
      },
    });
  }

  /** Sends BYE in a dialog that could not be stored. */
  hangUpUnstored(key: KeyDigest, call: Accepted): void {
    this.#options.requests.hangUp(key, call);
  }
}

/** Returns whether a dialog ends because its own remote party is gone, so that its BYE is expected to fail. */
function hasVanished({ side }: StoredDialog, { by, cause }: Ending): boolean {
  return by === side && cause !== 'hangup';
}

/** Returns the request that ends a dialog: BYE, or a terminating NOTIFY (RFC 6665 section 4.2.2). */
function terminatingRequest(
  { method, record }: StoredDialog,
  { headers: given = [], relayed }: Ending,
  unixMs: number,
): [method: string, content: CheckedContent] {
  const headers = relayed?.headers ?? given;
  const content = { headers, routes: [], body: Buffer.from(relayed?.body ?? '', 'base64') };
  if (method === 'INVITE') return ['BYE', content];
  const event: Field = ['Event', record.event ?? ''];
  // `timeout` lets a subscriber that refreshed too late subscribe again, whereas `noresource` says not to retry.
  const reason = (record.untilMs ?? 0) <= unixMs ? 'timeout' : 'noresource';
  const state: Field = ['Subscription-State', `terminated;reason=${reason}`];
  const missing = [event, state].filter(([name]) => !hasField(headers, name.toLowerCase()));
  return ['NOTIFY', { ...content, headers: [...missing, ...headers] }];
}
