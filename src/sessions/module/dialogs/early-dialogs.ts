import { noDigest, type KeyDigest } from '../../../base/key-digest.ts';
import {
  dialogOfRequest,
  requestIn,
  type DialogState,
  type ResponseParts,
  type SipMessage,
} from '../../../protocol/sip/index.ts';
import { isSuccess } from './call-answer.ts';
import type { ClientRequests } from '../client-requests.ts';
import type { Field } from '../messages/content.ts';
import { sdpIn } from '../messages/sdp-part.ts';
import type { DialogClient, ResponseHandlers } from './dialog-client.ts';
import type { IncomingRequest } from '../incoming-request.ts';
import type { Side } from '../interface.ts';
import type { Acknowledgement as Body } from './invitation.ts';
import type { OutgoingEarlyDialog } from './outgoing-early-dialog.ts';
import { retryLater } from './overlapping-requests.ts';
import { ReliableResponses } from './reliable-responses.ts';
import type { Negotiation } from './stored-dialog.ts';
import { nameOf, type StoredDialogs } from './stored-dialogs.ts';

export interface EarlyDialogsOptions {
  readonly dialogs: StoredDialogs;
  readonly client: DialogClient;
  readonly requests: ClientRequests;
  readonly contact: (local: string, isSecured: boolean) => Field;
  readonly after: (delayMs: number, callback: () => void) => () => void;
  readonly count: (reason: string) => void;
}

/** The server transaction of an initial INVITE. */
export interface InviteTransaction {
  send(response: ResponseParts): void;
  /** Rejects the INVITE as a CANCEL would, but with this status. */
  abort(status: number): void;
}

/**
 * Prepares a message for the other leg of a bridge, and calls back with undefined if the module's hook has failed.
 * @param type the role of the message's SDP, if it has any
 */
export type Cross = (
  message: SipMessage,
  from: Side,
  type: 'offer' | 'answer',
  done: (content: Body | undefined) => void,
) => void;

/** An initial INVITE that has a provisional response but no final one. */
interface Ringing {
  readonly invite: IncomingRequest;
  readonly transaction: InviteTransaction;
  readonly responses: ReliableResponses;
  /** The ids of the INVITE's early dialogs. */
  readonly ids: Set<string>;
  /** The caller's SDP from a PRACK or an UPDATE, by the id of its early dialog. */
  sdps?: Map<string, string>;
}

/** The two early dialogs of a bridged call that is still ringing. */
interface EarlyBridge {
  readonly invite: IncomingRequest;
  caller: DialogState;
  readonly callee: OutgoingEarlyDialog;
  readonly cross: Cross;
  /** Whether the caller's next PRACK with SDP answers the callee's offer, instead of making an offer. */
  awaitsAnswer: boolean;
}

/**
 * Handles the requests in the dialogs of calls that are still ringing: PRACK (RFC 3262), UPDATE (RFC 3311), INFO and the
 * caller's BYE. Early dialogs are not replicated.
 *
 * Each leg of a bridge acknowledges its own provisional responses, so only one party needs to support PRACK. SDP in a
 * PRACK still crosses the bridge: an answer in the callee's PRACK, and an offer in an UPDATE.
 */
export class EarlyDialogs {
  readonly #options: EarlyDialogsOptions;
  readonly #ringing = new Map<IncomingRequest, Ringing>();
  /** The INVITEs of incoming early dialogs, by dialog id. */
  readonly #incoming = new Map<string, Ringing>();
  /** The outgoing early dialogs, by dialog id. */
  readonly #outgoing = new Map<string, OutgoingEarlyDialog>();
  /** The bridges, by the dialog id of each leg. */
  readonly #bridges = new Map<string, EarlyBridge>();

  constructor(options: EarlyDialogsOptions) {
    this.#options = options;
  }

  stop(): void {
    for (const invite of this.#ringing.keys()) this.forget(invite);
  }

  /** Sends a response to an initial INVITE. */
  respond(invite: IncomingRequest, response: ResponseParts, transaction: InviteTransaction): void {
    const known = this.#ringing.get(invite);
    const isEarly = response.status > 100 && response.status < 200;
    if (known === undefined && !isEarly) return transaction.send(response);
    const ringing = known ?? this.#ring(invite, transaction);
    const toTag = response.toTag ?? invite.ownTag;
    if (isEarly) {
      const id = ringing.responses.dialogOf(toTag);
      ringing.ids.add(id);
      this.#incoming.set(id, ringing);
    } else this.#continueSequence(invite);
    ringing.responses.send({ ...response, toTag });
  }

  #ring(invite: IncomingRequest, transaction: InviteTransaction): Ringing {
    const { after, count } = this.#options;
    const responses = new ReliableResponses({
      after,
      count,
      invite: invite.message,
      contact: () => this.#contactFor(invite),
      send: (response) => {
        if (response.status >= 200) this.forget(invite);
        transaction.send(response);
      },
      timedOut: () => {
        count('prack-missing');
        if (!responses.release()) transaction.abort(504);
      },
    });
    const ringing = { invite, transaction, responses, ids: new Set<string>() };
    this.#ringing.set(invite, ringing);
    return ringing;
  }

