import type { AudioSettings } from '../../index.ts';
import { audioLimits } from '../limits.ts';
import { frameMs, frameSamples } from '../sound/frame.ts';
import type { Addressed, Command, Report } from './messages.ts';
import { UnconfirmedPackets } from './remote-party.ts';
import { RtpSession } from './rtp-session.ts';
import type { EngineWorld } from './world.ts';

/**
 * Carries the audio of all calls of one instance. It does no I/O of its own, and runs in a worker thread, so that a busy
 * module cannot delay a packet. One clock drives all calls, which lets a conference mix them and saves wake-ups.
 */
export class Engine {
  readonly #world: EngineWorld;
  readonly #sessions = new Map<number, RtpSession>();
  readonly #unconfirmed = new UnconfirmedPackets();
  readonly #firstPort: number;
  readonly #pairCount: number;
  /** The number of the next tick, which is due at that multiple of 20 ms. It is undefined while there are no calls. */
  #tick: number | undefined;

  constructor(world: EngineWorld, { portMin, portMax }: AudioSettings) {
    this.#world = world;
    this.#firstPort = portMin + (portMin % 2);
    this.#pairCount = Math.floor((portMax + 1 - this.#firstPort) / 2);
  }

  handle([channel, command]: Addressed<Command>): void {
    const session = this.#sessions.get(channel);
    if (command.kind === 'open') this.#open(channel);
    else if (command.kind === 'close') {
      this.#sessions.delete(channel);
      session?.close();
    } else session?.handle(command);
  }

  /** The port is random, so that a stranger cannot predict it. Other processes may use ports of the same range. */
  #open(channel: number): void {
    const report = (message: Report): void => this.#world.report([channel, message]);
    const session = new RtpSession(this.#world, report);
    const first = this.#world.random(this.#pairCount);
    let cause: string | undefined = 'EADDRINUSE';
    const attempts = this.#sessions.size < this.#pairCount ? this.#pairCount : 0;
    for (let attempt = 0; attempt < attempts && cause === 'EADDRINUSE'; attempt++) {
      const port = this.#firstPort + 2 * ((first + attempt) % this.#pairCount);
      cause = session.bind(port);
      if (cause === undefined) report({ kind: 'opened', port });
    }
    if (cause !== undefined) return report({ kind: 'no-port', cause });
    this.#sessions.set(channel, session);
    if (this.#tick === undefined) this.#schedule(Math.ceil(this.#world.now() / frameMs));
  }

  #schedule(tick: number): void {
    this.#tick = tick;
    this.#world.schedule(tick * frameMs, () => this.#run(tick));
  }

  #run(tick: number): void {
    const nowMs = this.#world.now();
    if (this.#sessions.size === 0) this.#tick = undefined;
    else if (nowMs - tick * frameMs > audioLimits.catchUpMsMax) {
      this.#world.report([0, { kind: 'count', reason: 'thread-late' }]);
      this.#schedule(Math.ceil(nowMs / frameMs));
    } else {
      this.#exchangeFrames(tick);
      this.#schedule(tick + 1);
    }
  }

  #exchangeFrames(tick: number): void {
    const conferences = new Map<string | undefined, Int32Array>();
    for (const session of this.#sessions.values()) {
      session.hear();
      const { conference, heard, isAudible } = session;
      if (conference === undefined || !isAudible) continue;
      const sum = conferences.getOrInsertComputed(conference, newFrame);
      for (let at = 0; at < frameSamples; at++) sum[at]! += heard[at]!;
    }
    this.#unconfirmed.reset();
    for (const session of this.#sessions.values())
      session.speak(tick, conferences.get(session.conference), this.#unconfirmed);
    for (const session of this.#sessions.values()) session.passOn();
  }
}

function newFrame(): Int32Array {
  return new Int32Array(frameSamples);
}
