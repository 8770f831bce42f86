import type { Endpoint, Seed } from './address.ts';
import type { Member } from './member.ts';
import type { StreamMessage } from './message.ts';

/** Identifies a TCP stream. Outgoing streams have even ids, and streams that the I/O layer accepts have odd ids. */
export type StreamId = number;

/** An input to the SWIM state machine. */
export type SwimInput = SwimReport | SwimCommand;

/** An event from the network, the timer or the DNS resolver. */
export type SwimReport =
  | { readonly kind: 'packet'; readonly bytes: Uint8Array; readonly from: Endpoint }
  | { readonly kind: 'streamMessage'; readonly stream: StreamId; readonly message: StreamMessage }
  /** A TCP stream could not be opened, timed out, or ended before its message arrived. */
  | { readonly kind: 'streamClosed'; readonly stream: StreamId }
  /** The time that the last `wake` effect requested has been reached. */
  | { readonly kind: 'timer' }
  /** The addresses from the DNS lookup that a `resolve` effect requested. The list is empty if the lookup failed. */
  | { readonly kind: 'resolved'; readonly host: string; readonly addresses: readonly string[] };

/** A command from the peer that runs the state machine. */
export type SwimCommand =
  | { readonly kind: 'start' }
  | { readonly kind: 'setTags'; readonly tags: Readonly<Record<string, string>> }
  /**
   * Leaves the cluster. `intent` is Serf's announcement of the leave, which is sent before SWIM broadcasts the leave.
   */
  | { readonly kind: 'leave'; readonly intent?: Uint8Array }
  /** Replaces either the configured seeds or those that discovery found earlier. */
  | { readonly kind: 'seeds'; readonly seeds: readonly Seed[]; readonly isConfigured?: true }
  /** Probes a member immediately, because another component found it unresponsive. */
  | { readonly kind: 'probe'; readonly name: string }
  /** Starts a full sync with a member, unless one is already in progress. */
  | { readonly kind: 'sync'; readonly name: string }
  /**
   * Replaces the user state: the opaque bytes of the layer above SWIM that full syncs carry along with the member list.
   */
  | { readonly kind: 'setUserState'; readonly bytes: Uint8Array }
  /** Broadcasts a user message (a Serf message inside SWIM). It replaces a queued message with the same name. */
  | { readonly kind: 'broadcast'; readonly name: string; readonly bytes: Uint8Array }
  /** Sends a user message (a Serf message inside SWIM) to one member in a UDP packet, which may be lost. */
  | { readonly kind: 'sendUser'; readonly to: Endpoint; readonly bytes: Uint8Array };

/** An action that the I/O layer must perform for the state machine. */
export type SwimEffect =
  | { readonly kind: 'send'; readonly to: Endpoint; readonly bytes: Uint8Array }
  /** Opens a TCP connection, writes the bytes and reads one message. */
  | {
      readonly kind: 'openStream';
      readonly stream: StreamId;
      readonly to: Endpoint;
      readonly bytes: Uint8Array;
    }
  /** Writes the response on an accepted stream and ends the stream. */
  | { readonly kind: 'answerStream'; readonly stream: StreamId; readonly bytes: Uint8Array }
  | { readonly kind: 'closeStream'; readonly stream: StreamId }
  | { readonly kind: 'resolve'; readonly host: string }
  /** Requests a `timer` input at the given time, replacing the previous request. */
  | { readonly kind: 'wake'; readonly at: number }
  | { readonly kind: 'event'; readonly event: SwimEvent }
  /**
   * Delivers the user state (the Serf and cluster state) that arrived in a full sync, before the member list of that
   * sync is merged. `from` is the member that this peer connected to, or undefined if the other side opened the stream.
   */
  | { readonly kind: 'userState'; readonly bytes: Uint8Array; readonly from: string | undefined }
  /**
   * Delivers a user message (a Serf message inside SWIM) from a packet. The same broadcast arrives from several
   * members.
   */
  | { readonly kind: 'userMessage'; readonly bytes: Uint8Array; readonly from: Endpoint }
  | { readonly kind: 'count'; readonly name: string; readonly reason: string; readonly by: number };

/** A change in the membership. */
export type SwimEvent =
  | {
      readonly kind: 'join' | 'update' | 'leave';
      readonly member: Member;
    }
  | {
      readonly kind: 'suspect' | 'fail';
      readonly member: Member;
      /** The name of the member that reported the member as suspect or dead. */
      readonly by: string;
    }
  /** Another process, at the address of `member`, is using this peer's name. */
  | { readonly kind: 'conflict'; readonly member: Member }
  /** This peer's leave has been broadcast often enough or has timed out, so the peer can stop. */
  | { readonly kind: 'left' };

/** Collects the effects (I/O actions and events) that the state machine produces while it handles one input. */
export class Outbox {
  #effects: SwimEffect[] = [];

  add(effect: SwimEffect): void {
    this.#effects.push(effect);
  }

  event(event: SwimEvent): void {
    this.#effects.push({ kind: 'event', event });
  }

  count(name: string, reason: string, by = 1): void {
    this.#effects.push({ kind: 'count', name, reason, by });
  }

  drain(): readonly SwimEffect[] {
    const effects = this.#effects;
    this.#effects = [];
    return effects;
  }
}
