import { audioLimits } from '../limits.ts';

/** The keys by their event code (RFC 4733 section 3.2). */
export const keyNames = '0123456789*#ABCD';

/** The number of events that are remembered, because the repeated end of one can arrive after the next has begun. */
const rememberedEvents = 8;
/** The largest duration, after which a long event goes on with a new timestamp (RFC 4733 section 2.5.1.3). */
const segmentSamples = 0xff_ff;

type Way = 'rtp' | 'info';

/** Reports each key press once, although RTP repeats it, and although some phones send it in an INFO too. */
export class Keypad {
  readonly #pressed: (key: string) => void;
  readonly #events: { readonly ssrc: number; readonly timestamp: number; readonly key: string }[] =
    [];
  /** The recent keys that have come in one way only. */
  #unpaired: { readonly key: string; readonly way: Way; readonly atMs: number }[] = [];

  constructor(pressed: (key: string) => void) {
    this.#pressed = pressed;
  }

  /** Takes a telephone event. All packets of one press have the same timestamp (RFC 4733 section 2.5.1.2). */
  event(ssrc: number, timestamp: number, payload: Uint8Array, nowMs: number): void {
    const key = payload.length < 4 ? undefined : keyNames[payload[0]!];
    if (key === undefined) return;
    const hasBegun = (samplesAgo: number): boolean =>
      this.#events.some(
        (it) =>
          it.ssrc === ssrc && it.key === key && (timestamp - it.timestamp) >>> 0 === samplesAgo,
      );
    if (hasBegun(0)) return;
    const isContinued = hasBegun(segmentSamples);
    if (this.#events.push({ ssrc, timestamp, key }) > rememberedEvents) this.#events.shift();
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
