import { isIPv4 } from 'node:net';
import { keyNames } from '../../audio/engine/keypad.ts';
import { readPacket, writePacket, type Packet } from '../../audio/engine/rtp.ts';
import type { UdpSocket } from '../../audio/engine/world.ts';
import { frameMs, frameSamples } from '../../audio/sound/frame.ts';
import { codecOf, g711 } from '../../audio/sound/g711.ts';
import type { SipMessage } from '../../protocol/sip/index.ts';
import type { AudioNetwork } from './network.ts';
import { PhoneSdp, type Agreement } from './phone-sdp.ts';
import { Recording } from './recording.ts';

/** A sound or a key that a phone is sending. */
export interface Output {
  /** The number of ticks for which it has been sent. */
  ticks: number;
  isOver: boolean;
}

interface Speech extends Output {
  readonly samples: Int16Array;
  readonly loop: boolean;
}

interface KeyPress extends Output {
  readonly key: string;
}

const firstPort = 4_000;
/** Simulated peers have only IPv4, so a carrier whose SIP comes from IPv6 has its audio at this address. */
const gatewayAddress = '198.19.255.254';

/** A key is held for five ticks. Its end is sent three times (RFC 4733 section 2.5.1.4), and a pause follows. */
const keyTicks = { held: 5, sent: 7, all: 10 } as const;
const keyEndBit = 0x80;
const keyVolume = 10;

/** The RTP port of a phone in one call. From the first answer to the end of the call, it sends a packet every 20 ms. */
export class PhoneRtp {
  readonly sdp: PhoneSdp;
  readonly recording: Recording = new Recording();
  readonly #network: AudioNetwork;
  readonly #socket: UdpSocket;
  readonly #isOver: () => boolean;
  readonly #ssrc: number;
  readonly #frame = new Int16Array(frameSamples);
  readonly #keys: KeyPress[] = [];
  #speech: Speech | undefined;
  #sequence: number;
  #timestamp: number;
  #isTicking = false;
  #endMs = Infinity;

  /** @param isOver returns whether the call has ended */
  constructor(network: AudioNetwork, host: string, isOver: () => boolean) {
    this.#network = network;
    this.#isOver = isOver;
    this.#ssrc = network.random(2 ** 32);
    this.#timestamp = network.random(2 ** 31);
    this.#sequence = network.random(2 ** 15);
    const own = { address: isIPv4(host) ? host : gatewayAddress, port: firstPort - 2 };
    let socket: UdpSocket | undefined;
    // The port is never released, so that a later call cannot receive the packets of this one.
    while (socket === undefined) {
      own.port += 2;
      socket = network.bind(own, (bytes) => this.#receive(bytes));
    }
    this.#socket = socket;
    this.sdp = new PhoneSdp(own);
  }

  get heard(): Int16Array {
    return this.recording.until(Math.min(this.#endMs, this.#network.clock.nowMs));
  }

  follow(message: SipMessage, isSent: boolean): void {
    this.sdp.follow(message, isSent);
    if (this.#isTicking || this.sdp.agreement === undefined) return;
    this.#isTicking = true;
    this.#network.clock.after(frameMs, this.#tick);
  }

  /** Replaces the present sound. */
  say(samples: Int16Array, loop: boolean): Output {
    if (this.#speech !== undefined) this.#speech.isOver = true;
    this.#speech = { samples, loop, ticks: 0, isOver: samples.length === 0 };
    return this.#speech;
  }

  press(key: string): Output {
    const press = { key, ticks: 0, isOver: false };
    this.#keys.push(press);
    return press;
  }

  readonly #tick = (): void => {
    const { clock } = this.#network;
    if (this.#isOver()) {
      this.#endMs = clock.nowMs;
      return;
    }
    clock.after(frameMs, this.#tick);
    this.#timestamp += frameSamples;
    const { agreement } = this.sdp;
    const frame = this.#nextFrame();
    const event = this.#nextEvent(agreement);
    if (agreement?.destination === undefined) return;
    const packet = event ?? {
      payloadType: agreement.payloadType,
      isMarked: false,
      timestamp: this.#timestamp,
      payload: g711[agreement.codec].encode(frame),
    };
    const bytes = writePacket({ ...packet, ssrc: this.#ssrc, sequence: this.#sequence++ });
    this.#socket.send(bytes, agreement.destination);
  };

  #nextFrame(): Int16Array {
    const [frame, speech] = [this.#frame.fill(0), this.#speech];
    if (speech === undefined || speech.isOver) return frame;
    const { samples, loop } = speech;
    const start = speech.ticks++ * frameSamples;
    for (let at = 0; at < frameSamples; at++)
      frame[at] = samples[loop ? (start + at) % samples.length : start + at] ?? 0;
    speech.isOver = !loop && start + frameSamples >= samples.length;
    return frame;
  }

  /** Returns the telephone event that replaces the audio of this tick (RFC 4733 section 2.3). */
  #nextEvent(agreement: Agreement | undefined): Omit<Packet, 'ssrc' | 'sequence'> | undefined {
    const [press] = this.#keys;
    if (press === undefined) return undefined;
    const ticks = ++press.ticks;
    if (ticks === keyTicks.all) this.#keys.shift()!.isOver = true;
    if (ticks > keyTicks.sent || agreement?.keyType === undefined) return undefined;
    const duration = Math.min(ticks, keyTicks.held) * frameSamples;
    const flags = (ticks >= keyTicks.held ? keyEndBit : 0) | keyVolume;
    return {
      payloadType: agreement.keyType,
      isMarked: ticks === 1,
      timestamp: this.#timestamp - (ticks - 1) * frameSamples,
      payload: Uint8Array.of(keyNames.indexOf(press.key), flags, duration >> 8, duration),
    };
  }

  /** The phone also records what it should not get, as during a hold, so that a test can notice it. */
  #receive(bytes: Uint8Array): void {
    const packet = this.#isOver() ? undefined : readPacket(bytes);
    if (packet === undefined) return;
    const { payloadType, ssrc, timestamp, payload } = packet;
    const { agreement } = this.sdp;
    const codec = payloadType === agreement?.payloadType ? agreement.codec : codecOf(payloadType);
    if (codec === undefined) return;
    this.recording.add(ssrc, timestamp, g711[codec].decode(payload), this.#network.clock.nowMs);
  }
}
