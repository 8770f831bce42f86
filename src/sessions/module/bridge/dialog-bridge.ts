import type { SipMessage } from '../../../protocol/sip/index.ts';
import {
  acceptedAnswer,
  decliningAck,
  isSuccess,
  localAnswer,
  rejectionOf,
  withSdp,
} from '../dialogs/call-answer.ts';
import { checkedContent, hasField, type CheckedContent } from '../messages/content.ts';
import type { DialogClient } from '../dialogs/dialog-client.ts';
import type { BridgedCall, CallAnswer, RelayedSdp, Side } from '../interface.ts';
import {
  plainAcknowledgement,
  type Accepted,
  type Acknowledgement,
  type CallOut,
  type Invitation,
} from '../dialogs/invitation.ts';
import { originOf } from '../messages/sdp-origin.ts';
import type { Origin } from '../supervision/silent-media.ts';
import { legOf, type StoredDialog } from '../dialogs/stored-dialog.ts';
import type { Gates } from '../gates.ts';
import type { StoredDialogs } from '../dialogs/stored-dialogs.ts';
import { partiesOf, privacyField, shownCaller, type Party } from './identity.ts';
import type { Relay } from './relay.ts';

/** The parts of the user agent that a {@link DialogBridge} uses. */
export interface DialogBridgeServices {
  readonly dialogs: StoredDialogs;
  readonly client: DialogClient;
  readonly relay: Relay;
  readonly gates: Gates;
  invite(call: CallOut): Invitation;
  calleeOf(uri: string, content: CheckedContent): Party;
  origin(): Origin;
  unixMs(): number;
}

/**
 * One `dialog.connect`: third-party call control. The INVITE normally has no body, so the callee makes the offer in its
 * 2xx. A re-INVITE carries that offer to the existing dialog, and the ACK returns the answer (RFC 3725 section 4.4).
 */
export class DialogBridge {
  readonly #services: DialogBridgeServices;
  readonly #caller: StoredDialog;
  readonly #call: BridgedCall;
  readonly #moduleContent: CheckedContent;
  readonly #parties: Readonly<Record<Side, Party>>;
  readonly #result = Promise.withResolvers<CallAnswer>();
  /** The body of the INVITE. */
  #offer: Uint8Array = plainAcknowledgement.body;
  /** Whether the caller has accepted the callee's SDP. */
  #hasSwitched = false;

  /** @throws {TypeError | RangeError} if an option of `call` is invalid */
  constructor(services: DialogBridgeServices, caller: StoredDialog, call: BridgedCall) {
    this.#services = services;
    this.#caller = caller;
    this.#call = call;
    this.#moduleContent = checkedContent(call);
    this.#parties = partiesOf(
      call,
      caller.record,
      services.calleeOf(call.uri, this.#moduleContent),
    );
  }

  async start(): Promise<CallAnswer> {
    const [caller, { relay, client, gates }] = [this.#caller, this.#services];
    const content = this.#moduleContent;
    if (caller.isOver) return localAnswer(487);
    relay.checkSession(this.#call.session, caller.session);
    caller.connecting++;
    const gate = gates.gateOf({ key: caller.session.key, isOfCall: true });
    relay.sdp(content.body, this.#describe('caller', 'offer'), (body) => {
      if (body === undefined) return this.#result.resolve(localAnswer(caller.isOver ? 487 : 500));
      gate((outcome) => {
        if (caller.isOver || outcome !== 'kept')
          return this.#result.resolve(localAnswer(caller.isOver ? 487 : 503));
        try {
          this.#invite({ ...content, body });
        } catch (error) {
          this.#result.reject(error);
        }
      });
    });
    try {
      return await this.#result.promise;
    } finally {
      caller.connecting--;
      const { deferredEnd, connecting } = caller;
      if (deferredEnd !== undefined && connecting === 0) void client.hangUp(caller, deferredEnd);
    }
  }

  #describe(
    from: Side,
    type: RelayedSdp['type'],
    callee?: StoredDialog,
    response?: SipMessage,
  ): RelayedSdp {
    const { callId, session } = this.#caller;
    return {
      method: 'INVITE',
      status: response?.status,
      from,
      type,
      callId,
      calleeId: callee?.id,
      session,
    };
  }

