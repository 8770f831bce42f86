import { audioLimits } from '../limits.ts';
import { clipped, frameMs, frameSamples } from '../sound/frame.ts';
import { codecOf, g711, type Codec } from '../sound/g711.ts';
import { JitterBuffer } from './jitter-buffer.ts';
import { Keypad } from './keypad.ts';
import { MediaStream } from './media-stream.ts';
import type { Endpoint, RemoteMedia, Report, SessionCommand, StreamRequest } from './messages.ts';
import { PlayQueue } from './play-queue.ts';
import { RemoteParty, type UnconfirmedPackets } from './remote-party.ts';
import { readPacket, writePacket } from './rtp.ts';
import type { EngineWorld, UdpSocket } from './world.ts';

/** The payload type of comfort noise (RFC 3389), with which a silent phone keeps its NAT open. */
const comfortNoise = 13;

/** The buffers of the frame that is being sent. All sessions share them. */
const sum = new Int32Array(frameSamples);
const mixed = new Int16Array(frameSamples);

/** The engine's side of one channel: it receives a call's RTP, and mixes and sends what the call hears. */
export class RtpSession {
  /** The frame of this tick from the remote party. */
  readonly heard: Int16Array = new Int16Array(frameSamples);
  conference: string | undefined;
  readonly #world: EngineWorld;
  readonly #report: (report: Report) => void;
  readonly #party = new RemoteParty();
  readonly #jitter = new JitterBuffer();
  readonly #sounds = new PlayQueue();
  readonly #streams = new Map<number, MediaStream>();
  readonly #keypad = new Keypad((key) => this.#pressed(key));
  /** The reasons that have been counted. Each counts once for a call, so that a flood causes no work in the module's thread. */
  readonly #counted = new Set<string>();
  readonly #ssrc: number;
  readonly #firstTimestamp: number;
  #sockets: readonly [rtp: UdpSocket, rtcp: UdpSocket] | undefined;
  #media: RemoteMedia | undefined;
  /** The functions of the codec in `#media`. Its name is a copy from another thread, and V8 deoptimises each lookup by such a string. */
  #law = g711.PCMU;
  #sequence: number;
  #sentTick = -Infinity;
  #spokenMs = 0;
  #isListening = false;
  #isMuted = false;

  constructor(world: EngineWorld, report: (report: Report) => void) {
    this.#world = world;
    this.#report = report;
    this.#ssrc = world.random(2 ** 32);
    this.#firstTimestamp = world.random(2 ** 31);
    this.#sequence = world.random(2 ** 15);
  }

  /** Whether the other members of the conference hear this party. A phone that holds a call may send music. */
  get isAudible(): boolean {
    return !this.#isMuted && this.#media?.receives === true;
  }

  /** Binds an even port for RTP and the next one for RTCP (RFC 3550 section 11), or returns the code of the error. */
  bind(port: number): string | undefined {
    const rtp = this.#world.bind(port, (bytes, from) => this.#receive(bytes, from));
    if (typeof rtp === 'string') return rtp;
    const rtcp = this.#world.bind(port + 1, (_, { address }) => this.#party.sentFrom(address));
    if (typeof rtcp === 'string') {
      rtp.close();
      return rtcp;
    }
    this.#sockets = [rtp, rtcp];
    return undefined;
  }

