import { createCipheriv, createHmac, randomBytes, randomInt } from 'node:crypto';
import { createSocket, type Socket } from 'node:dgram';
import { once } from 'node:events';

export async function bind(address: string): Promise<Socket> {
  const socket = createSocket('udp4').bind(0, address).unref();
  await once(socket, 'listening');
  return socket;
}

export interface StreamOptions {
  readonly kind?: 'audio' | 'video' | 'image';
  readonly protocol?: string;
  /** Whether the SDP has a key although its protocol is plain (RFC 8643). */
  readonly isOptionalSrtp?: boolean;
  readonly codecs?: readonly number[];
  readonly attributes?: readonly string[];
}

const suite = 'AES_CM_128_HMAC_SHA1_80';

/** One media stream of a party, which sends its port as the payload of RTP, SRTP or UDPTL. */
export class Stream {
  options: StreamOptions;
  /** The text and the payload type of the latest packet. */
  heard = '';
  readonly #socket: Socket;
  readonly #key = randomBytes(30);
  readonly #ssrc = randomInt(2 ** 31);
  #remote = { address: '', port: 0, tag: '1', key: '' };
  #sequence = 0;

  constructor(socket: Socket, options: StreamOptions) {
    this.#socket = socket;
    this.options = options;
    socket.on('message', (packet) => {
      const { key } = this.#remote;
      const plain =
        key === '' ? packet : crypt(Buffer.from(key, 'base64'), packet.subarray(0, -10));
      this.heard = `${plain.toString('latin1', 12, 17)} ${plain[1]! & 0x7f}`;
    });
  }

  get said(): string {
    return `${this.#socket.address().port} ${this.options.codecs?.[0] ?? 0}`;
  }

  get lines(): string[] {
    const { kind = 'audio', protocol = 'RTP/AVP', codecs = [0, 8], attributes = [] } = this.options;
    const { port } = this.#socket.address();
    if (kind === 'image') return [`m=image ${port} udptl t38`, 'a=T38FaxVersion:0'];
    const crypto = `a=crypto:${this.#remote.tag} ${suite} inline:${this.#key.toString('base64')}`;
    return [
      `m=${kind} ${port} ${protocol} ${codecs.join(' ')}`,
      ...(protocol.startsWith('RTP/SAVP') || this.options.isOptionalSrtp ? [crypto] : []),
      ...attributes,
    ];
  }

  /** Sends to the stream at this position in an SDP from now on. */
  connect(sdp: string, position = 0): void {
    const [head = '', ...sections] = sdp.split(/^(?=m=)/mu);
    const text = sections[position]! + head;
    const [, tag = '1', key = ''] =
      new RegExp(`a=crypto:(\\d+) ${suite} inline:([\\w+/]+)`, 'u').exec(text) ?? [];
    this.#remote = {
      address: /c=IN IP4 (127\S+)/u.exec(text)![1]!,
      port: Number(text.split(' ')[1]),
      tag,
      key,
    };
  }

  talk(): void {
    const { address, port, key } = this.#remote;
    const packet = Buffer.concat([Buffer.alloc(12), Buffer.alloc(160, this.said)]);
    packet.writeUInt16BE(0x8000 + (this.options.codecs?.[0] ?? 0));
    packet.writeUInt16BE(++this.#sequence, 2);
    packet.writeUInt32BE(160 * this.#sequence, 4);
    packet.writeUInt32BE(this.#ssrc, 8);
    if (key === '') return this.#socket.send(packet, port, address);
    const secret = crypt(this.#key, packet);
    const mac = createHmac('sha1', derive(this.#key, 1, 20))
      .update(secret)
      .update(Buffer.alloc(4));
    this.#socket.send([secret, mac.digest().subarray(0, 10)], port, address);
  }
}

/** Derives a session key (RFC 3711 section 4.3). */
function derive(master: Buffer, label: number, length: number): Buffer {
  const iv = Buffer.concat([master.subarray(16)], 16);
  iv[7]! ^= label;
  return createCipheriv('aes-128-ctr', master.subarray(0, 16), iv).update(Buffer.alloc(length));
}

/** Encrypts or decrypts the payload of a packet (RFC 3711 section 4.1.1). */
function crypt(master: Buffer, packet: Buffer): Buffer {
  const iv = Buffer.concat([derive(master, 2, 14)], 16);
  for (let at = 0; at < 4; at++) iv[4 + at]! ^= packet[8 + at]!;
  for (let at = 0; at < 2; at++) iv[12 + at]! ^= packet[2 + at]!;
  const cipher = createCipheriv('aes-128-ctr', derive(master, 0, 16), iv);
  return Buffer.concat([packet.subarray(0, 12), cipher.update(packet.subarray(12))]);
}
