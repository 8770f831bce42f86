import { buildProbe, hash64 } from '../../protocol/sip/index.ts';

export interface SipProbeOptions {
  /** The server's `host:port`, as it is written in a URI. */
  readonly hostPort: string;
  /** A token that cannot be guessed, so that no message but a probe and its response contains it. */
  readonly token: string;
  readonly transport: 'UDP' | 'TCP' | 'TLS' | 'WS' | 'WSS';
  /** Returns the `host:port` at which the server reaches this peer. */
  readonly localAddress: () => string;
  /** Further parameters of the Via, each with its semicolon. */
  readonly viaParameters?: string;
}

/** Builds the OPTIONS health probes for one SIP server and recognises their responses. */
export class SipProbe {
  readonly #options: SipProbeOptions;
  /** The prefix of each probe's Call-ID. */
  readonly #mark: string;
  #count = 0;

  constructor(options: SipProbeOptions) {
    this.#options = options;
    this.#mark = `${options.token}-`;
  }

  /**
   * Builds the next probe. With `Max-Forwards: 0`, a proxy responds itself instead of forwarding the request.
   *
   * @param sentBy the address in the Via, if the probe tests that address instead of the server's health
   */
  next(sentBy?: string): Buffer {
    const { hostPort, transport, localAddress, viaParameters = '' } = this.#options;
    const id = `${this.#markFor(sentBy)}${++this.#count}`;
    const own = localAddress();
    const alias = transport === 'TLS' ? ';alias' : '';
    return buildProbe({
      uri: `sip:${hostPort}`,
      via: `SIP/2.0/${transport} ${sentBy ?? own};branch=z9hG4bK${id};rport${alias}${viaParameters}`,
      from: `<sip:${own}>;tag=${this.#count}`,
      maxForwards: 0,
      callId: id,
      lines: 'Accept: application/sdp\r\n',
    });
  }

  /**
   * Returns whether a response belongs to a probe. It scans the whole message, so call it only during a probe.
   *
   * @param sentBy restricts the result to the probes that test this address
   */
  isAnswer(response: Buffer, sentBy?: string): boolean {
    return response.includes(this.#markFor(sentBy), 0, 'latin1');
  }

  #markFor(sentBy: string | undefined): string {
    return sentBy === undefined ? this.#mark : `${this.#mark}via${hash64(sentBy)}-`;
  }
}
