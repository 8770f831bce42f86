/** The messages between the module's thread and the engine. A channel is the audio of one call, on one pair of ports. */
import type { Codec } from '../sound/g711.ts';

export interface Endpoint {
  readonly address: string;
  readonly port: number;
}

/** What the remote party's SDP says. */
export interface RemoteMedia extends Endpoint {
  /** The codec to send, and its payload type. */
  readonly codec: Codec;
  readonly payloadType: number;
  /** The payload types in which keys may arrive. */
  readonly keyTypes: readonly number[];
  readonly sends: boolean;
  readonly receives: boolean;
}

/** What the signalling has shown of the remote party. */
export interface Signalling {
  /** The IP addresses from which its SIP has come. */
  readonly addresses: readonly string[];
  /** The IP addresses that proxies before the cluster report for it. */
  readonly reported: readonly string[];
  /** Whether it is a trunk or a member of the cluster, whose SDP may name any address. */
  readonly isTrusted: boolean;
}

export interface StreamRequest {
  readonly url: string;
  readonly headers: Readonly<Record<string, string>>;
  readonly parameters: Readonly<Record<string, string>>;
  /** Identifies the call to the service. */
  readonly callSid: string;
}

/** Sounds, marks and streams have numbers that are unique in their channel. */
export type SessionCommand =
  | { readonly kind: 'negotiated'; readonly media: RemoteMedia; readonly signalling: Signalling }
  | { readonly kind: 'play'; readonly sound: number; readonly samples: Int16Array }
  | { readonly kind: 'mark'; readonly sound: number; readonly mark: number }
  | { readonly kind: 'clear'; readonly sound: number }
  | { readonly kind: 'info-key'; readonly key: string }
  | { readonly kind: 'listen' | 'mute'; readonly isOn: boolean }
  | { readonly kind: 'conference'; readonly name: string | undefined }
  | { readonly kind: 'stream'; readonly stream: number; readonly request: StreamRequest }
  | { readonly kind: 'stop-stream'; readonly stream: number };

export type Command = { readonly kind: 'open' } | { readonly kind: 'close' } | SessionCommand;

/** The end of a WebSocket. It has a `failure` if the connection was never open, or has exceeded a limit. */
export interface StreamOutcome {
  readonly code: number;
  readonly reason: string;
  readonly failure?: string | undefined;
}

export type Report =
  | { readonly kind: 'opened'; readonly port: number }
  | { readonly kind: 'no-port'; readonly cause: string }
  | { readonly kind: 'played'; readonly mark: number }
  | { readonly kind: 'key'; readonly key: string }
  | { readonly kind: 'heard'; readonly samples: Int16Array }
  | { readonly kind: 'message'; readonly stream: number; readonly text: string }
  | { readonly kind: 'stream-ended'; readonly stream: number; readonly outcome: StreamOutcome }
  | { readonly kind: 'count'; readonly reason: string };

/** A message with the number of its channel. The number 0 stands for the engine itself. */
export type Addressed<Message> = readonly [channel: number, message: Message];
