import { noDigest } from '../../../base/key-digest.ts';
import { applicationLimits } from '../limits.ts';
import {
  afterRequest,
  dialogNameOf,
  dialogOfRequest,
  isInOrder,
  parseNameAddress,
  parseUri,
  type ResponseParts,
  type SipMessage,
} from '../../../protocol/sip/index.ts';
import { senderParty } from '../bridge/identity.ts';
import { IncomingBridge } from '../bridge/incoming-bridge.ts';
import { rememberContacts } from '../bridge/registered-contacts.ts';
import { RelayedRequest, takeBye } from '../bridge/relayed-request.ts';
import { localAnswer } from './call-answer.ts';
import {
  checkedBody,
  checkFields,
  hasField,
  responseFields,
  type Field,
} from '../messages/content.ts';
import type { EmbeddedCalls } from '../embedded-calls.ts';
import {
  failureResponses,
  instanceFull,
  type IncomingRequest,
  type RequestActions,
} from '../incoming-request.ts';
import type { Acknowledgement } from './invitation.ts';
import { OpenTransfers } from './open-transfers.ts';
import { connectionOf } from './remote-address.ts';
import { admitInTurn, isOffer } from './overlapping-requests.ts';
import { isIntervalTooSmall } from '../supervision/session-timer.ts';
import { UnknownDialogError } from './unknown-dialogs.ts';
import type { Negotiation, StoredDialog } from './stored-dialog.ts';
import { sdpIn } from '../messages/sdp-part.ts';
import { negotiatesMedia } from '../messages/sdp-origin.ts';
import type { BridgedCall, CallAnswer, Content, Dialog, Session } from '../interface.ts';
import { hasSdp, sdpField } from '../supervision/silent-media.ts';

/**
 * The result of {@link DialogRequests.take}. `handled`: the peer has dealt with the request. `for-module`: the module's
 * handler must run. `late`: the request is a delayed retransmission of an INVITE whose 2xx was already acknowledged, so
 * it needs no response. `bridged`: the module's `intercept` must run, and then {@link DialogRequests.relay}.
 */
export type Disposition = 'handled' | 'for-module' | 'late' | 'bridged';

/**
 * The user agent server for stored dialogs. It creates dialogs for `accept` and `connect`, handles ACK, BYE and
 * subscription refreshes, and relays in-dialog requests between bridged calls.
 */
export class DialogRequests implements RequestActions {
  readonly #calls: EmbeddedCalls;
  readonly #unixMs: () => number;

  constructor(calls: EmbeddedCalls, unixMs: () => number) {
    this.#calls = calls;
    this.#unixMs = unixMs;
  }

  holdRequests(): () => void {
    return this.#calls.holdRequests();
  }

  session({ key, method, dialog, visit }: IncomingRequest): Session {
    const isOfCall = (dialog?.method ?? method) === 'INVITE';
    return this.#calls.dialogs.session(key, isOfCall ? 'call' : 'other', visit);
  }

  // --- Initial requests

  accept(request: IncomingRequest, answer: Content): Dialog {
    const { method, key } = request;
    const known = request.dialog && this.#calls.dialogs.find(key, request.dialog.id);
    const isUpdate = method === 'UPDATE' && known !== undefined;
    if (method !== 'INVITE' && method !== 'SUBSCRIBE' && !isUpdate) {
      throw new TypeError(
        `accept() needs an INVITE, a SUBSCRIBE, or an UPDATE in a dialog; use respond() for ${method}`,
      );
    }
    request.checkOpen();
    if (request.isDialogUnknown) {
      request.answer({ status: 481 });
      throw new UnknownDialogError(
        `Cannot accept ${method}: its dialog does not exist; it was rejected with 481`,
      );
    }
    const { headers = [] } = answer;
    checkFields(headers, responseFields);
    const body = checkedBody(answer.body);
    if (known !== undefined) return this.#acceptIn(known, request, { headers, body });
    return this.#begin(request, method as Dialog['method'], { headers, body });
  }

