import { AsyncLocalStorage } from 'node:async_hooks';
import type { Dialog, EmbeddedSipRequest } from '../../index.ts';
import type {
  AudioCall,
  GatherOptions,
  PlayOptions,
  RecordOptions,
  Sound,
  Stoppable,
  StreamEnd,
  StreamOptions,
  TransferOptions,
  VoiceApplication,
} from '../interface.ts';
import { audioLimits } from '../limits.ts';
import { frameMs } from '../sound/frame.ts';
import { AudioEndedError, firstOf, hasMoved, pause, quietAtEnd, unlessAborted } from './abort.ts';
import type { Channel } from './channel.ts';
import { gather, keyInInfo, promptsOf, TypeAhead } from './gather.ts';
import { Listeners } from './listeners.ts';
import { Negotiation, type CallServices } from './negotiation.ts';
import { discard, Player } from './player.ts';
import { record } from './recording.ts';
import { streamToService } from './service-stream.ts';
import { courseOf, isInOtherDialogue, outsideCourse, runDialogue } from './steps.ts';
import { storedCallOf, valueNames } from './stored-call.ts';
import { transfer, type Consult } from './transfer.ts';

/** A channel with the state that ends with it. */
interface Line {
  readonly channel: Channel;
  readonly player: Player;
  readonly listeners: Listeners;
  readonly typeAhead: TypeAhead;
  readonly isHeld: () => boolean;
  streamCount: number;
  /** Ends the wait of the present `conference`. */
  leaving?: AbortController;
}

/** The `Reason` of the BYE after a dialogue has thrown (RFC 3326). */
const failedReason = ['Reason', 'SIP;cause=500;text="Application error"'] as const;

/** Implements {@link AudioCall} for one dialog at this instance, and runs its dialogue. */
export class Call implements AudioCall {
  readonly dialog: Dialog;
  readonly #services: CallServices & { readonly consult: Consult };
  readonly #negotiation: Negotiation;
  #line: Line | undefined;
  readonly #recordings = new Set<Promise<unknown>>();
  readonly #transfers = new Set<Promise<unknown>>();
  #keyListeners: ((key: string) => void)[] = [];

  constructor(
    services: CallServices & { readonly consult: Consult },
    dialog: Dialog,
    channel?: Channel,
  ) {
    this.dialog = dialog;
    this.#services = services;
    this.#negotiation = new Negotiation(services, dialog, channel);
  }

  // --- For the library

  /** Resolves with whether the call has got audio before its end. */
  async whenReady(): Promise<boolean> {
    try {
      await this.#negotiation.whenReady();
    } catch {
      return false;
    }
    return this.#presentLine() !== undefined;
  }

