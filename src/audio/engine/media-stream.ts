import { audioLimits } from '../limits.ts';
import { frameMs, sampleRate, samplesPerMs } from '../sound/frame.ts';
import { g711 } from '../sound/g711.ts';
import type { StreamOutcome, StreamRequest } from './messages.ts';
import { PlayQueue } from './play-queue.ts';
import type { EngineWorld, ServiceSocket } from './world.ts';

/** The close codes of RFC 6455 section 7.4.1. */
const closeCodes = { normal: 1_000, tooBig: 1_009 } as const;

/** The protocol has an account, which a peer lacks. */
const accountSid = 'AC'.padEnd(34, '0');

interface StreamListener {
  /** Receives a message that is no part of the protocol. */
  message(text: string): void;
  count(reason: string): void;
  /** Called once. */
  ended(outcome: StreamOutcome): void;
}

/** What a service may send. None of it has been checked. */
interface ServiceMessage {
  readonly event?: unknown;
  readonly media?: { readonly payload?: unknown } | null;
  readonly mark?: { readonly name?: unknown } | null;
}

/** One WebSocket to a speech service, in the messages of Twilio's Media Streams. Its numbers are strings, as they are there. */
export class MediaStream {
  /** The audio of the service. */
  readonly queue: PlayQueue = new PlayQueue();
  readonly #request: StreamRequest;
  readonly #listener: StreamListener;
  readonly #socket: ServiceSocket;
  readonly #streamSid: string;
  #state: 'connecting' | 'open' | 'playing-out' | 'ended' = 'connecting';
  #sequence = 0;
  #chunks = 0;

  constructor(world: EngineWorld, request: StreamRequest, listener: StreamListener) {
    this.#request = request;
    this.#listener = listener;
    const digits = Array.from({ length: 32 }, () => world.random(16).toString(16));
    this.#streamSid = `MZ${digits.join('')}`;
    this.#socket = world.connect(request.url, request.headers, {
      opened: () => this.#start(),
      message: (text) => this.#receive(text),
      closed: (outcome) => {
        if (this.#state === 'ended') return;
        this.#state = 'playing-out';
        this.queue.mark(() => this.#end(outcome));
      },
    });
  }

  /** Sends one frame of the party's audio. The text is written by hand, because this is the library's most frequent work. */
  sendFrame(frame: Int16Array): void {
    if (this.#state !== 'open') return;
    const timestamp = this.#chunks++ * frameMs;
    const payload = g711.PCMU.encode(frame);
    const text = Buffer.from(payload.buffer, payload.byteOffset, payload.length).toString('base64');
    this.#socket.send(
      `{"event":"media","sequenceNumber":"${++this.#sequence}","media":{"track":"inbound","chunk":"${this.#chunks}","timestamp":"${timestamp}","payload":"${text}"},"streamSid":"${this.#streamSid}"}`,
    );
  }

  sendKey(digit: string): void {
    this.#send('dtmf', { track: 'inbound_track', digit });
  }

  stop(code: number = closeCodes.normal, failure?: string): void {
    this.#send('stop', { accountSid, callSid: this.#request.callSid });
    this.#socket.close(code);
    this.#end({ code, reason: '', failure });
  }

  #end(outcome: StreamOutcome): void {
    if (this.#state === 'ended') return;
    this.#state = 'ended';
    this.#listener.ended(outcome);
  }

  #start(): void {
    if (this.#state !== 'connecting') return;
    const { callSid, parameters } = this.#request;
    this.#state = 'open';
    this.#socket.send(JSON.stringify({ event: 'connected', protocol: 'Call', version: '1.0.0' }));
    this.#send('start', {
      accountSid,
      streamSid: this.#streamSid,
      callSid,
      tracks: ['inbound'],
      mediaFormat: { encoding: 'audio/x-mulaw', sampleRate, channels: 1 },
      customParameters: parameters,
    });
  }

  #send(event: string, content: object): void {
    if (this.#state !== 'open') return;
    const sequenceNumber = String(++this.#sequence);
    const streamSid = this.#streamSid;
    this.#socket.send(JSON.stringify({ event, sequenceNumber, [event]: content, streamSid }));
  }

  #receive(text: string): void {
    if (this.#state !== 'open') return;
    const message = parsed(text);
    if (message === undefined || !this.#apply(message, text))
      this.#listener.count('stream-bad-message');
    const { streamQueueMsMax, streamQueueItemsMax } = audioLimits;
    const { sampleCount, itemCount } = this.queue;
    if (sampleCount <= streamQueueMsMax * samplesPerMs && itemCount <= streamQueueItemsMax) return;
    this.#listener.count('stream-queue-full');
    this.stop(
      closeCodes.tooBig,
      `it has sent over ${streamQueueMsMax} ms or ${streamQueueItemsMax} messages in advance`,
    );
  }

  /** Returns whether the message is valid. */
  #apply({ event, media, mark }: ServiceMessage, text: string): boolean {
    if (event === 'media') {
      if (typeof media?.payload !== 'string') return false;
      this.queue.add(g711.PCMU.decode(Buffer.from(media.payload, 'base64')));
    } else if (event === 'mark') {
      const name = mark?.name;
      if (typeof name !== 'string' || name.length > audioLimits.markCharactersMax) return false;
      this.queue.mark(() => this.#send('mark', { name }));
    } else if (event === 'clear') this.queue.clear();
    else this.#listener.message(text);
    return true;
  }
}

function parsed(text: string): ServiceMessage | undefined {
  try {
    const value: unknown = JSON.parse(text);
    return typeof value === 'object' && value !== null ? value : undefined;
  } catch {
    return undefined;
  }
}
