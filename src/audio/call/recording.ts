import { open } from 'node:fs/promises';
import { pipeline } from 'node:stream/promises';
import type { AudioCall, RecordOptions } from '../interface.ts';
import { audioLimits } from '../limits.ts';
import { frameMs } from '../sound/frame.ts';
import { wavHeader } from '../sound/wav.ts';
import { firstOf } from './abort.ts';
import type { Channel } from './channel.ts';
import type { Listeners } from './listeners.ts';

/** The number of frames in one write. */
const framesPerWrite = 25;

/** Writes a WAV file, and resolves with its length in ms. */
export async function record(
  { channel, listeners }: { readonly channel: Channel; readonly listeners: Listeners },
  destination: Parameters<AudioCall['record']>[0],
  { maxMs = audioLimits.recordingMs, until = '', signal }: RecordOptions,
): Promise<number> {
  const stop = new AbortController();
  using _listening = channel.on('key', ({ key }) => {
    if (until.includes(key)) stop.abort();
  });
  const frames = listeners.listen(firstOf(signal, stop.signal));
  let frameCount = 0;
  async function* chunks(): AsyncGenerator<Uint8Array> {
    const parts: Uint8Array[] = [];
    for await (const frame of frames) {
      parts.push(new Uint8Array(frame.buffer, frame.byteOffset, frame.byteLength));
      if (++frameCount * frameMs >= maxMs) break;
      if (parts.length >= framesPerWrite) yield Buffer.concat(parts.splice(0));
    }
    yield Buffer.concat(parts);
  }
  try {
    if (typeof destination === 'string' || destination instanceof URL)
      await writeFile(destination, chunks());
    else await pipeline(() => withHeader(chunks()), destination as NodeJS.WritableStream);
  } finally {
    stop.abort();
  }
  return frameCount * frameMs;
}

async function* withHeader(chunks: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
  yield wavHeader();
  yield* chunks;
}

/** The header follows each write, so that a crash leaves a valid file. A dialogue that runs again must not overwrite it. */
async function writeFile(path: string | URL, chunks: AsyncIterable<Uint8Array>): Promise<void> {
  await using file = await open(path, 'wx', 0o640);
  await file.writeFile(wavHeader(0));
  let dataBytes = 0;
  for await (const chunk of chunks) {
    await file.writeFile(chunk);
    const header = wavHeader((dataBytes += chunk.length) / 2);
    await file.write(header, 0, header.length, 0);
  }
}