  /** Runs the dialogue each time that the call has got audio anew, until it has finished or the call has left. */
  async converse(talk: VoiceApplication['talk']): Promise<void> {
    const { dialog } = this;
    while (await this.whenReady()) {
      this.#keyListeners = [];
      const outcome = await this.#outcomeOf(talk);
      // A listener may have begun a transfer, as when a speech service hands the call over and closes.
      await Promise.all(this.#transfers);
      if (outcome === 'interrupted' || this.#negotiation.channel === undefined) continue;
      await pause(audioLimits.lingerMs, dialog.signal);
      if (dialog.partner !== undefined) continue;
      if (!dialog.signal.aborted)
        await dialog.end({ headers: outcome === 'failed' ? [failedReason] : [] });
      return;
    }
  }

  async #outcomeOf(talk: VoiceApplication['talk']): Promise<'done' | 'interrupted' | 'failed'> {
    const line = this.#line;
    try {
      await runDialogue(this.#services.context, this.dialog, () => talk(this));
      return 'done';
    } catch (error) {
      if (error instanceof AudioEndedError && line?.channel.signal.aborted === true)
        return 'interrupted';
      if (error instanceof AudioEndedError) this.#services.context.report(error, this.dialog);
      else this.#report(error);
      return 'failed';
    }
  }

  /** Responds to an in-dialog request that concerns the audio or only probes the call. Returns whether it is one. */
  async take(request: EmbeddedSipRequest): Promise<boolean> {
    const { method } = request;
    if (method === 'INVITE' || method === 'UPDATE') {
      await this.#negotiation.respond(request);
      return true;
    }
    const key = method === 'INFO' ? keyInInfo(request) : undefined;
    const isProbe = method === 'OPTIONS' || (method === 'INFO' && request.body.length === 0);
    if (key === undefined && !isProbe) return false;
    request.respond({ status: 200 });
    if (key) this.#negotiation.channel?.send({ kind: 'info-key', key });
    return true;
  }

  /** Resolves when the running recordings are written. It returns no promise if there are none. */
  whenRecorded(): Promise<unknown> | undefined {
    return this.#recordings.size === 0 ? undefined : Promise.allSettled(this.#recordings);
  }

  // --- For the module

  get data(): unknown {
    return storedCallOf(this.dialog)?.data;
  }

  get isHeld(): boolean {
    return this.#negotiation.isHeld;
  }

  get isMuted(): boolean {
    return this.dialog.get(valueNames.isMuted) === true;
  }

  set isMuted(isOn: boolean) {
    this.dialog.set(valueNames.isMuted, isOn ? true : undefined);
    this.#negotiation.channel?.send({ kind: 'mute', isOn: this.isMuted });
  }

  play(sound: Sound, options: PlayOptions = {}): Promise<boolean> {
    const playing = this.#withLine(async ({ player }) => {
      const play = (): Promise<boolean> => player.play(sound, options);
      if (options.loop === true) return play();
      const course = courseOf(this.dialog);
      course.add(sound);
      if (!course.skips({ play, discard: () => discard(sound) })) return play();
      // A turn of the event loop lets the steps beside this sound finish.
      await pause(1, this.dialog.signal);
      return true;
    });
    if (!isInOtherDialogue(this.dialog)) return playing;
    // An announcement to the members of a conference must not fail because one of them has left.
    return playing.catch((error: unknown) => {
      if (error instanceof AudioEndedError) return false;
      throw error;
    });
  }

  clear(): void {
    this.#line?.player.clear();
  }

