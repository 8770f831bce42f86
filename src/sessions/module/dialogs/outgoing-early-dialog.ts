import type { KeyDigest } from '../../../base/key-digest.ts';
import {
  parseSipMessage,
  requestIn,
  type DialogState,
  type SipMessage,
} from '../../../protocol/sip/index.ts';
import type { ClientRequests, Login } from '../client-requests.ts';
import type { Field } from '../messages/content.ts';
import { requires } from '../messages/option-tags.ts';
import { hasSdp, sdpField } from '../supervision/silent-media.ts';

interface Body {
  readonly headers: readonly Field[];
  readonly body: Uint8Array;
}

const noBody: Body = { headers: [], body: Buffer.alloc(0) };

/**
 * An early dialog of an outgoing INVITE. It acknowledges reliable provisional responses (RFC 3262 section 4), and sends
 * the requests that a bridge relays before the call is answered.
 */
export class OutgoingEarlyDialog {
  state: DialogState;
  readonly key: KeyDigest;
  /** The callee's SDP from the last successful UPDATE in either direction, which replaces that of the INVITE's responses. */
  updatedSdp: string | undefined;
  readonly #requests: ClientRequests;
  readonly #inviteHasOffer: boolean;
  readonly #login: Login;
  #rseq: number | undefined;
  /** The first reliable response with SDP, which carries the callee's answer or offer. */
  #withSdp: SipMessage | undefined;
  /** The RAck of the response with the callee's offer, until the caller has answered that offer. */
  #unanswered: string | undefined;
  #hasRenegotiated = false;
  /** The caller's answer to an offer that the callee sent unreliably. The callee expects it in the ACK. */
  #answerForAck: Uint8Array | undefined;

  constructor(
    state: DialogState,
    requests: ClientRequests,
    key: KeyDigest,
    inviteHasOffer: boolean,
    login: Login,
  ) {
    this.state = state;
    this.#requests = requests;
    this.key = key;
    this.#login = login;
    this.#inviteHasOffer = inviteHasOffer;
  }

  /** Handles a provisional response. Returns false for a retransmission, and for a response that is out of order. */
  receive(response: SipMessage): boolean {
    const rseq = Number(response.header('RSeq'));
    if (!requires(response, '100rel') || !Number.isInteger(rseq)) return true;
    if (this.#rseq !== undefined && rseq !== this.#rseq + 1) return false;
    this.#rseq = rseq;
    const rack = `${rseq} ${response.cseqNumber} INVITE`;
    const isFirstSdp = this.#withSdp === undefined && hasSdp(response.body.toString());
    if (isFirstSdp) this.#withSdp = response;
    if (isFirstSdp && !this.#inviteHasOffer) this.#unanswered = rack;
    else this.#prack(rack, noBody);
    return true;
  }

  /** Passes on the SDP answer from the caller's PRACK (RFC 3262 section 5). */
  answer(body: Uint8Array): void {
    if (this.#unanswered === undefined) this.#answerForAck = body;
    else this.#prack(this.#unanswered, { headers: [sdpField], body });
    this.#unanswered = undefined;
  }

  /** Returns the content of the ACK to this dialog's 2xx. */
  acknowledgement(fromModule: Body): Body {
    const body = this.#answerForAck;
    return body === undefined || fromModule.body.length > 0
      ? fromModule
      : { headers: [sdpField], body };
  }

  /** Records that an UPDATE has replaced the SDP of the provisional response. */
  renegotiated(): void {
    this.#hasRenegotiated = true;
  }

  #prack(rack: string, { headers, body }: Body): void {
    this.send('PRACK', { headers: [['RAck', rack], ...headers], body }, () => undefined);
  }

  send(
    method: string,
    { headers, body }: Body,
    answered: (response: SipMessage | undefined) => void,
  ): void {
    const next = (): ReturnType<typeof requestIn>['parts'] => {
      const { parts, dialog } = requestIn(this.state, method);
      this.state = dialog;
      return parts;
    };
    const parts = { ...next(), headers, body };
    this.#requests.send({
      key: this.key,
      parts,
      login: this.#login,
      nextSequence: () => next().sequence,
      answered,
    });
  }

  /**
   * Adds the SDP answer of a reliable provisional response to a 2xx that omits it (RFC 6337 section 3.1.1). The module
   * expects the answer in the 2xx, and so does a caller that does not support reliable responses.
   */
  completed(response: SipMessage): SipMessage {
    const early = this.#withSdp;
    if (early === undefined || response.body.length > 0) return response;
    if (!this.#inviteHasOffer || this.#hasRenegotiated) return response;
    const head = response.text
      .slice(0, response.lineEnd(response.lineCount - 1))
      .replace(/^(?:content-length|content-type|l|c)[ \t]*:.*\r?\n/gim, '');
    const type = early.header('Content-Type') ?? sdpField[1];
    const rest = `Content-Type: ${type}\r\nContent-Length: ${early.body.length}\r\n\r\n`;
    const parsed = parseSipMessage(Buffer.concat([Buffer.from(head + rest, 'latin1'), early.body]));
    return parsed.ok ? parsed.message : response;
  }
}
