import type {
  ClientTransaction,
  DialogState,
  RequestParts,
  ResponseParts,
  ServerTransaction,
  SipMessage,
} from '../protocol/sip/index.ts';
import type { Clock } from './clock.ts';
import type { Field } from './header-line.ts';

/** One end of a SIP dialog. Its `DialogState` is immutable and is replaced after each request. */
export interface Dialog {
  state: DialogState;
}

/** A client transaction's request and callbacks. */
export interface Exchange {
  readonly parts: RequestParts;
  /** Receives each provisional response, the first final response, and every 2xx to an INVITE. */
  readonly responded: (response: SipMessage) => void;
  /** Decides when the ACK for a non-2xx final response is sent. By default it is sent at once. */
  readonly acknowledge?: (send: () => void) => void;
  readonly timedOut: () => void;
}

/** The operations of a `UserAgent` that its calls use. They are documented in user-agent.ts. */
export interface CallAgent {
  readonly options: {
    readonly clock: Clock;
    readonly random: () => number;
    readonly isErratic?: boolean;
  };
  readonly uri: string;
  readonly isStopped: boolean;
  newName(kind: string): string;
  addDialog(dialog: Dialog): void;
  removeDialog(dialog: Dialog): void;
  addressed(parts: Omit<RequestParts, 'sentBy' | 'branch'>): RequestParts;
  partsOf(
    dialog: Dialog,
    method: string,
    headers?: readonly Field[],
    body?: Uint8Array,
  ): RequestParts;
  exchange(exchange: Exchange): ClientTransaction;
  acknowledgement(dialog: DialogState, invite: RequestParts, response: SipMessage): RequestParts;
  cancel(transaction: ClientTransaction, headers?: readonly Field[]): void;
  sendOnce(parts: RequestParts): void;
  respond(transaction: ServerTransaction, parts: ResponseParts, isOfCall?: boolean): void;
}
