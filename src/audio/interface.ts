/**
 * The API of `sailring/audio`, with which a module speaks and listens. The library handles G.711 over RTP in a worker
 * thread, and uses only the public interface of modules.
 */
import type {
  ApplicationContext,
  BridgedCall,
  CallAnswer,
  Content,
  Dialog,
  EmbeddedApplication,
  EmbeddedSipRequest,
  OutgoingCall,
} from '../index.ts';

/** The handlers of a module with audio. Without `sip`, every call is answered. */
export interface VoiceApplication extends EmbeddedApplication {
  /**
   * Holds the dialogue of one call. When it returns or throws, the call is hung up, unless it is bridged.
   *
   * It runs again from its beginning after the call has moved to another instance, and after a kept call has lost its
   * partner. Finished steps then return their results at once; see {@link AudioCall.step}.
   */
  talk(call: AudioCall): void | Promise<void>;
}

/** The argument of `withAudio`, which takes the place of `createApplication`. */
export type CreateVoiceApplication = (
  context: ApplicationContext,
  audio: Audio,
) => VoiceApplication | Promise<VoiceApplication>;

export interface CallOptions {
  /** Any JSON value, which {@link AudioCall.data} returns, also after a move. */
  readonly data?: unknown;
}

/** Gives calls audio. {@link VoiceApplication.talk} runs for each of them. */
export interface Audio {
  /** Returns whether an INVITE offers G.711 over plain RTP, or leaves the offer to the module. */
  canAnswer(request: EmbeddedSipRequest): boolean;
  /**
   * Answers an initial INVITE, and resolves with its dialog. The result is undefined if the caller has cancelled, if the
   * offer has no G.711 over plain RTP (488), or if no port is free (503).
   */
  answer(
    request: EmbeddedSipRequest,
    options?: CallOptions & Pick<Content, 'headers'>,
  ): Promise<Dialog | undefined>;
  /** Places a call as {@link ApplicationContext.call} does. The status is 503 if no port is free. */
  call(call: Omit<OutgoingCall, 'body'> & CallOptions): Promise<CallAnswer>;
  /** Gives audio to an established call by re-INVITE. A bridged call gets it once it has lost its partner. */
  take(dialog: Dialog, options?: CallOptions): void;
  /** Returns the call of a dialog that has audio, for example in a web handler. */
  of(dialog: Dialog): AudioCall | undefined;
}

/**
 * - A string or a `file:` URL names a WAV file.
 * - Bytes are a WAV file. With {@link PlayOptions.sampleRate}, they are 16-bit little-endian samples without a header.
 * - An `Int16Array` has mono samples.
 * - A stream, such as the body of a response, yields either of the last two in chunks.
 */
export type Sound = string | URL | Uint8Array | Int16Array | AsyncIterable<Uint8Array | Int16Array>;

export interface Stoppable {
  /** Ends the operation early. Its promise then resolves. */
  readonly signal?: AbortSignal | undefined;
}

export interface PlayOptions extends Stoppable {
  /** The rate in Hz of samples without a header. The default for an `Int16Array` is 8,000. */
  readonly sampleRate?: number;
  /** Repeats the sound until it is stopped. A stream cannot be repeated. */
  readonly loop?: boolean;
}

export interface GatherOptions extends Stoppable {
  /** The sound or sounds to play first. The first key interrupts them. */
  readonly prompt?: Sound | readonly Sound[];
  /** The number of keys after which the entry is complete. */
  readonly digits?: number;
  /** The keys that complete the entry and are not part of it, such as `#`. */
  readonly until?: string;
  /** The longest wait in ms after the prompt and after each key. It is extended during a hold. The default is 5,000. */
  readonly timeoutMs?: number;
}

export interface RecordOptions extends Stoppable {
  /** The longest recording in ms. The default is one hour. */
  readonly maxMs?: number;
  /** The keys that end the recording, such as `#`. */
  readonly until?: string;
}

