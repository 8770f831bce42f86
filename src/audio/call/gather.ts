import type { EmbeddedSipRequest } from '../../index.ts';
import { keyNames } from '../engine/keypad.ts';
import type { GatherOptions, Sound } from '../interface.ts';
import { audioLimits } from '../limits.ts';
import { firstOf, pause } from './abort.ts';
import type { Channel } from './channel.ts';
import type { Player } from './player.ts';
import type { Progress } from './steps.ts';

interface Line {
  readonly channel: Channel;
  readonly player: Player;
  readonly typeAhead: TypeAhead;
  readonly isHeld: () => boolean;
}

/** Remembers the digits that the caller is just typing, so that an entry that has begun during a sound keeps its beginning. */
export class TypeAhead {
  #digits = '';
  #pressedAtMs = -Infinity;

  constructor(channel: Channel) {
    channel.on('key', ({ key }) => {
      this.#digits = /\d/u.test(key) ? (this.take() + key).slice(-audioLimits.keysMax) : '';
      this.#pressedAtMs = performance.now();
    });
  }

  take(): string {
    const isRecent = performance.now() - this.#pressedAtMs <= audioLimits.typeAheadMs;
    const digits = isRecent ? this.#digits : '';
    this.#digits = '';
    return digits;
  }
}

export function promptsOf({ prompt = [] }: GatherOptions): readonly Sound[] {
  return [prompt].flat();
}

/**
 * Collects one entry. The keys that are pressed during a move are lost. An entry of a fixed length then stays short, but any
 * other could be complete and wrong, so its rest is discarded and it begins again. A drain therefore waits for such an entry.
 */
export async function gather(
  line: Line,
  options: GatherOptions,
  progress: Progress,
): Promise<string> {
  const { digits, until = '', signal } = options;
  const isFixed = digits !== undefined && until === '';
  progress.stay.suspend();
  using _staying = line.channel.on('key', () => {
    if (!isFixed) progress.stay.tryToBegin();
  });
  if (progress.isResumed && !isFixed) {
    await collect(line, { until, signal, timeoutMs: audioLimits.interruptedEntryMs });
    return await collect(line, options);
  }
  const stored = typeof progress.value === 'string' ? progress.value : '';
  // A single key may have been meant to skip a sound.
  const earlier = (stored + (digits === 1 ? '' : line.typeAhead.take())).slice(0, digits);
  const save = isFixed ? (keys: string): void => progress.save(keys) : undefined;
  // A prompt in the middle of an entry would make the caller begin again.
  return await collect(line, earlier === '' ? options : { ...options, prompt: [] }, earlier, save);
}

async function collect(
  { channel, player, typeAhead, isHeld }: Line,
  options: GatherOptions,
  earlier = '',
  changed?: (keys: string) => void,
): Promise<string> {
  const prompts = promptsOf(options);
  const { until = '', timeoutMs = audioLimits.keyWaitMs } = options;
  const digits = Math.min(options.digits ?? Infinity, audioLimits.keysMax);
  const complete = new AbortController();
  const over = firstOf(complete.signal, channel.signal, options.signal);
  let keys = earlier;
  let pressed = new AbortController();
  if (keys.length >= digits) return keys;
  using _listening = channel.on('key', ({ key }) => {
    if (over.aborted) return;
    typeAhead.take();
    if (!until.includes(key)) keys += key;
    changed?.(keys);
    if (until.includes(key) || keys.length >= digits) complete.abort();
    // The caller also interrupts the sounds that the prompt has been waiting for.
    if (prompts.length > 0) player.clear();
    pressed.abort();
  });
  await Promise.all(prompts.map((prompt) => player.play(prompt, { signal: over })));
  while (!over.aborted) {
    const wasHeld = isHeld();
    pressed = new AbortController();
    const dueMs = performance.now() + timeoutMs;
    await pause(timeoutMs, firstOf(over, pressed.signal));
    // After a stall, timers run before the keys that have been waiting.
    const wasStalled = performance.now() - dueMs > audioLimits.catchUpMsMax;
    if (!pressed.signal.aborted && !wasHeld && !isHeld() && !wasStalled) break;
  }
  channel.signal.throwIfAborted();
  return keys;
}

/** Returns the key of an INFO, an empty string for another telephone event, and undefined for any other content. */
export function keyInInfo(request: EmbeddedSipRequest): string | undefined {
  if (!/^application\/dtmf(?:-relay)?\s*(?:;|$)/iu.test(request.header('Content-Type') ?? ''))
    return undefined;
  const text = Buffer.from(request.body).toString('latin1', 0, 256).toUpperCase();
  const [, signal = ''] = /^(?:SIGNAL *= *)?([\d*#A-D]+) *$/mu.exec(text) ?? [];
  // Some phones send the event code of RFC 4733 in place of the key.
  return signal.length === 1 ? signal : (keyNames[Number.parseInt(signal, 10)] ?? '');
}
