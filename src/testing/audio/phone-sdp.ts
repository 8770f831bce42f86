import {
  answerTo,
  hasSdp,
  offerAfter,
  readDescription,
  type RemoteDescription,
} from '../../audio/call/sdp.ts';
import type { Endpoint, RemoteMedia } from '../../audio/engine/messages.ts';
import type { SipMessage } from '../../protocol/sip/index.ts';

/** What the latest offer and answer allow a phone to send. */
export interface Agreement extends Pick<RemoteMedia, 'codec' | 'payloadType'> {
  /** It is undefined while the phone may not send. */
  readonly destination: Endpoint | undefined;
  readonly keyType: number | undefined;
}

interface Exchange {
  readonly offer: RemoteDescription;
  readonly isOwnOffer: boolean;
  /** Whether the final answer has been seen, so that a retransmission cannot undo a later exchange. */
  isComplete: boolean;
}

/** Writes the SDP of a phone in one call, and follows the offers and answers in its messages (RFC 3264). */
export class PhoneSdp {
  /** It is undefined before the first answer, and after one without G.711 over plain RTP. */
  agreement: Agreement | undefined;
  isHolding = false;
  readonly #own: Endpoint;
  /** The exchanges by the sender and the CSeq number of their request. */
  readonly #exchanges = new Map<string, Exchange>();
  #remote: RemoteDescription;
  #written = '';
  #version = 0;

  constructor(own: Endpoint) {
    this.#own = own;
    this.#remote = readDescription('', own);
  }

  /** Returns the answer to the offer in a body, or else an offer. */
  describe(body: Uint8Array = new Uint8Array()): string {
    const offer = this.#read(body);
    const media = offer?.media;
    const text =
      offer && media
        ? answerTo(offer, { ...media, sends: media.sends && !this.isHolding }, this.#own)
        : this.#offerAfter(offer ?? this.#remote);
    // The version rises with each change (RFC 3264 section 8).
    if (text !== this.#written) this.#version++;
    this.#written = text;
    return text.replace(/^(o=\S+ \d+) \d+/mu, `$1 ${this.#version}`);
  }

  /** Takes any message of the call. It may carry SDP that the test has written. */
  follow(message: SipMessage, isSent: boolean): void {
    const { isRequest, status, cseqMethod, cseqNumber } = message;
    if (!['INVITE', 'UPDATE', 'ACK'].includes(cseqMethod) || (!isRequest && status >= 300)) return;
    const description = this.#read(message.body);
    if (description === undefined) return;
    const name = `${isRequest === isSent} ${cseqNumber}`;
    const first = { offer: description, isOwnOffer: isSent, isComplete: false };
    const exchange = this.#exchanges.getOrInsert(name, first);
    if (exchange.isOwnOffer === isSent || exchange.isComplete) return;
    exchange.isComplete = isRequest || status >= 200;
    this.#agree(exchange, description);
  }

  #agree({ offer, isOwnOffer }: Exchange, answer: RemoteDescription): void {
    const [own, remote] = isOwnOffer ? [offer, answer] : [answer, offer];
    this.#remote = remote;
    const maySend = own.media?.sends === true && remote.media?.receives === true;
    this.agreement = answer.media && {
      codec: answer.media.codec,
      payloadType: answer.media.payloadType,
      destination: maySend ? remote.media : undefined,
      keyType: own.keyType && remote.keyType,
    };
  }

  #offerAfter(remote: RemoteDescription): string {
    const offer = offerAfter(remote, this.#own);
    return this.isHolding ? offer.replace('a=sendrecv', 'a=sendonly') : offer;
  }

  #read(body: Uint8Array): RemoteDescription | undefined {
    const text = Buffer.from(body).toString();
    return hasSdp(text) ? readDescription(text, this.#own) : undefined;
  }
}