export interface StreamOptions extends Stoppable {
  /** The `customParameters` of the message `start`. */
  readonly parameters?: Readonly<Record<string, string>>;
  /** Headers for the handshake, such as `Authorization`. */
  readonly headers?: Readonly<Record<string, string>>;
  /** Receives each JSON message of the service whose `event` is not `media`, `mark` or `clear`. */
  readonly onMessage?: (message: Readonly<Record<string, unknown>>) => void | Promise<void>;
}

/** The close code and reason of a WebSocket. The code is 1006 if the connection broke. */
export interface StreamEnd {
  readonly code: number;
  readonly reason: string;
}

export interface TransferOptions extends Omit<BridgedCall, 'body' | 'session' | 'keep'> {
  /** What the caller hears meanwhile, repeatedly. The default is a ringing tone. */
  readonly music?: Sound;
  /** Makes the transfer warm: it speaks with the person who has answered, and may return false to decline. */
  readonly introduce?: (person: AudioCall) => unknown;
  /** With `caller`, the dialogue goes on when the person hangs up. */
  readonly keep?: 'caller';
}

/**
 * A call with audio. When it ends, moves or is bridged, its pending and later operations reject with an `AbortError`.
 * Let that error pass: it ends {@link VoiceApplication.talk}, and is not logged.
 */
export interface AudioCall {
  readonly dialog: Dialog;
  /** The {@link CallOptions.data} with which the call began. */
  readonly data: unknown;
  /** Whether the party has put the call on hold. Sounds pause meanwhile, and a conference does not hear the party. */
  readonly isHeld: boolean;
  /** Whether a conference does not hear this call. You can set it, and it survives a move. */
  isMuted: boolean;
  /** Plays a sound after the earlier ones. Resolves with true once it has been sent, or with false if it was stopped. */
  play(sound: Sound, options?: PlayOptions): Promise<boolean>;
  /** Stops all sounds of {@link play}. */
  clear(): void;
  /**
   * Collects keys, and resolves with them. The result is shorter or empty after a timeout. It is a {@link step}, so its
   * result survives a move. If the entry has `digits` and no `until`, so do the keys that have been pressed so far.
   */
  gather(name: string, options?: GatherOptions): Promise<string>;
  /** Registers a listener for keys, which are `0` to `9`, `*`, `#` and `A` to `D`. It lasts until `talk` runs again. */
  onKey(listener: (key: string) => void | Promise<void>): void;
  /**
   * Runs `work`, and stores its result as JSON with the call. When `talk` runs again, the steps return their results at once,
   * and the sounds before them are skipped. That ends at the first question that follows other sounds. Steps of one name are told
   * apart by their order, so concurrent steps need different names.
   *
   * A move can interrupt `work` or lose its result, so it must be safe to repeat.
   */
  step<Result>(name: string, work: () => Result | Promise<Result>): Promise<Result>;
  /** Resolves after a time in ms. Without one, it keeps the call up until the party hangs up. */
  wait(durationMs?: number, options?: Stoppable): Promise<void>;
  /** Yields what the party says, as 160 samples at 8 kHz every 20 ms. The iteration ends with the call, and throws after a move. */
  listen(options?: Stoppable): AsyncIterable<Int16Array>;
  /**
   * Writes what the party says as a WAV file, closes the destination, and resolves with the length in ms. It also resolves
   * if the party hangs up, but rejects after a move. A path must name a new file.
   */
  record(
    destination: string | URL | NodeJS.WritableStream | WritableStream<Uint8Array>,
    options?: RecordOptions,
  ): Promise<number>;
  /** Lets the call hear the other calls of its session that are in the conference of this name, and be heard by them. */
  conference(name?: string, options?: Stoppable): Promise<void>;
  /**
   * Connects the call to a WebSocket in both directions, in the messages of Twilio's Media Streams. Resolves once the service
   * has closed the connection and its audio has been played. Rejects if the connection cannot be opened.
   */
  stream(url: string | URL, options?: StreamOptions): Promise<StreamEnd>;
  /**
   * Calls a person and bridges the two calls. After a failure it resolves with the status, which is 603 if the person has
   * declined. After a success it resolves with 200 once a kept call has its audio back, and otherwise the dialogue is over.
   */
  transfer(options: TransferOptions): Promise<number>;
}
