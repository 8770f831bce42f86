import type { KeyDigest } from '../../../base/key-digest.ts';
import { own } from '../../../base/own-text.ts';
import { applicationLimits } from '../limits.ts';
import {
  dialogOfResponse,
  readRouteUri,
  requestIn,
  type Credentials,
  type DialogState,
  type SipMessage,
} from '../../../protocol/sip/index.ts';
import type { ClientRequests, Login, UnsentRequest } from '../client-requests.ts';
import type { Party } from '../bridge/identity.ts';
import type { CheckedContent, Field } from '../messages/content.ts';
import { sdpIn } from '../messages/sdp-part.ts';
import type { OutgoingCall } from '../interface.ts';
import { OutgoingEarlyDialog } from './outgoing-early-dialog.ts';
import { watchSilence, type SilenceTools } from '../supervision/silence-watch.ts';

/** The content of an ACK. It carries the SDP answer if the 2xx carried the offer. */
export interface Acknowledgement {
  readonly headers: readonly Field[];
  readonly body: Uint8Array;
  /** True if the answer rejects the offer. */
  readonly isDeclining?: true;
}

export const plainAcknowledgement: Acknowledgement = { headers: [], body: Buffer.alloc(0) };

/** The result of an outgoing INVITE. */
export type Outcome =
  | {
      readonly kind: 'accepted';
      readonly response: SipMessage;
      readonly dialog: DialogState;
      readonly login: Login | undefined;
      /** The callee's present SDP, which may come from its early dialog. */
      readonly remoteSdp: string | undefined;
      /** Sends the ACK. Call it once and promptly, because the callee retransmits the 2xx until then. */
      readonly acknowledge: (acknowledgement: Acknowledgement) => void;
    }
  | {
      readonly kind: 'rejected';
      readonly status: number;
      /** The final response, or undefined if the status was generated locally, as after a timeout or cancellation. */
      readonly response: SipMessage | undefined;
    };

export type Accepted = Extract<Outcome, { kind: 'accepted' }>;

/** The parameters and callbacks of an outgoing initial INVITE. */
export interface CallOut extends Pick<
  InvitationOptions,
  'key' | 'progress' | 'cancelHeaders' | 'over'
> {
  /** The module's options. `from` and `content` take the place of its From address, headers and body. */
  readonly call: OutgoingCall;
  /** The caller's URI or name-addr. If undefined, the cluster's address is used. */
  readonly from: string | undefined;
  /** The party for whom a bridge places the call. */
  readonly caller?: Party;
  readonly content: CheckedContent;
}

export interface InvitationOptions extends SilenceTools {
  readonly requests: ClientRequests;
  /** The digest of the session's routing key. */
  readonly key: KeyDigest;
  readonly parts: UnsentRequest;
  readonly ringMs?: number | undefined;
  /** The time without any response after which the call fails with 408. By default the transaction times out. */
  readonly responseMs?: number | undefined;
  readonly signal?: AbortSignal | undefined;
  readonly credentials?: Credentials | undefined;
  /** The set that contains the call for as long as it rings. */
  readonly ringing: Set<Invitation>;
  /** The registry through which requests find the early dialogs of this call. */
  readonly early: Record<'opened' | 'closed', (dialog: OutgoingEarlyDialog) => void>;
  readonly count: (reason: string) => void;
  /** Called when the 2xx of the call is acknowledged, with the body that we sent in the INVITE or the ACK. */
  readonly confirmed: (
    dialog: DialogState,
    response: SipMessage,
    sentBody: Uint8Array | undefined,
  ) => void;
  /** Called for each provisional response except 100, while the call rings. */
  readonly progress?: (response: SipMessage, early: OutgoingEarlyDialog | undefined) => void;
  /** Returns the headers for the CANCEL, such as Reason. */
  readonly cancelHeaders?: (() => readonly Field[]) | undefined;
  /** Called once, with the result of the call. */
  readonly over: (outcome: Outcome) => void;
}

/**
 * One outgoing INVITE, including the races of RFC 3261. A 2xx that crosses the CANCEL is acknowledged and hung up
 * (section 9.1). If several forks answer, the first gets the call (section 13.2.2.4). Each retransmission of a 2xx gets
 * the same ACK.
 */
