import type { Endpoint } from '../address.ts';
import type { Member } from '../member.ts';
import type { KeyOperation } from './keys.ts';
import type { KeyAnswer, Query } from './message.ts';

export interface SerfOptions {
  readonly name: string;
  /** The advertised address at which other members reach this peer. */
  readonly endpoint: Endpoint;
  /** Returns a uniform random number in [0, 1). */
  readonly random: () => number;
  /** Returns the current member list. */
  readonly members: () => readonly Member[];
}

/** An input to the Serf delegate. */
export type SerfInput =
  /** A Serf message has arrived, as the payload of a SWIM user message. */
  | { readonly kind: 'message'; readonly bytes: Uint8Array }
  /** A full sync delivered user state. `from` is the member that this peer connected to, if it started the sync. */
  | { readonly kind: 'state'; readonly bytes: Uint8Array; readonly from: string | undefined }
  /** Sets the cluster state that full syncs carry to other peers. The limit is 4 MiB. */
  | { readonly kind: 'setOwnState'; readonly bytes: Uint8Array }
  | { readonly kind: 'leave' }
  /** Starts a keyring operation on all members. The `keyAnswers` effect returns `ticket` with the responses. */
  | {
      readonly kind: 'askKeys';
      readonly operation: KeyOperation;
      readonly ticket: number;
      readonly timeoutMs: number;
    }
  /** The result of the operation on the local keyring that a `keys` effect requested. */
  | { readonly kind: 'keysDone'; readonly query: Query; readonly answer: KeyAnswer }
  /** A time that a `wake` effect requested has been reached. */
  | { readonly kind: 'timer' };

/** An action that the I/O layer must perform for the Serf delegate. */
export type SerfEffect =
  /** Broadcasts a message to all members. It replaces a queued message with the same name. */
  | { readonly kind: 'broadcast'; readonly name: string; readonly bytes: Uint8Array }
  | { readonly kind: 'sendUser'; readonly to: Endpoint; readonly bytes: Uint8Array }
  /**
   * Leaves the cluster. Serf's announcement of the leave (the intent) must be sent before SWIM broadcasts the leave.
   */
  | { readonly kind: 'leaveIntent'; readonly bytes: Uint8Array }
  /** Replaces the user state that full syncs carry. */
  | { readonly kind: 'userState'; readonly bytes: Uint8Array }
  /** Delivers the cluster state that another Sailring peer sent in a full sync. */
  | { readonly kind: 'ownState'; readonly bytes: Uint8Array; readonly from: string | undefined }
  /** Applies an operation to the local keyring. The result must come back as a `keysDone` input. */
  | { readonly kind: 'keys'; readonly operation: KeyOperation; readonly query: Query }
  | { readonly kind: 'keyAnswers'; readonly ticket: number; readonly answers: KeyAnswers }
  /** Requests a `timer` input at the given time, in addition to earlier requests. */
  | { readonly kind: 'wake'; readonly at: number }
  | { readonly kind: 'count'; readonly name: string; readonly reason: string };

/**
 * The responses to an operation on the gossip keys, by member name. The field `of` is the number of live members when
 * the query was sent.
 */
export interface KeyAnswers {
  readonly answers: ReadonlyMap<string, KeyAnswer>;
  readonly of: number;
}

/** The state that the components of one `SerfDelegate` share. */
export interface SerfContext {
  readonly options: SerfOptions;
  /** The monotonic time in ms at which the delegate received the input that it is handling. */
  now: number;
  readonly add: (effect: SerfEffect) => void;
  readonly drop: (reason: string) => void;
  /** Broadcasts a message. The number of queued messages is bounded, and a new one replaces the oldest. */
  readonly broadcast: (bytes: Uint8Array) => void;
}
