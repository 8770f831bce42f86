import { audioLimits } from '../limits.ts';
import type { Packet } from './rtp.ts';

/** The keys by their event code (RFC 4733 section 3.2). */
export const keyNames = '0123456789*#ABCD';

/** The number of events that are remembered, because the repeated end of one can arrive after the next has begun. */
const rememberedEvents = 8;
/** The largest duration, after which a long event goes on with a new timestamp (RFC 4733 section 2.5.1.3). */
const segmentSamples = 0xff_ff;

type Way = 'rtp' | 'info';

interface KeyEvent {
  readonly ssrc: number;
  readonly timestamp: number;
  readonly key: string;
  /** The longest duration that its packets have stated, in samples. */
  duration: number;
}

/** Reports each key press once, although RTP repeats it, and although some phones send it in an INFO too. */
export class Keypad {
  readonly #pressed: (key: string) => void;
  readonly #events: KeyEvent[] = [];
  /** The recent keys that have come in one way only. */
  #unpaired: { readonly key: string; readonly way: Way; readonly atMs: number }[] = [];

  constructor(pressed: (key: string) => void) {
    this.#pressed = pressed;
  }

  /** Takes a telephone event. All packets of one press have the same timestamp (RFC 4733 section 2.5.1.2). */
  event({ ssrc, timestamp, payload, isMarked }: Packet, nowMs: number): void {
    const key = payload.length < 4 ? undefined : keyNames[payload[0]!];
    if (key === undefined) return;
    const duration = (payload[2]! << 8) | payload[3]!;
    const same = this.#events.filter((it) => it.ssrc === ssrc && it.key === key);
    const ageOf = (event: KeyEvent): number => (timestamp - event.timestamp) >>> 0;
    // While rtpengine 10.5 transcodes, it advances the timestamp of each repeated end, but only a new press is marked.
    const known = same.find((it) => ageOf(it) === 0 || (!isMarked && ageOf(it) < it.duration));
    if (known !== undefined) {
      known.duration = Math.max(known.duration, duration);
      return;
    }
    const isContinued = same.some((it) => ageOf(it) === segmentSamples);
    if (this.#events.push({ ssrc, timestamp, key, duration }) > rememberedEvents)
      this.#events.shift();
    if (!isContinued) this.press(key, 'rtp', nowMs);
  }

  press(key: string, way: Way, nowMs: number): void {
    const recent = this.#unpaired.filter(({ atMs }) => nowMs - atMs < audioLimits.sameKeyMs);
    const twin = recent.findIndex((it) => it.key === key && it.way !== way);
    this.#unpaired =
      twin < 0
        ? [...recent.slice(-rememberedEvents), { key, way, atMs: nowMs }]
        : recent.toSpliced(twin, 1);
    if (twin < 0) this.#pressed(key);
  }
}
