import { acceptedAnswer, decliningAck, localAnswer, rejectionOf } from '../dialogs/call-answer.ts';
import { checkedContent, hasField, type CheckedContent } from '../messages/content.ts';
import type { BridgedCall, CallAnswer, Side } from '../interface.ts';
import {
  plainAcknowledgement,
  type Accepted,
  type CallOut,
  type Invitation,
} from '../dialogs/invitation.ts';
import { originOf } from '../messages/sdp-origin.ts';
import type { Origin } from '../supervision/silent-media.ts';
import type { StoredDialog } from '../dialogs/stored-dialog.ts';
import type { Gates } from '../gates.ts';
import { restoreMedia, type JoinServices } from './dialog-join.ts';
import { partiesOf, privacyField, shownCaller, type Party } from './identity.ts';
import { Pairing, sdpOfBridge, stopConnecting } from './pairing.ts';

/** The parts of the user agent that a {@link DialogBridge} uses. */
export interface DialogBridgeServices extends JoinServices {
  readonly gates: Gates;
  invite(call: CallOut): Invitation;
  calleeOf(uri: string, content: CheckedContent): Party;
  origin(): Origin;
  unixMs(): number;
}

/**
 * One `dialog.connect`: third-party call control. The INVITE normally has no body, so the callee makes the offer in its
 * 2xx. A {@link Pairing} takes that offer to the existing dialog.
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
    relay.sdp(content.body, sdpOfBridge(caller, 'caller', 'offer'), (body) => {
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
      stopConnecting(client, caller);
    }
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
    const [caller, { dialogs }] = [this.#caller, this.#services];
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
    new Pairing(this.#services, {
      ...this.#call,
      caller,
      callee,
      response,
      parties: this.#parties,
      type: this.#offer.length > 0 ? 'answer' : 'offer',
      paired: (ack) => {
        outcome.acknowledge(ack);
        this.#result.resolve(acceptedAnswer(response, callee));
      },
      failed: (status) => this.#abandon(outcome, callee, status),
      stranded: () => void restoreMedia(this.#services, caller),
    }).start();
  }

  /** Hangs up a callee that has answered but cannot be bridged. */
  #abandon(outcome: Accepted, callee: StoredDialog | undefined, status: number): void {
    const { client } = this.#services;
    outcome.acknowledge(decliningAck(this.#offer, outcome.response, this.#services.origin()));
    if (callee === undefined) client.hangUpUnstored(this.#caller.session.key, outcome);
    else void client.hangUp(callee, { by: 'peer', cause: 'failed' });
    this.#result.resolve(localAnswer(status));
  }
}