  #acceptIn(
    known: StoredDialog,
    request: IncomingRequest,
    { headers, body }: Acknowledgement,
  ): Dialog {
    const { method } = request;
    const isSilent = isOffer(request) && body.length === 0;
    const media = isSilent ? this.#silence(known, request.message) : { headers: [], body };
    const fields = [...headers, ...media.headers];
    request.hasModuleBody = body.length > 0;
    if (method === 'INVITE' && request.isOpen) this.#anticipate(known, request);
    request.whenCommitted(() => this.#reanswer(known, request, fields, media.body), false);
    return known;
  }

  /**
   * Shows the module the result of a re-INVITE whose 2xx still has to pass the output gate, and undoes that if the 2xx is
   * not sent. The record is always written, so that the gate also waits for a `dialog.set` later in this step.
   */
  #anticipate(dialog: StoredDialog, request: IncomingRequest): void {
    const { dialogs } = this.#calls;
    const { isSilent, remoteSdp, answerDueIn } = dialog.record;
    const { closed } = request;
    dialog.reinviteAwaitingAck = request.message.cseqNumber;
    dialogs.change(dialog, negotiationOf(request));
    request.closed = () => {
      if (!request.hasSucceeded) {
        dialogs.negotiated(dialog, { isSilent, remoteSdp, answerDueIn });
        // The remote party has got past the earlier re-INVITE, so that ACK no longer matters.
        dialog.reinviteAwaitingAck = undefined;
        dialog.reportAck();
      }
      closed?.();
    };
  }

  #begin(request: IncomingRequest, method: Dialog['method'], answer: Acknowledgement): Dialog {
    const { message, key } = request;
    const state = dialogOfRequest(message, request.ownTag);
    if (state === undefined) {
      request.answer({ status: 400, reason: 'Missing Contact' });
      throw new Error(
        `Cannot accept ${method}: the request has no Contact header; it was rejected with 400`,
      );
    }
    const isSilent = method === 'INVITE' && answer.body.length === 0;
    const isTimed = method === 'SUBSCRIBE' && !hasField(answer.headers, 'expires');
    const headers = isTimed ? [...answer.headers, expiresOf(message)] : answer.headers;
    const dialog = this.#calls.dialogs.add(key, {
      state,
      method,
      isCaller: true,
      begunBy: message.cseqNumber,
      sinceMs: this.#unixMs(),
      isSilent,
      ...(method === 'INVITE'
        ? {
            ...senderParty(request),
            ...connectionOf(message),
            ...this.#calls.early.negotiationOf(request, state),
          }
        : this.#subscription(message, secondsOf(headers))),
    });
    if (dialog === undefined) {
      request.answer(instanceFull);
      throw new RangeError(
        'Cannot store the dialog: a session limit was reached; the request was rejected with 503',
      );
    }
    const media = isSilent ? this.#silence(dialog, message) : { headers: [], body: answer.body };
    const response = {
      status: 200,
      toTag: state.localTag,
      headers: [...this.#calls.contactFor(message, headers), ...headers, ...media.headers],
      body: method === 'INVITE' ? this.#calls.dialogs.outgoingSdp(dialog, media.body) : media.body,
    };
    request.dialog = dialog;
    this.#calls.dialogs.whenAnswerable(dialog, request, response, () => {
      const isSent = request.answer(response);
      if (!isSent) this.#calls.dialogs.unanswered(dialog, request.unansweredEnding);
      else if (method === 'SUBSCRIBE') {
        // Delay the first NOTIFY. RFC 6665 section 4.1.2.4 requires phones to accept a NOTIFY that overtakes the 2xx,
        // but many reject it.
        const { notifyAfterMs } = applicationLimits;
        this.#calls.after(notifyAfterMs, () => dialog.acknowledge(undefined));
      }
    });
    return dialog;
  }

  #subscription(message: SipMessage, seconds: number): { event: string; untilMs: number } {
    return {
      event: message.header('Event') ?? '',
      untilMs: this.#unixMs() + seconds * 1_000,
    };
  }

  #silence(
    dialog: StoredDialog,
    { body }: SipMessage,
  ): { readonly headers: readonly Field[]; readonly body: Buffer } {
    return { headers: [sdpField], body: this.#calls.silence(dialog, body) };
  }

  async connect(request: IncomingRequest, call: BridgedCall): Promise<CallAnswer> {
    const { message } = request;
    if (request.isDialogUnknown) {
      request.answer({ status: 481 });
      return localAnswer(481);
    }
    if (message.method !== 'INVITE' || message.toTag !== undefined) {
      throw new TypeError(
        'connect() needs an initial INVITE; in a dialog, use request.dialog.connect()',
      );
    }
    if (request.isCancelled) return localAnswer(487);
    request.checkOpen();
    if (request.visit.loss !== undefined) {
      request.answer(failureResponses[request.visit.loss]);
      request.abandon();
      return localAnswer(503);
    }
    return new IncomingBridge(this.#calls, request, call).start();
  }

  registered({ key, session, message, visit }: IncomingRequest, response: ResponseParts): void {
    const { uri = '' } = parseNameAddress(message.header('To') ?? '') ?? {};
    // A module that stores its bindings elsewhere must not get a session for each registration.
    if (!this.#calls.dialogs.hasSession(key) || parseUri(uri) === undefined) return;
    // An outage must not fail a handler that needs no value.
    if (visit.copy !== undefined && (!visit.copy.isLoaded || this.#calls.isDatabaseDown)) return;
    rememberContacts(session, uri, response, this.#unixMs());
  }

  // --- In-dialog requests

  take(request: IncomingRequest): Disposition {
    const { message, method } = request;
    if (isIntervalTooSmall(message)) {
      request.answer({
        status: 422,
        headers: [['Min-SE', String(applicationLimits.sessionSecondsMin)]],
      });
      return 'handled';
    }
    if (message.toTag === undefined) {
      return method === 'INVITE' ? this.#answerAgain(request) : 'for-module';
    }
    const name = dialogNameOf(message);
    const { dialogs, early, gates } = this.#calls;
    // A stamp is valid for all dialogs with its Call-ID, so it only leads here, and the dialog selects the session.
    const key = dialogs.find(request.key, name)?.session.key ?? early.keyOf(name);
    if (key !== undefined) gates.move(request.visit, key);
    return early.take(request, name) ?? this.#takeConfirmed(request, name);
  }

  #takeConfirmed(request: IncomingRequest, name: string): Disposition {
    const { message, key, method } = request;
    const { dialogs } = this.#calls;
    const dialog = dialogs.find(key, name);
    if (dialog === undefined) {
      request.isDialogUnknown = !dialogs.hasEnded(key, name);
      if (request.isDialogUnknown) return 'for-module';
      // The request crossed our own BYE, or it is a retransmission whose response was lost.
      request.answer({ status: method === 'BYE' ? 200 : 481 });
      return 'handled';
    }
    if (method === 'ACK') {
      dialogs.acknowledged(dialog, message);
      return 'handled';
    }
    if (method !== 'BYE' && !isInOrder(dialog.record.state, message)) {
      request.answer({ status: 500, headers: [['Retry-After', '1']] });
      return 'handled';
    }
    if (!admitInTurn(dialog, request)) return 'handled';
    this.#follow(dialog, message);
    request.dialog = dialog;
    if (this.#takeOwn(dialog, request)) return 'handled';
    if (method !== 'BYE' && isBridged(dialog)) return 'bridged';
    return this.#takeIn(dialog, request) ? 'handled' : 'for-module';
  }

  /** Responds to a request that concerns only its own leg: a session refresh, or a late PRACK. */
  #takeOwn(dialog: StoredDialog, request: IncomingRequest): boolean {
    // A 2xx does not wait for the PRACK of a provisional response without SDP (RFC 3262 section 3).
    if (request.method === 'PRACK') return request.answer({ status: 200 });
    const body = this.#calls.supervisor.refreshBody(dialog, request.message);
    if (body === undefined) return false;
    this.#reanswer(dialog, request, body.length > 0 ? [sdpField] : [], body);
    return true;
  }

  /**
   * Handles a retransmitted INVITE whose call has already been answered, possibly by an instance that has since failed.
   */
  #answerAgain(request: IncomingRequest): Disposition {
    const { dialogs } = this.#calls;
    const dialog = dialogs.answered(request.key, request.message);
    if (dialog === undefined) {
      dialogs.invited(request.visit, request.message);
      return 'for-module';
    }
    const response = dialogs.unacknowledgedAnswer(dialog);
    if (dialog.isVoid) {
      request.answer(failureResponses.conflict);
      this.#calls.client.terminated(dialog, { by: 'peer', cause: 'failed' });
      return 'handled';
    }
    if (response === undefined || dialog.lacksReceipt) return 'late';
    request.dialog = dialog;
    request.answer(response);
    return 'handled';
  }

  /** Hangs up a dialog whose 2xx was never acknowledged (RFC 3261 section 13.3.1.4). */
  unacknowledged(dialog: string): void {
    const stored = this.#calls.dialogs.find(noDigest, dialog);
    if (stored === undefined) return;
    stored.hasMissedAck = stored.isAwaitingAck || stored.reinviteAwaitingAck !== undefined;
    if (!stored.isAwaitingAck) return stored.acknowledge(undefined);
    // The hang-up begins first, so that no offer that waits for the ACK is sent.
    void this.#calls.client.end(stored, { by: stored.side, cause: 'timeout' });
    this.#calls.dialogs.acknowledged(stored, undefined);
  }

  /** Hangs up the call that a request has established, if there is one. */
  abort({ dialog }: IncomingRequest): void {
    const stored = dialog && this.#calls.dialogs.find(noDigest, dialog.id);
    if (stored !== undefined) this.#calls.terminate(stored, { by: 'peer', cause: 'failed' });
  }

  #follow(dialog: StoredDialog, message: SipMessage): void {
    if (message.method === 'REFER') (dialog.transfers ??= new OpenTransfers()).referred();
    const { record } = dialog;
    const state = afterRequest(record.state, message);
    if (state.target === record.state.target) dialog.record = { ...record, state };
    else this.#calls.dialogs.change(dialog, { state });
  }

  #takeIn(dialog: StoredDialog, request: IncomingRequest): boolean {
    const { method } = request;
    if (method === 'BYE') {
      takeBye(this.#calls, request, dialog);
      return true;
    }
    if (method === 'SUBSCRIBE' && dialog.method === 'SUBSCRIBE') {
      this.#refresh(dialog, request);
      return true;
    }
    const isSilent = dialog.record.isSilent === true || dialog.deferredEnd !== undefined;
    if (!isSilent || (method !== 'INVITE' && method !== 'UPDATE')) return false;
    return this.#answerSilently(dialog, request);
  }

  #answerSilently(dialog: StoredDialog, request: IncomingRequest): boolean {
    // An inactive answer must not replace the SDP that the party may just have accepted (RFC 3261 section 14.2).
    if (dialog.isInviting && isOffer(request)) return request.answer({ status: 491 });
    const needsSdp = request.method === 'INVITE' || hasSdp(request.message.body.toString());
    const { headers = [], body } = needsSdp ? this.#silence(dialog, request.message) : {};
    this.#reanswer(dialog, request, headers, body ?? Buffer.alloc(0));
    return true;
  }

  #reanswer(
    dialog: StoredDialog,
    request: IncomingRequest,
    headers: readonly Field[],
    body: Uint8Array,
  ): void {
    if (request.method === 'INVITE') dialog.awaitAck();
    const contact = this.#calls.contactFor(request.message, headers);
    request.answer({ status: 200, headers: [...contact, ...headers], body });
  }

  #refresh(dialog: StoredDialog, request: IncomingRequest): void {
    const { message } = request;
    const expires = expiresOf(message);
    const seconds = secondsOf([expires]);
    request.answer({ status: 200, headers: [...this.#calls.contactFor(message, []), expires] });
    if (seconds === 0) void this.#calls.client.hangUp(dialog, { by: 'caller', cause: 'hangup' });
    else this.#calls.dialogs.refresh(dialog, this.#unixMs() + seconds * 1_000);
  }

  /** Relays a `bridged` request to the other leg, unless the module's `intercept` has responded to it. */
  relay(request: IncomingRequest): void {
    if (!request.isOpen) return;
    const dialog = this.#calls.dialogs.find(noDigest, request.dialog?.id ?? '');
    const partner = dialog && this.#calls.client.partnerOf(dialog);
    if (dialog === undefined || partner === undefined) request.answer({ status: 481 });
    else new RelayedRequest(this.#calls, request, dialog, partner).start();
  }

  inDialog(request: IncomingRequest, response: ResponseParts): ResponseParts {
    const { status, body } = response;
    const { dialogs } = this.#calls;
    const dialog = dialogs.find(noDigest, request.dialog?.id ?? '');
    if (status >= 200 && status < 300) this.#accepted(request, dialog);
    if (dialog === undefined) return response;
    if (request.method === 'REFER') dialog.transfers?.responded(response);
    if (body === undefined || status >= 300 || !negotiatesMedia(request.method)) return response;
    return { ...response, body: dialogs.outgoingSdp(dialog, body) };
  }

  /** @param dialog undefined for a request in an early dialog */
  #accepted(request: IncomingRequest, dialog: StoredDialog | undefined): void {
    const { message, method } = request;
    if (!negotiatesMedia(method)) return;
    if (dialog === undefined) this.#calls.early.negotiated(dialogNameOf(message), sdpIn(message));
    else this.#calls.dialogs.negotiated(dialog, negotiationOf(request));
  }
}

/** Returns what our 2xx to an in-dialog INVITE, UPDATE or PRACK changes. */
function negotiationOf({ message, method, hasModuleBody }: IncomingRequest): Negotiation {
  const remoteSdp = sdpIn(message);
  const author = hasModuleBody && { isSilent: false };
  if (remoteSdp !== undefined) return { ...author, remoteSdp, answerDueIn: undefined };
  return method === 'INVITE' ? { ...author, answerDueIn: message.cseqNumber } : {};
}

/** A leg whose partner has hung up during `dialog.connect` has no bridge until the new call is answered. */
function isBridged({ record, deferredEnd }: StoredDialog): boolean {
  return record.partner !== undefined && deferredEnd === undefined;
}

/** Returns the Expires header to grant for a SUBSCRIBE: the requested duration, capped at the limit. */
function expiresOf(message: SipMessage): Field {
  return ['Expires', String(secondsOf([['Expires', message.header('Expires') ?? '']]))];
}

function secondsOf(fields: readonly Field[]): number {
  const text = fields.find(([name]) => name.toLowerCase() === 'expires')?.[1].trim() ?? '';
  const { subscriptionSecondsMax: most } = applicationLimits;
  return /^\d{1,10}$/.test(text) ? Math.min(Number(text), most) : most;
}
