import { keyNames } from '../../audio/engine/keypad.ts';
import type { Sound } from '../../audio/interface.ts';
import { nameOf } from '../../audio/sound/decoder.ts';
import { frameMs, frameSamples, samplesPerMs } from '../../audio/sound/frame.ts';
import type { Call, HearOptions, SayOptions, WholeSound } from '../interface.ts';
import { responseMsMax } from '../phone-messages.ts';
import type { VirtualTime } from '../virtual-time.ts';
import type { PhoneRtp } from './phone-rtp.ts';
import { isWhole, samplesIn, samplesInStream } from './samples.ts';
import { isAudible, SoundSearch } from './sound-search.ts';

/** The time for which `hear` waits by default, beyond the length of the sound. */
const hearingMs = 30_000;
/** The time in which a phone is taken to press one key. */
const keyMs = 200;

export interface HandsetLine {
  readonly time: VirtualTime;
  readonly call: Pick<Call, 'state' | 'status' | 'send'>;
  /** It is undefined if the module does not use the audio library. */
  rtp(): PhoneRtp | undefined;
  isOver(): boolean;
  nowMs(): number;
}

/** Implements the members of the public `Call` with which a test speaks, listens and presses keys. */
export class Handset {
  readonly #line: HandsetLine;
  /** The position in the recording at which the latest match of {@link hear} ends. */
  #matchedEnd = 0;

  constructor(line: HandsetLine) {
    this.#line = line;
  }

  get heard(): Int16Array {
    return this.#rtp.heard;
  }

  async press(keys: string, via: 'rtp' | 'info'): Promise<void> {
    if (typeof keys !== 'string' || Array.from(keys).some((key) => !keyNames.includes(key)))
      throw new TypeError(`Cannot press ${keys}: pass a string of the keys ${keyNames}`);
    if (!['rtp', 'info'].includes(via))
      throw new TypeError(`The option via of press is ${via}, but must be 'rtp' or 'info'`);
    for (const key of keys) await (via === 'rtp' ? this.#sendEvent(key) : this.#sendInfo(key));
  }

  async say(sound: Sound, { sampleRate, loop = false, signal }: SayOptions): Promise<void> {
    const rtp = this.#rtp;
    const samples = isWhole(sound)
      ? samplesIn(sound, sampleRate)
      : await samplesInStream(sound, sampleRate);
    if (!loop) await this.#connected(`say ${nameOf(sound)}`, () => rtp.sdp.agreement !== undefined);
    if (signal?.aborted === true) return;
    const speech = rtp.say(samples, loop);
    signal?.addEventListener('abort', () => (speech.isOver = true));
    if (!loop) await this.#until(() => speech.isOver, samples.length / samplesPerMs + 2 * frameMs);
  }

  async hear(sound: WholeSound, { sampleRate, withinMs }: HearOptions): Promise<void> {
    const { recording } = this.#rtp;
    const from = this.#matchedEnd;
    const search = new SoundSearch(samplesIn(sound, sampleRate), from);
    const waitMs = withinMs ?? hearingMs + Math.ceil(search.length / samplesPerMs);
    let end: number | undefined;
    await this.#until(() => (end ??= search.endIn(recording.received)) !== undefined, waitMs);
    if (end !== undefined) {
      this.#matchedEnd = Math.max(this.#matchedEnd, end);
      return;
    }
    const when = this.#line.isOver() ? `, and ${this.#state}` : ` within ${waitMs} ms`;
    const isEarlier = from > 0 && this.hasHeard(sound, { sampleRate });
    const hint = isEarlier
      ? 'It heard this sound before the end of the previous match; check the order, or use hasHeard'
      : summaryOf(recording.received, from);
    throw new Error(`The phone has not heard ${nameOf(sound)}${when}. ${hint}`);
  }

  hasHeard(sound: WholeSound, options: Parameters<Call['hasHeard']>[1] = {}): boolean {
    const { recording } = this.#rtp;
    const { sampleRate, lastMs = Infinity } = options;
    const from = lastMs === Infinity ? 0 : recording.positionAt(this.#line.nowMs() - lastMs);
    const search = new SoundSearch(samplesIn(sound, sampleRate), from);
    return search.endIn(recording.received) !== undefined;
  }

  get #rtp(): PhoneRtp {
    const rtp = this.#line.rtp();
    if (rtp !== undefined) return rtp;
    throw new Error(
      "The phones of this cluster have no audio, because its module does not use withAudio of sailring/audio; press(keys, { via: 'info' }) works without it",
    );
  }

  get #state(): string {
    const { state, status } = this.#line.call;
    if (state === 'refused' && status !== undefined) return `the call was refused with ${status}`;
    if (state === 'ended' || state === 'failed') return `the call has ${state}`;
    return this.#line.isOver() && state === 'established'
      ? 'the phone is unplugged'
      : `the call is ${state}`;
  }

  async #sendEvent(key: string): Promise<void> {
    const rtp = this.#rtp;
    await this.#connected(`press ${key}`, () => rtp.sdp.agreement !== undefined);
    if (rtp.sdp.agreement?.keyType === undefined)
      throw new Error(
        `Cannot press ${key}: the call's SDP has no telephone-event; use the option { via: 'info' }`,
      );
    const press = rtp.press(key);
    await this.#until(() => press.isOver, responseMsMax);
  }

  async #sendInfo(key: string): Promise<void> {
    const { call, time } = this.#line;
    await this.#connected(`press ${key}`, () => call.state === 'established');
    // The time passes first, so that the INFO cannot overtake the ACK.
    await time.run(keyMs);
    const { status } = await call.send({
      method: 'INFO',
      headers: [['Content-Type', 'application/dtmf-relay']],
      body: `Signal=${key}\r\nDuration=100\r\n`,
    });
    if (status >= 300) throw new Error(`Cannot press ${key}: its INFO got ${status}`);
  }

  async #connected(action: string, isReady: () => boolean): Promise<void> {
    if (!isReady()) await this.#until(isReady, responseMsMax);
    if (this.#line.isOver()) throw new Error(`Cannot ${action}: ${this.#state}`);
    if (!isReady()) throw new Error(`Cannot ${action}: ${this.#state} and has no audio`);
  }

  /** Advances time until a condition holds or the call is over. */
  async #until(fact: () => boolean, atMostMs: number): Promise<void> {
    await this.#line.time.until(() => fact() || this.#line.isOver(), atMostMs);
  }
}

function summaryOf(received: Int16Array, from: number): string {
  if (received.length === 0) return 'It has received no RTP';
  const since = from === 0 ? 'So far' : 'Since the previous match';
  // A match can end up to two frames before its sound does.
  const rest = received.subarray(from === 0 ? 0 : from + 2 * frameSamples);
  let audibleMs = 0;
  for (let at = 0; at < rest.length; at += frameSamples)
    if (rest.subarray(at, at + frameSamples).some(isAudible)) audibleMs += frameMs;
  const what = audibleMs === 0 ? 'only silence' : `${audibleMs} ms of other sounds`;
  return `${since} it has heard ${what}`;
}
