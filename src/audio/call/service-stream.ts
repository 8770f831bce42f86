import { hash } from 'node:crypto';
import type { Dialog } from '../../index.ts';
import type { StreamRequest } from '../engine/messages.ts';
import type { StreamEnd, StreamOptions } from '../interface.ts';
import { firstOf, unlessAborted } from './abort.ts';
import type { Channel } from './channel.ts';

/** Has the engine connect a channel to a WebSocket. Errors name only the origin, because the rest of a URL may hold a token. */
export async function streamToService(
  channel: Channel,
  dialog: Dialog,
  url: string | URL,
  { onMessage, signal, ...options }: StreamOptions,
): Promise<StreamEnd> {
  const request = requestOf(dialog, url, options);
  const stream = channel.newNumber();
  using _listening = channel.on('message', (report) => {
    if (report.stream === stream)
      void onMessage?.(JSON.parse(report.text) as Record<string, unknown>);
  });
  const ended = channel.next('stream-ended', (report) => report.stream === stream);
  channel.send({ kind: 'stream', stream, request });
  const report = await unlessAborted(firstOf(signal, channel.signal), ended);
  channel.send({ kind: 'stop-stream', stream });
  channel.signal.throwIfAborted();
  const { code = 1_000, reason = '', failure } = report?.outcome ?? {};
  if (failure === undefined) return { code, reason };
  throw new Error(`The stream to ${new URL(request.url).origin} has failed: ${failure}`);
}

function requestOf(
  { id }: Dialog,
  url: string | URL,
  { headers = {}, parameters = {} }: StreamOptions,
): StreamRequest {
  const parsed = URL.parse(String(url));
  if (parsed === null || !/^wss?:$/u.test(parsed.protocol) || parsed.hash !== '')
    throw new TypeError(
      'The URL of a stream must begin with ws:// or wss://, and have no fragment',
    );
  return {
    url: parsed.href,
    headers: textsOf(headers),
    parameters: textsOf(parameters),
    callSid: `CA${hash('sha256', id).slice(0, 32)}`,
  };
}

function textsOf(values: Readonly<Record<string, unknown>>): Record<string, string> {
  const given = Object.entries(values).filter(([, value]) => value !== undefined);
  return Object.fromEntries(given.map(([name, value]) => [name, String(value)]));
}
