import { createWriteStream } from 'node:fs';
import { writeFile } from 'node:fs/promises';
import { pipeline } from 'node:stream/promises';
import type { AudioCall, RecordOptions } from '../interface.ts';
import { audioLimits } from '../limits.ts';
import { frameMs, frameSamples } from '../sound/frame.ts';
import { wavHeader } from '../sound/wav.ts';
import { firstOf } from './abort.ts';
import type { Channel } from './channel.ts';
import type { Listeners } from './listeners.ts';

/** The number of frames in one write. */
const framesPerWrite = 25;

/** Writes a WAV file, and resolves with its length in ms. Only a file can get that length into its header afterwards. */
export async function record(
  { channel, listeners }: { readonly channel: Channel; readonly listeners: Listeners },
  destination: Parameters<AudioCall['record']>[0],
  { maxMs = audioLimits.recordingMs, until = '', signal }: RecordOptions,
): Promise<number> {
  const stop = new AbortController();
  using _listening = channel.on('key', ({ key }) => {
    if (until.includes(key)) stop.abort();
  });
  let frameCount = 0;
  async function* chunks(): AsyncGenerator<Uint8Array> {
    const parts: Uint8Array[] = [wavHeader()];
    for await (const frame of listeners.listen(firstOf(signal, stop.signal))) {
      parts.push(new Uint8Array(frame.buffer, frame.byteOffset, frame.byteLength));
      if (++frameCount * frameMs >= maxMs) break;
      if (parts.length >= framesPerWrite) yield Buffer.concat(parts.splice(0));
    }
    yield Buffer.concat(parts);
  }
  const isPath = typeof destination === 'string' || destination instanceof URL;
  try {
    // A dialogue that runs again after a move must not overwrite what it has recorded before.
    const output = isPath
      ? createWriteStream(destination, { flags: 'wx', mode: 0o640 })
      : destination;
    await pipeline(chunks, output as NodeJS.WritableStream);
  } finally {
    stop.abort();
  }
  if (isPath) await writeFile(destination, wavHeader(frameCount * frameSamples), { flag: 'r+' });
  return frameCount * frameMs;
}
