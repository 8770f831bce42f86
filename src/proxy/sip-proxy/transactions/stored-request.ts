import { callOf } from '../../../cluster/calls/call-names.ts';
import { messageOf, type SipMessage } from '../../../protocol/sip/index.ts';
import { forwardingLimits } from '../limits.ts';
import type { PipelineOptions } from '../ports.ts';
import { withMessage, type RequestContext, type SipRequest } from '../request.ts';

/** A forwarded request, as it was received. It is kept as text, because a slice would keep a whole receive buffer alive. */
export class StoredRequest {
  readonly name: string;
  readonly isInvite: boolean;
  /** The name of the call that an initial INVITE begins; empty for other requests. */
  readonly call: string;
  readonly context: RequestContext;
  readonly #text: string;
  readonly #options: PipelineOptions;

  constructor(name: string, request: SipRequest, options: PipelineOptions) {
    const { message } = request;
    this.name = name;
    this.isInvite = message.method === 'INVITE';
    this.call = this.isInvite && message.toTag === undefined ? callOf(message) : '';
    // These members belong to one copy of the request.
    const context = {
      ...request,
      message: undefined,
      recognised: undefined,
      lookedUp: undefined,
      heldSinceMs: undefined,
      queuedSinceMs: undefined,
    };
    this.context = context;
    this.#text = textOf(message);
    this.#options = options;
  }

  /** An estimate of the memory that the request and its state occupy. */
  get bytes(): number {
    return this.#text.length + forwardingLimits.overheadBytes;
  }

  /** Whether the sender uses a connection, and so neither retransmits requests nor loses responses. */
  get isSenderReliable(): boolean {
    return this.context.arrival.transport !== 'UDP';
  }

  /** Returns the request, or another one that is to be forwarded as if it came from the same sender. */
  request(bytes?: Buffer): SipRequest {
    const message = bytes === undefined ? fromText(this.#text) : messageOf(bytes);
    return withMessage({ ...this.context, attempt: this.attemptId }, message, this.#options);
  }

  /** Gives a retransmission, CANCEL or ACK the context of the request. Its responses return on its own flow. */
  adopt(request: SipRequest): SipRequest {
    const { message, recognised, arrival } = request;
    // A callee sees the Via that names the transaction, and must not gain the caller's trunk by copying it.
    const context = arrival.address === this.context.arrival.address ? this.context : request;
    const adopted = { ...context, message, recognised, arrival, attempt: this.attemptId };
    // An RFC 2543 client gives the ACK of a 2xx the branch of its INVITE, and that ACK may have an SDP of its own.
    return message.method === 'ACK' && request.media
      ? { ...adopted, media: request.media }
      : adopted;
  }

  /** The text that follows our branch in the Via. */
  protected get attemptId(): string {
    return this.context.attempt;
  }
}

export function textOf({ text, bytes }: SipMessage): string {
  return text.length === bytes.length ? text : bytes.toString('latin1');
}

export function fromText(text: string): SipMessage {
  return messageOf(Buffer.from(text, 'latin1'));
}
