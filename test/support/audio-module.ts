/** A voice service that carries out the order in a file, and prints the outcome of each call to standard error. */
import { readFileSync } from 'node:fs';
import { tone, withAudio, type AudioCall } from '../../src/audio/index.ts';

export interface Order {
  /** The frequency of a prompt that plays during the whole call. */
  readonly promptHertz?: number;
  readonly stream?: { readonly url: string; readonly headers?: Record<string, string> };
  readonly record?: { readonly path: string; readonly maxMs: number };
}

async function carryOut(call: AudioCall, { promptHertz, stream, record }: Order): Promise<unknown> {
  if (promptHertz !== undefined)
    call.play(tone(promptHertz, 1_000), { loop: true }).catch(() => undefined);
  if (record !== undefined) return call.record(record.path, record);
  const parameters = { pid: String(process.pid), caller: call.dialog.remoteUri };
  return call.stream(stream!.url, { ...stream, parameters });
}

export const createApplication = withAudio(() => ({
  async talk(call) {
    const order = JSON.parse(readFileSync(process.env['AUDIO_ORDER']!, 'utf8')) as Order;
    const outcome = await carryOut(call, order).catch(String);
    console.error(`outcome ${JSON.stringify(outcome)}`);
  },
}));