  close(): void {
    const isLong = this.#spokenMs >= audioLimits.unheardMsMin;
    if (isLong && !this.#party.wasHeard) this.#count('nothing-received');
    for (const socket of this.#sockets ?? []) socket.close();
    for (const stream of this.#streams.values()) stream.stop();
  }

  handle(command: SessionCommand): void {
    const nowMs = this.#world.now();
    switch (command.kind) {
      case 'negotiated':
        this.#media = command.media;
        this.#law = g711[command.media.codec];
        return this.#party.negotiate(command.media, command.signalling, nowMs);
      case 'play':
        return this.#sounds.add(command.samples, command.sound);
      case 'mark': {
        const played = (): void => this.#report({ kind: 'played', mark: command.mark });
        return this.#sounds.mark(played, command.sound);
      }
      case 'clear':
        return this.#sounds.clear(command.sound);
      case 'info-key':
        return this.#keypad.press(command.key, 'info', nowMs);
      case 'listen':
        this.#isListening = command.isOn;
        return;
      case 'mute':
        this.#isMuted = command.isOn;
        return;
      case 'conference':
        this.conference = command.name;
        return;
      case 'stream':
        return this.#openStream(command.stream, command.request);
      case 'stop-stream':
        return this.#streams.get(command.stream)?.stop();
    }
  }

  /** The first part of a tick. */
  hear(): void {
    this.#jitter.take(this.heard);
  }

  /**
   * The second part of a tick. It sends silence too, which keeps NATs open and the party's RTP timeout from firing.
   * @param conference the sum of all audible members
   */
  speak(tick: number, conference: Int32Array | undefined, unconfirmed: UnconfirmedPackets): void {
    const media = this.#media;
    if (media?.receives !== true) return;
    this.#spokenMs += frameMs;
    if (conference === undefined) sum.fill(0);
    else sum.set(conference);
    this.#sounds.mixInto(sum);
    for (const { queue } of this.#streams.values()) queue.mixInto(sum);
    const destination = this.#party.destination(unconfirmed);
    if (destination === undefined) return this.#count('unconfirmed-address');
    const ownShare = conference !== undefined && this.isAudible ? 1 : 0;
    for (let at = 0; at < frameSamples; at++)
      mixed[at] = clipped(sum[at]! - ownShare * this.heard[at]!);
    const packet = writePacket({
      payloadType: media.payloadType,
      // RFC 3551 section 4.1 marks the first packet after a pause.
      isMarked: tick !== this.#sentTick + 1,
      sequence: this.#sequence++,
      timestamp: this.#firstTimestamp + tick * frameSamples,
      ssrc: this.#ssrc,
      payload: this.#law.encode(mixed),
    });
    this.#sockets?.[0].send(packet, destination);
    this.#sentTick = tick;
  }

  /** The last part of a tick, whose work must not delay the packets of other calls. */
  passOn(): void {
    for (const stream of this.#streams.values()) stream.sendFrame(this.heard);
    if (this.#isListening) this.#report({ kind: 'heard', samples: this.heard.slice() });
  }

  #receive(bytes: Uint8Array, from: Endpoint): void {
    const media = this.#media;
    if (media === undefined) return;
    if (!this.#party.mayUse(from.address)) return this.#count('foreign-packets');
    const packet = readPacket(bytes);
    if (packet === undefined) return;
    const { payloadType, ssrc, sequence, timestamp, payload } = packet;
    const law = this.#lawOf(payloadType);
    const isKey = media.keyTypes.includes(payloadType);
    if (law === undefined && !isKey && payloadType !== comfortNoise) return;
    const nowMs = this.#world.now();
    if (!this.#party.admits(from, ssrc, sequence, nowMs) || !media.sends) return;
    if (isKey) this.#keypad.event(packet, nowMs);
    else if (law && !this.#jitter.put(ssrc, timestamp, law.decode(payload)))
      this.#count('jitter-full');
  }

  #lawOf(payloadType: number): (typeof g711)[Codec] | undefined {
    if (payloadType === this.#media?.payloadType) return this.#law;
    const codec = codecOf(payloadType);
    return codec && g711[codec];
  }

  #pressed(key: string): void {
    this.#report({ kind: 'key', key });
    for (const stream of this.#streams.values()) stream.sendKey(key);
  }

  #openStream(stream: number, request: StreamRequest): void {
    const opened = new MediaStream(this.#world, request, {
      message: (text) => this.#report({ kind: 'message', stream, text }),
      count: (reason) => this.#count(reason),
      ended: (outcome) => {
        this.#streams.delete(stream);
        if (outcome.failure !== undefined) this.#count('stream-failed');
        this.#report({ kind: 'stream-ended', stream, outcome });
      },
    });
    this.#streams.set(stream, opened);
  }

  #count(reason: string): void {
    if (this.#counted.has(reason)) return;
    this.#counted.add(reason);
    this.#report({ kind: 'count', reason });
  }
}