  /** The confirmed dialog continues the CSeq numbers that its early dialog has used. */
  #continueSequence(invite: IncomingRequest): void {
    const id = invite.dialog?.id ?? '';
    const early = this.#bridges.get(id)?.caller;
    const dialog = this.#options.dialogs.find(noDigest, id);
    if (early === undefined || dialog === undefined) return;
    const { state } = dialog.record;
    dialog.record = {
      ...dialog.record,
      state: { ...state, sequence: Math.max(state.sequence, early.sequence) },
    };
  }

  /** Sends the 2xx that waits for a PRACK, because the caller has cancelled and will not send the PRACK. */
  release(invite: IncomingRequest): void {
    this.#ringing.get(invite)?.responses.release();
  }

  /** Removes the early dialogs of an INVITE that has ended. */
  forget(invite: IncomingRequest): void {
    const ringing = this.#ringing.get(invite);
    if (ringing === undefined) return;
    this.#ringing.delete(invite);
    ringing.responses.stop();
    for (const id of ringing.ids) {
      this.#incoming.delete(id);
      this.#bridges.delete(id);
    }
  }

  opened(callee: OutgoingEarlyDialog): void {
    this.#outgoing.set(nameOf(callee.state), callee);
  }

  closed(callee: OutgoingEarlyDialog): void {
    const id = nameOf(callee.state);
    this.#outgoing.delete(id);
    this.#bridges.delete(id);
  }

  /** Joins the callee's early dialog to the one that the provisional responses with `toTag` have created. */
  bridge(invite: IncomingRequest, toTag: string, callee: OutgoingEarlyDialog, cross: Cross): void {
    const caller = dialogOfRequest(invite.message, toTag);
    if (caller === undefined) return;
    const [id, calleeId] = [nameOf(caller), nameOf(callee.state)];
    if (this.#bridges.has(id) || !this.#incoming.has(id)) return;
    const bridge = { invite, caller, callee, cross, awaitsAnswer: invite.body.length === 0 };
    this.#bridges.set(id, bridge);
    if (this.#outgoing.has(calleeId)) this.#bridges.set(calleeId, bridge);
  }

  /** Returns the key of the session that has an early dialog. */
  keyOf(id: string): KeyDigest | undefined {
    return this.#incoming.get(id)?.invite.key ?? this.#outgoing.get(id)?.key;
  }

  /** Records the SDP that the remote party has negotiated by PRACK or UPDATE. The dialog may have been stored meanwhile. */
  negotiated(id: string, remoteSdp: string | undefined): void {
    if (remoteSdp === undefined) return;
    const { dialogs } = this.#options;
    const stored = dialogs.find(noDigest, id);
    const [ringing, callee] = [this.#incoming.get(id), this.#outgoing.get(id)];
    if (stored !== undefined) dialogs.negotiated(stored, { remoteSdp, answerDueIn: undefined });
    else if (ringing !== undefined) (ringing.sdps ??= new Map()).set(id, remoteSdp);
    else if (callee !== undefined) callee.updatedSdp = remoteSdp;
  }

  /** Returns what the caller has negotiated so far, for the record of the dialog that answers its INVITE. */
  negotiationOf(invite: IncomingRequest, state: DialogState): Negotiation {
    const { message } = invite;
    const remoteSdp = this.#ringing.get(invite)?.sdps?.get(nameOf(state)) ?? sdpIn(message);
    return remoteSdp === undefined ? { answerDueIn: message.cseqNumber } : { remoteSdp };
  }

  /**
   * Handles a request in an early dialog.
   *
   * @param id the id of the request's dialog
   * @returns undefined if that is not an early dialog, or if the stored dialog of an answered call must handle the request
   */
  take(request: IncomingRequest, id: string): 'handled' | 'for-module' | undefined {
    const ringing = this.#incoming.get(id);
    if (ringing === undefined && !this.#outgoing.has(id)) return undefined;
    const bridge = this.#bridges.get(id);
    const isHandled =
      ringing === undefined
        ? this.#fromCallee(request, bridge)
        : this.#fromCaller(request, id, ringing, bridge);
    if (isHandled) return 'handled';
    return ringing?.invite.dialog === undefined ? 'for-module' : undefined;
  }

  #fromCallee(request: IncomingRequest, bridge: EarlyBridge | undefined): boolean {
    if (bridge !== undefined) return this.#relay(request, 'callee', bridge);
    if (request.method !== 'UPDATE') return false;
    return request.answer({
      status: request.body.length > 0 ? 488 : 200,
      headers: [this.#contactFor(request)],
    });
  }

  #fromCaller(
    request: IncomingRequest,
    id: string,
    { invite, responses, transaction }: Ringing,
    bridge: EarlyBridge | undefined,
  ): boolean {
    const { method } = request;
    if (bridge === undefined && !responses.has(id)) return false;
    if (method === 'PRACK') return this.#prack(request, id, responses, bridge);
    if (method === 'BYE') responses.release();
    if (invite.dialog !== undefined) return false;
    if (method !== 'BYE') return bridge !== undefined && this.#relay(request, 'caller', bridge);
    request.answer({ status: 200 });
    // A BYE ends only its own early dialog, and the INVITE with the last one (RFC 3261 section 15.1.2).
    this.#bridges.delete(id);
    const others = [...(this.#ringing.get(invite)?.ids ?? [])].map((each) =>
      this.#bridges.get(each),
    );
    if (
      others.some((other) => other !== undefined && this.#outgoing.has(nameOf(other.callee.state)))
    )
      responses.abandon(id);
    else transaction.abort(487);
    return true;
  }

  #prack(
    request: IncomingRequest,
    id: string,
    responses: ReliableResponses,
    bridge: EarlyBridge | undefined,
  ): boolean {
    const { message, body } = request;
    if (!responses.matches(id, message)) return request.answer({ status: 481 });
    const isForModule = body.length > 0 && bridge === undefined;
    if (body.length === 0) request.answer({ status: 200 });
    else if (bridge?.awaitsAnswer === true) {
      bridge.awaitsAnswer = false;
      responses.pause(id);
      // The answer must be on its way to the callee before a waiting 2xx lets the caller send its ACK.
      bridge.cross(message, 'caller', 'answer', (content) => {
        if (content !== undefined) bridge.callee.answer(content.body);
        request.answer({ status: content === undefined ? 500 : 200 });
        responses.acknowledge(id);
      });
      return true;
    } else if (bridge !== undefined) this.#relay(request, 'caller', bridge);
    responses.acknowledge(id);
    return !isForModule;
  }

  #relay(request: IncomingRequest, from: Side, bridge: EarlyBridge): boolean {
    const { method, message } = request;
    if (method === 'ACK') return true;
    // A second INVITE must wait for the first, and a callee may not send BYE (RFC 3261 sections 14.2 and 15).
    if (method === 'INVITE' || method === 'BYE') return request.answer(retryLater(message));
    const relayed = method === 'PRACK' ? 'UPDATE' : method;
    const answered = (response: SipMessage | undefined): void => {
      if (response === undefined) return void request.answer({ status: 408 });
      if (relayed === 'UPDATE' && isSuccess(response) && message.body.length > 0) {
        bridge.callee.renegotiated();
        const responder = from === 'caller' ? bridge.callee.state : bridge.caller;
        this.negotiated(nameOf(responder), sdpIn(response));
      }
      // A callee without UPDATE cannot take the offer of a PRACK (RFC 6337 section 2.3).
      if (method === 'PRACK' && !isSuccess(response)) return void request.answer({ status: 488 });
      bridge.cross(response, from === 'caller' ? 'callee' : 'caller', 'answer', (content) => {
        if (content === undefined) return void request.answer({ status: 500 });
        const headers = [this.#contactFor(request), ...content.headers];
        request.answer({ status: response.status, headers, body: content.body });
      });
    };
    const unsent = (status: number): void => void request.answer({ status });
    bridge.cross(message, from, 'offer', (content) => {
      if (content === undefined) request.answer({ status: 500 });
      else if (from === 'caller')
        this.#sendToCallee(bridge, relayed, content, { answered, unsent });
      else this.#sendToCaller(bridge, relayed, content, answered);
    });
    return true;
  }

  #sendToCallee(
    { callee }: EarlyBridge,
    method: string,
    content: Body,
    { answered, unsent }: ResponseHandlers,
  ): void {
    const { dialogs, client, contact } = this.#options;
    const { local, target } = callee.state;
    // The callee may have answered while its 2xx waits for the caller's PRACK.
    const confirmed = dialogs.find(noDigest, nameOf(callee.state));
    if (confirmed !== undefined)
      client.sendRequest(
        confirmed,
        method,
        { ...content, routes: [] },
        { answered, unsent, isRelayed: true },
      );
    else
      callee.send(
        method,
        { ...content, headers: [contact(local, target.startsWith('sips:')), ...content.headers] },
        answered,
      );
  }

  #sendToCaller(
    bridge: EarlyBridge,
    method: string,
    { headers, body }: Body,
    answered: (response: SipMessage | undefined) => void,
  ): void {
    const { invite } = bridge;
    const { parts, dialog } = requestIn(bridge.caller, method);
    bridge.caller = dialog;
    this.#options.requests.send({
      key: invite.key,
      parts: { ...parts, headers: [this.#contactFor(invite), ...headers], body },
      answered,
    });
  }

  #contactFor({ requestUri }: IncomingRequest): Field {
    return this.#options.contact(`<${requestUri}>`, requestUri.startsWith('sips:'));
  }
}
