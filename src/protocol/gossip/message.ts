/**
 * The messages that members exchange. Their names follow the memberlist wire format, for easy comparison with its
 * source. Addresses are canonical IP addresses, or empty strings if the message carried none.
 */

/** A probe of the member `node`, which responds with an ack that has the same sequence number. */
export interface Ping {
  readonly kind: 'ping';
  readonly seqNo: number;
  readonly node: string;
  readonly sourceAddress: string;
  readonly sourcePort: number;
  readonly sourceNode: string;
}

/** A request that another member (the relay) ping `node` at the given address on the sender's behalf. */
export interface IndirectPing extends Omit<Ping, 'kind'> {
  readonly kind: 'indirectPing';
  readonly address: string;
  readonly port: number;
  /** Whether the sender wants a nack if the target does not respond to the relay in time. */
  readonly nack: boolean;
}

export interface Ack {
  readonly kind: 'ack';
  readonly seqNo: number;
  readonly payload: Uint8Array;
}

/** A relay's report that the target did not respond. It proves that the relay itself is reachable. */
export interface Nack {
  readonly kind: 'nack';
  readonly seqNo: number;
}

export interface Suspect {
  readonly kind: 'suspect';
  readonly incarnation: number;
  readonly node: string;
  /** The name of the member that reports the suspicion. */
  readonly from: string;
}

export interface Alive {
  readonly kind: 'alive';
  readonly incarnation: number;
  readonly node: string;
  readonly address: string;
  readonly port: number;
  readonly meta: Uint8Array;
  /**
   * Six protocol version numbers: the minimum, maximum and current version of memberlist, then those of Serf. Empty if
   * the sender included none.
   */
  readonly versions: Uint8Array;
}

/** Reports that `node` failed or, if `from` equals `node`, that it left gracefully. */
export interface Dead {
  readonly kind: 'dead';
  readonly incarnation: number;
  readonly node: string;
  readonly from: string;
}

/** An opaque payload for the layer above SWIM, which is Serf. */
export interface User {
  readonly kind: 'user';
  readonly payload: Uint8Array;
}

/** The reason why the other side aborted a stream. */
export interface StreamError {
  readonly kind: 'error';
  readonly error: string;
}

export const memberStates = ['alive', 'suspect', 'dead', 'left'] as const;

/** The state of a member. `left` means that the member announced its own departure. */
export type MemberState = (typeof memberStates)[number];

/** One member's entry in a full sync. */
export interface RemoteState {
  readonly name: string;
  readonly address: string;
  readonly port: number;
  readonly meta: Uint8Array;
  readonly incarnation: number;
  readonly state: MemberState;
  readonly versions: Uint8Array;
}

/**
 * The content of a full sync: the sender's complete member list and its user state. Each side sends one such message
 * over the same stream.
 */
export interface PushPull {
  readonly kind: 'pushPull';
  readonly join: boolean;
  readonly states: readonly RemoteState[];
  /** The replicated state of the layer above SWIM, or empty if there is none. */
  readonly userState: Uint8Array;
}

export type Message =
  | Ping
  | IndirectPing
  | Ack
  | Nack
  | Suspect
  | Alive
  | Dead
  | User
  | StreamError;

/** The metric label of a packet, taken from its first message. Any packet may also carry piggybacked broadcasts. */
export type PacketKind = 'ping' | 'indirect-ping' | 'ack' | 'nack' | 'news' | 'user' | 'error';

export function packetKind(messages: readonly Message[]): PacketKind {
  const kind = messages[0]?.kind;
  switch (kind) {
    case 'ping':
    case 'ack':
    case 'nack':
    case 'user':
    case 'error':
      return kind;
    case 'indirectPing':
      return 'indirect-ping';
    default:
      return 'news';
  }
}

export type StreamMessage = Ping | Ack | StreamError | PushPull;

/** The reasons why received bytes cannot be decoded. Each is also a metric label. */
export type WireError =
  | 'empty'
  | 'label-missing'
  | 'label-wrong'
  | 'label-unexpected'
  | 'not-encrypted'
  | 'encrypted'
  | 'wrong-key'
  | 'checksum'
  | 'truncated'
  | 'malformed'
  | 'too-large'
  | 'unsupported';

export type Decoded<T> =
  | { readonly ok: true; readonly value: T }
  | { readonly ok: false; readonly errorCode: WireError };