export class Invitation {
  readonly #requests: ClientRequests;
  readonly #key: KeyDigest;
  /**
   * The options and callbacks of the call, until its outcome is reported. They are then released, because 2xx
   * retransmissions keep this object alive much longer.
   */
  #ringing: InvitationOptions | undefined;
  #cancel: ((headers?: readonly Field[]) => void) | undefined;
  #stopClock: (() => void) | undefined;
  #stopSilenceWatch: (() => void) | undefined;
  /** The early dialogs, by To tag. */
  readonly #early = new Map<string, OutgoingEarlyDialog>();
  /** The last SDP in a provisional response, by To tag. Such a response may lack the Contact that an early dialog needs. */
  #earlySdps: Map<string, string> | undefined;
  /** The credentials that the INVITE carried, which its ACKs must repeat (RFC 3261 section 22.1). */
  #credentials: readonly Field[] = [];
  #login: Login | undefined;
  /** The ACKs sent, by the To tag of their 2xx. The value is undefined while the ACK still waits for its content. */
  readonly #acknowledged = new Map<string, Buffer | undefined>();

  constructor(options: InvitationOptions) {
    const { requests, key, parts, ringMs, signal, after, credentials } = options;
    this.#requests = requests;
    this.#key = key;
    this.#ringing = options;
    // The login is stored with the dialog, so it must not include other members of the module's object.
    if (credentials)
      this.#login = { credentials: { user: credentials.user, password: credentials.password } };
    if (signal?.aborted === true) {
      this.giveUp(487);
      return;
    }
    options.ringing.add(this);
    this.#stopClock = after(ringMs ?? applicationLimits.ringMsDefault, this.#tooLong);
    signal?.addEventListener('abort', this.#abort);
    this.#cancel = requests.send({
      key,
      parts,
      login: this.#login,
      sending: this.#sending,
      progress: this.#progress,
      answered: this.#answered,
      further: this.#onSuccess,
    });
  }

  /** The first Route of a ringing call, such as the Path of a browser. */
  get route(): string | undefined {
    return this.#ringing?.parts.routes[0];
  }

  /**
   * Cancels the call if it is still ringing.
   * @param status the status to report as the outcome
   */
  giveUp(status: number): void {
    if (this.#ringing === undefined) return;
    this.#cancel?.(this.#ringing.cancelHeaders?.());
    this.#over({ kind: 'rejected', status, response: undefined });
  }

  readonly #abort = (): void => this.giveUp(487);

  readonly #tooLong = (): void => this.giveUp(408);

  readonly #sending = (invite: Buffer): void => {
    const options = this.#ringing;
    this.#stopSilenceWatch?.();
    // A challenge has ended the early dialogs of the previous attempt.
    for (const dialog of this.#early.values()) options?.early.closed(dialog);
    this.#early.clear();
    if (options?.responseMs === undefined) return;
    this.#stopSilenceWatch = watchSilence(invite, options.responseMs, options, () => {
      options.count('callee-silent');
      this.giveUp(408);
    });
  };

  readonly #progress = (response: SipMessage): void => {
    const options = this.#ringing;
    this.#stopSilenceWatch?.();
    this.#stopSilenceWatch = undefined;
    if (options === undefined || response.status === 100) return;
    this.#ring(response, options);
  };

  #ring(response: SipMessage, options: InvitationOptions): void {
    const known = this.#early.get(response.toTag ?? '');
    if (known === undefined && this.#early.size >= applicationLimits.earlyResponsesMax) {
      return options.count('early-response-limit');
    }
    const early = known ?? this.#open(response, options);
    if (early?.receive(response) === false) return;
    this.#rememberSdp(response);
    options.progress?.(response, early);
  }

  #rememberSdp(response: SipMessage): void {
    const sdp = sdpIn(response);
    if (sdp !== undefined && (this.#earlySdps?.size ?? 0) < applicationLimits.earlyResponsesMax)
      (this.#earlySdps ??= new Map()).set(response.toTag ?? '', sdp);
  }

  #remoteSdp(response: SipMessage, tag: string): string | undefined {
    return this.#early.get(tag)?.updatedSdp ?? sdpIn(response) ?? this.#earlySdps?.get(tag);
  }

  /** Creates an early dialog, unless the response lacks a To tag or a Contact. */
  #open(
    response: SipMessage,
    { parts, early }: InvitationOptions,
  ): OutgoingEarlyDialog | undefined {
    const state = dialogOfResponse(response, response.cseqNumber);
    if (state === undefined || state.remoteTag === '') return undefined;
    const dialog = new OutgoingEarlyDialog(
      state,
      this.#requests,
      this.#key,
      (parts.body?.length ?? 0) > 0,
      { uri: parts.uri, ...this.#login },
    );
    this.#early.set(own(state.remoteTag), dialog);
    early.opened(dialog);
    return dialog;
  }

  readonly #answered = (response: SipMessage | undefined, sent: UnsentRequest): void => {
    this.#credentials = credentialsIn(sent);
    if (this.#credentials.length > 0) this.#login ??= { uri: sent.uri };
    if (response !== undefined && response.status < 300) this.#onSuccess(response);
    else this.#over({ kind: 'rejected', status: response?.status ?? 408, response });
  };

  readonly #onSuccess = (response: SipMessage): void => {
    const tag = own(response.toTag ?? '');
    if (this.#acknowledged.has(tag)) {
      const copy = this.#acknowledged.get(tag);
      if (copy !== undefined) this.#requests.repeat(copy);
      return;
    }
    this.#acknowledged.set(tag, undefined);
    const early = this.#early.get(tag);
    const dialog = dialogOfResponse(response, early?.state.sequence ?? response.cseqNumber);
    if (dialog === undefined) {
      // Without a Contact the dialog has no remote target, so not even a BYE can be sent.
      return this.#over({ kind: 'rejected', status: 502, response: undefined });
    }
    const { confirmed, parts: sent } = this.#ringing ?? {};
    const acknowledge = (fromModule: Acknowledgement): void => {
      const acknowledgement = early?.acknowledgement(fromModule) ?? fromModule;
      const invite = { sequence: response.cseqNumber, headers: this.#credentials };
      const ack = acknowledgementOf(dialog, invite, acknowledgement);
      this.#acknowledged.set(tag, this.#requests.sendOnce(ack, this.#key));
      confirmed?.(dialog, response, sent?.body?.length === 0 ? acknowledgement.body : sent?.body);
    };
    if (sent !== undefined) {
      return this.#over({
        kind: 'accepted',
        response: early?.completed(response) ?? response,
        dialog: withCalledUser(dialog, sent.to),
        login: this.#login,
        remoteSdp: this.#remoteSdp(response, tag),
        acknowledge,
      });
    }
    acknowledge(plainAcknowledgement);
    this.#requests.hangUp(this.#key, { dialog, login: this.#login });
  };

  #over(outcome: Outcome): void {
    if (this.#ringing === undefined) return;
    const { signal, over, early, ringing } = this.#ringing;
    ringing.delete(this);
    for (const dialog of this.#early.values()) early.closed(dialog);
    this.#stopSilenceWatch?.();
    this.#stopSilenceWatch = undefined;
    this.#ringing = this.#earlySdps = undefined;
    this.#cancel = undefined;
    this.#stopClock?.();
    this.#stopClock = undefined;
    signal?.removeEventListener('abort', this.#abort);
    over(outcome);
  }
}

type Invite = Pick<UnsentRequest, 'sequence' | 'headers'>;

function credentialsIn({ headers = [] }: Invite): readonly Field[] {
  return headers.filter(([name]) => /^(?:proxy-)?authorization$/i.test(name));
}

/**
 * Builds the ACK to a 2xx, with the CSeq number and credentials of its INVITE (RFC 3261 sections 13.2.2.4 and 22.1).
 */
export function acknowledgementOf(
  dialog: DialogState,
  invite: Invite,
  { headers, body }: Acknowledgement,
): UnsentRequest {
  return {
    ...requestIn(dialog, 'ACK').parts,
    sequence: invite.sequence,
    headers: [...credentialsIn(invite), ...headers],
    body,
  };
}

/** The remote URI is the To of the INVITE (RFC 3261 section 12.1.2), so a callee cannot become another user by its 2xx. */
function withCalledUser(dialog: DialogState, to: string): DialogState {
  if (readRouteUri(dialog.remote)?.user === readRouteUri(to)?.user) return dialog;
  return { ...dialog, remote: dialog.remoteTag === '' ? to : `${to};tag=${dialog.remoteTag}` };
}