  #invite(content: CheckedContent): void {
    const caller = this.#caller;
    const parties = this.#parties;
    const addsPrivacy = parties.caller.isPrivate === true && !hasField(content.headers, 'privacy');
    this.#offer = content.body;
    const invitation = this.#services.invite({
      key: caller.session.key,
      call: this.#call,
      from:
        this.#call.from ?? shownCaller(caller.record.state.remote, parties.caller, parties.callee),
      caller: parties.caller,
      content: addsPrivacy ? { ...content, headers: [...content.headers, privacyField] } : content,
      over: (outcome) => {
        if (outcome.kind === 'rejected') this.#result.resolve(rejectionOf(outcome));
        else this.#answered(outcome);
      },
    });
    caller.whenOver(() => invitation.giveUp(487));
  }

  #answered(outcome: Accepted): void {
    const [caller, { dialogs, relay }] = [this.#caller, this.#services];
    const { response } = outcome;
    const callee = dialogs.add(caller.session.key, {
      state: outcome.dialog,
      login: outcome.login,
      method: 'INVITE',
      isCaller: false,
      sinceMs: this.#services.unixMs(),
      partner: caller.id,
      side: 'callee',
      origin: originOf(this.#offer),
      remoteSdp: outcome.remoteSdp,
      ...this.#parties.callee,
    });
    if (callee === undefined) return this.#abandon(outcome, undefined, 503);
    const type = this.#offer.length > 0 ? 'answer' : 'offer';
    relay.sdp(response.body, this.#describe('callee', type, callee, response), (body) => {
      if (body === undefined) this.#abandon(outcome, callee, 500);
      else if (caller.isOver || caller.ending !== undefined) this.#abandon(outcome, callee, 487);
      else this.#reinvite(outcome, callee, body);
    });
  }

  #reinvite(outcome: Accepted, callee: StoredDialog, offer: Uint8Array): void {
    const { client, relay, dialogs } = this.#services;
    client.reinvite(
      this.#caller,
      () => (callee.isOver ? undefined : { ...withSdp(offer, outcome.response), routes: [] }),
      {
        unsent: (status) => this.#abandon(outcome, callee, status === 481 ? 487 : status),
        answered: (answer, acknowledge) => {
          if (answer === undefined || !isSuccess(answer))
            return this.#abandon(outcome, callee, answer?.status ?? 408);
          this.#hasSwitched = this.#caller.isSwitching = true;
          acknowledge(plainAcknowledgement);
          if (this.#offer.length > 0) return this.#join(outcome, callee, plainAcknowledgement);
          relay.sdp(answer.body, this.#describe('caller', 'answer', callee, answer), (body) => {
            if (body === undefined) this.#abandon(outcome, callee, 500);
            else this.#join(outcome, callee, withSdp(dialogs.outgoingSdp(callee, body), answer));
          });
        },
      },
    );
  }

  #join(outcome: Accepted, callee: StoredDialog, ack: Acknowledgement): void {
    const [caller, { dialogs, client }] = [this.#caller, this.#services];
    const isEnding = [caller, callee].some((leg) => leg.isOver || leg.ending !== undefined);
    if (isEnding) return this.#abandon(outcome, callee, 487);
    const former = client.partnerOf(caller);
    const answer = Buffer.from(ack.body).toString('base64');
    dialogs.change(callee, {
      ...legOf('callee', caller.id, this.#call),
      ...(answer === '' ? {} : { answer }),
    });
    dialogs.change(caller, {
      ...this.#parties.caller,
      ...legOf('caller', callee.id, this.#call),
      isSilent: false,
      pendingEnd: undefined,
    });
    caller.deferredEnd = undefined;
    if (former !== undefined) former.lastPartner = caller;
    this.#switched();
    dialogs.whenReplicated(caller.session.key, () => {
      outcome.acknowledge(ack);
      if (former !== undefined) void client.hangUp(former, { by: 'module', cause: 'replaced' });
      this.#result.resolve(acceptedAnswer(outcome.response, callee));
    });
  }

  #switched(): void {
    const caller = this.#caller;
    caller.isSwitching = false;
    caller.bridgeChanged();
    caller.offerEnded?.();
  }

  /** Hangs up a callee that has answered but cannot be bridged. */
  #abandon(outcome: Accepted, callee: StoredDialog | undefined, status: number): void {
    const { client } = this.#services;
    outcome.acknowledge(decliningAck(this.#offer, outcome.response, this.#services.origin()));
    if (callee === undefined) client.hangUpUnstored(this.#caller.session.key, outcome);
    else void client.hangUp(callee, { by: 'peer', cause: 'failed' });
    if (this.#hasSwitched) {
      if (this.#caller.partner === undefined)
        this.#services.dialogs.negotiated(this.#caller, { isSilent: true });
      this.#switched();
    }
    this.#result.resolve(localAnswer(status));
  }
}