  gather(name: string, options: GatherOptions = {}): Promise<string> {
    return this.#withLine(async (line) => {
      const [course, prompts] = [courseOf(this.dialog), promptsOf(options)];
      for (const sound of prompts) course.add(sound);
      try {
        return await course.step(stepName(name), (progress) =>
          this.#asking(undefined, () => gather(line, options, progress)),
        );
      } finally {
        for (const sound of prompts) discard(sound);
      }
    });
  }

  onKey(listener: (key: string) => void | Promise<void>): void {
    this.#keyListeners.push(this.#guarded(listener));
  }

  step<Result>(name: string, work: () => Result | Promise<Result>): Promise<Result> {
    return quietAtEnd(courseOf(this.dialog).step(stepName(name), () => work()));
  }

  wait(durationMs = Infinity, options: Stoppable = {}): Promise<void> {
    return this.#withLine(async ({ channel }) => {
      if (durationMs === Infinity) await courseOf(this.dialog).playSkipped();
      await pause(durationMs, firstOf(channel.signal, options.signal));
      channel.signal.throwIfAborted();
    });
  }

  async *listen(options: Stoppable = {}): AsyncGenerator<Int16Array> {
    const course = courseOf(this.dialog);
    await course.playSkipped();
    course.asks();
    const line = await this.#withLine((present) => present);
    try {
      yield* line.listeners.listen(options.signal);
    } finally {
      if (options.signal?.aborted !== true) course.endReplay();
    }
    this.#checkComplete(line);
  }

  record(
    destination: Parameters<AudioCall['record']>[0],
    options: RecordOptions = {},
  ): Promise<number> {
    const recording = this.#withParty(options, async (line) => {
      const lengthMs = await record(line, destination, options);
      line.typeAhead.take();
      this.#checkComplete(line);
      return lengthMs;
    });
    return tracked(this.#recordings, recording);
  }

  conference(name = '', options: Stoppable = {}): Promise<void> {
    return this.#withParty(options, async (line) => {
      const { channel } = line;
      line.leaving?.abort();
      const leaving = (line.leaving = new AbortController());
      // All members must move together, so a conference never spans sessions.
      channel.send({ kind: 'conference', name: `${this.dialog.session.key} ${name}` });
      await unlessAborted(firstOf(channel.signal, leaving.signal, options.signal));
      if (line.leaving === leaving) channel.send({ kind: 'conference', name: undefined });
      channel.signal.throwIfAborted();
    });
  }

  stream(url: string | URL, options: StreamOptions = {}): Promise<StreamEnd> {
    const { onMessage = () => undefined } = options;
    const guarded = { ...options, onMessage: this.#guarded(onMessage) };
    return this.#withParty(options, async (line) => {
      if (line.streamCount >= audioLimits.streamsMax) {
        this.#services.context.count('audio-stream-limit');
        throw new RangeError(`A call may have ${audioLimits.streamsMax} streams at a time`);
      }
      line.streamCount++;
      try {
        return await streamToService(line.channel, this.dialog, url, guarded);
      } finally {
        line.streamCount--;
      }
    });
  }

  transfer(options: TransferOptions): Promise<number> {
    const transferring = this.#withLine(async (line) => {
      const status = await courseOf(this.dialog).step(`transfer ${options.uri}`, async () => {
        const result = await transfer(line, this.dialog, this.#services.consult, options);
        if (result !== 200) line.channel.signal.throwIfAborted();
        return result;
      });
      if (!(await this.whenReady())) throw new AudioEndedError();
      return status;
    });
    return tracked(this.#transfers, transferring);
  }

  /** What the party has said is complete after a hang-up or a bridge, but not after a move or a failure of the audio thread. */
  #checkComplete({ channel }: Line): void {
    const { dialog } = this;
    const isOver = dialog.signal.aborted ? !hasMoved(dialog) : dialog.partner !== undefined;
    if (!isOver) channel.signal.throwIfAborted();
  }

  /** Runs an operation in which the party speaks, and which a replay therefore cannot skip. */
  #withParty<Result>(
    { signal }: Stoppable,
    operation: (line: Line) => Promise<Result>,
  ): Promise<Result> {
    return this.#withLine(async (line) => {
      await courseOf(this.dialog).playSkipped();
      return this.#asking(signal, () => operation(line));
    });
  }

  /** New input ends a replay. An operation that the module has stopped, such as a recording in the background, has none. */
  async #asking<Result>(
    signal: AbortSignal | undefined,
    ask: () => Promise<Result>,
  ): Promise<Result> {
    const course = courseOf(this.dialog);
    course.asks();
    const result = await ask();
    if (signal?.aborted !== true) course.endReplay();
    return result;
  }

  #withLine<Result>(operation: (line: Line) => Result | Promise<Result>): Promise<Result> {
    const run = async (): Promise<Result> => {
      const line = this.#presentLine();
      if (line !== undefined) return operation(line);
      // A module that catches this error in a loop must not stop the event loop.
      await pause(frameMs, new AbortController().signal);
      throw new AudioEndedError();
    };
    return quietAtEnd(run());
  }

  #presentLine(): Line | undefined {
    const { channel } = this.#negotiation;
    if (channel === undefined) return undefined;
    if (this.#line?.channel === channel) return this.#line;
    channel.on('key', ({ key }) => {
      for (const listener of this.#keyListeners) listener(key);
    });
    return (this.#line = {
      channel,
      player: new Player(channel),
      listeners: new Listeners(channel, (reason) => this.#services.context.count(reason)),
      typeAhead: new TypeAhead(channel),
      isHeld: () => this.isHeld,
      streamCount: 0,
    });
  }

  /** Returns a listener that runs in the asynchronous context of its registration, and whose errors are reported. */
  #guarded<Value>(listener: (value: Value) => unknown): (value: Value) => void {
    return AsyncLocalStorage.bind((value: Value) => {
      outsideCourse(() => Promise.try(listener, value)).catch((error: unknown) =>
        this.#report(error),
      );
    });
  }

  #report(error: unknown): void {
    const isAbort = error instanceof Error && error.name === 'AbortError';
    const isExpected = error instanceof AudioEndedError || (isAbort && this.dialog.signal.aborted);
    if (!isExpected) this.#services.context.report(error, this.dialog);
  }
}

/** Keeps an operation in a set while it runs. The promise in the set never rejects. */
function tracked<Result>(
  running: Set<Promise<unknown>>,
  operation: Promise<Result>,
): Promise<Result> {
  const over = (): boolean => running.delete(settled);
  const settled: Promise<unknown> = operation.then(over, over);
  running.add(settled);
  return quietAtEnd(operation);
}

/** @throws {TypeError} if the options of `gather` have been passed in place of its name */
function stepName(name: unknown): string {
  if (typeof name === 'string') return name;
  throw new TypeError("The first argument of gather() and step() is a name, such as 'pin'");
}
