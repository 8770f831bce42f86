import type { SipMessage } from '../../../protocol/sip/index.ts';
import { isSuccess, withSdp } from '../dialogs/call-answer.ts';
import type { DialogClient } from '../dialogs/dialog-client.ts';
import { plainAcknowledgement, type Acknowledgement } from '../dialogs/invitation.ts';
import { legOf, type StoredDialog } from '../dialogs/stored-dialog.ts';
import type { StoredDialogs } from '../dialogs/stored-dialogs.ts';
import type { BridgedCall, RelayedSdp, Side } from '../interface.ts';
import { sdpIn } from '../messages/sdp-part.ts';
import type { Party } from './identity.ts';
import { carriesSdp, type Relay } from './relay.ts';

/** The parts of the user agent that a {@link Pairing} uses. */
export interface PairingServices {
  readonly dialogs: StoredDialogs;
  readonly client: DialogClient;
  readonly relay: Relay;
}

export interface PairingOptions extends Pick<BridgedCall, 'keep'> {
  readonly caller: StoredDialog;
  readonly callee: StoredDialog;
  readonly parties: Readonly<Record<Side, Party>>;
  /** The callee's 2xx, which awaits our ACK. */
  readonly response: SipMessage;
  /** The role of the SDP in that 2xx. */
  readonly type: RelayedSdp['type'];
  /** Whether the bridge fails if the caller's 2xx has no SDP. */
  readonly needsAnswer?: boolean;
  /** Called with the content of the callee's ACK, once the bridge is replicated. */
  readonly paired: (ack: Acknowledgement) => void;
  /** Called instead of `paired`. The callee's 2xx still needs an ACK. */
  readonly failed: (status: number) => void;
  /** Called after `failed` if the caller has accepted the callee's SDP, which then leads nowhere. */
  readonly stranded: () => void;
}

/**
 * The second half of third-party call control, which `dialog.connect` and `dialog.join` share. A re-INVITE carries the SDP
 * of the callee's 2xx to the caller, and the ACK returns the answer (RFC 3725 section 4.4). The two dialogs then become
 * the legs of a bridge, and their former partners are hung up.
 */
export class Pairing {
  readonly #services: PairingServices;
  readonly #options: PairingOptions;
  #isSettled = false;
  #hasCallerAccepted = false;

  constructor(services: PairingServices, options: PairingOptions) {
    this.#services = services;
    this.#options = options;
  }

  start(): void {
    const { caller, response, type } = this.#options;
    this.#relay(response, 'callee', type, (offer) => {
      if (isEnding(caller)) this.giveUp(487);
      else this.#reinvite(offer);
    });
  }

  /** Reports a failure, unless the result is already decided. */
  giveUp(status: number): void {
    if (this.#isSettled) return;
    this.#isSettled = true;
    this.#options.failed(status);
    if (!this.#hasCallerAccepted) return;
    this.#options.caller.switched();
    this.#options.stranded();
  }

  #relay(
    response: SipMessage,
    from: Side,
    type: RelayedSdp['type'],
    done: (body: Uint8Array) => void,
  ): void {
    const { caller, callee } = this.#options;
    const message = { ...sdpOfBridge(caller, from, type), status: response.status };
    this.#services.relay.sdp(response.body, { ...message, calleeId: callee.id }, (body) => {
      if (body === undefined) this.giveUp(500);
      else if (!this.#isSettled) done(body);
    });
  }

  #reinvite(offer: Uint8Array): void {
    const { caller, callee, response } = this.#options;
    const content = { ...withSdp(offer, response), routes: [] };
    const isWanted = (): boolean => !this.#isSettled && !callee.isOver;
    this.#services.client.reinvite(caller, () => (isWanted() ? content : undefined), {
      unsent: (status) => this.giveUp(status === 481 ? 487 : status),
      answered: (answer, acknowledge) => {
        if (answer === undefined || !isSuccess(answer)) return this.giveUp(answer?.status ?? 408);
        acknowledge(plainAcknowledgement);
        if (this.#isSettled) this.#options.stranded();
        else this.#accepted(answer);
      },
    });
  }

  #accepted(answer: SipMessage): void {
    const { caller, callee, type, needsAnswer } = this.#options;
    this.#hasCallerAccepted = caller.isSwitching = true;
    if (type === 'answer') return this.#link(plainAcknowledgement);
    if (needsAnswer === true && !carriesSdp(answer.body)) return this.giveUp(488);
    this.#relay(answer, 'caller', 'answer', (body) =>
      this.#link(withSdp(this.#services.dialogs.outgoingSdp(callee, body), answer)),
    );
  }

  #link(ack: Acknowledgement): void {
    const { dialogs, client } = this.#services;
    const { caller, callee, response, paired } = this.#options;
    if (isEnding(caller) || isEnding(callee)) return this.giveUp(487);
    this.#isSettled = true;
    const answer = Buffer.from(ack.body).toString('base64');
    const formers = [
      this.#attach('callee', callee, caller, {
        remoteSdp: sdpIn(response) ?? callee.remoteSdp,
        ...(answer === '' ? {} : { answer }),
      }),
      this.#attach('caller', caller, callee),
    ];
    for (const leg of [caller, callee]) {
      leg.bridgeChanged();
      leg.switched();
    }
    dialogs.whenReplicated(caller.session.key, () => {
      paired(ack);
      for (const former of formers)
        if (former !== undefined) void client.hangUp(former, { by: 'module', cause: 'replaced' });
    });
  }

  /** Makes a dialog a leg of the bridge, and returns the partner that it loses. */
  #attach(
    side: Side,
    leg: StoredDialog,
    partner: StoredDialog,
    changes: Partial<StoredDialog['record']> = {},
  ): StoredDialog | undefined {
    const { dialogs, client } = this.#services;
    const former = client.partnerOf(leg);
    dialogs.change(leg, {
      ...changes,
      ...this.#options.parties[side],
      ...legOf(side, partner.id, this.#options),
      isSilent: false,
      pendingEnd: undefined,
      joiningAs: undefined,
    });
    leg.deferredEnd = undefined;
    if (former === undefined || former === partner) return undefined;
    former.lastPartner = leg;
    return former;
  }
}

/** Describes the SDP of an INVITE that builds a bridge for `caller`. */
export function sdpOfBridge(
  { callId, session }: StoredDialog,
  from: Side,
  type: RelayedSdp['type'],
): RelayedSdp {
  return { method: 'INVITE', status: undefined, from, type, callId, calleeId: undefined, session };
}

export function isEnding({ isOver, ending }: StoredDialog): boolean {
  return isOver || ending !== undefined;
}

/** Ends one wait of a leg for a new partner. After the last, the leg follows a former partner that has hung up meanwhile. */
export function stopConnecting(client: DialogClient, leg: StoredDialog): void {
  leg.connecting--;
  const { deferredEnd, connecting } = leg;
  if (deferredEnd !== undefined && connecting === 0) void client.hangUp(leg, deferredEnd);
}
