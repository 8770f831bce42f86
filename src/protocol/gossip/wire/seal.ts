import { gossipLimits } from '../limits.ts';
import { wireType } from './codec.ts';
import { sealBytes, type Keyring } from '../keyring.ts';
import type { Decoded } from '../message.ts';
import { checkLabel, labelHeader } from './packet.ts';
import { StreamDecoder } from './stream-decoder.ts';

/** The size of the type byte and length field that precede an encrypted stream message. */
export const sealedStreamHead = 5;

/**
 * Encrypts and decrypts gossip between the state machine and the network. With a keyring, all output is encrypted, and
 * input is accepted only if one of the gossip keys authenticates it. Without a keyring, bytes pass unchanged. The
 * cluster name that prefixes a message (the label) stays in clear text but is authenticated, so another cluster with
 * the same gossip key rejects the message.
 */
export class Seal {
  readonly #header: Uint8Array;
  readonly #label: Uint8Array;
  readonly #keyring: Keyring | undefined;
  readonly #nonce: () => Uint8Array;

  /**
   * @param label the cluster name, or an empty string for no label
   * @param nonce returns 12 fresh random bytes on each call
   */
  constructor(label: string, keyring: Keyring | undefined, nonce: () => Uint8Array) {
    this.#header = labelHeader(label);
    this.#label = Buffer.from(label, 'utf8');
    this.#keyring = keyring;
    this.#nonce = nonce;
  }

  /** The number of bytes that {@link Seal.sealPacket} adds. */
  get packetOverheadBytes(): number {
    return this.#keyring === undefined ? 0 : sealBytes;
  }

  /** Encrypts an outgoing packet that starts with the cluster name. */
  sealPacket(packet: Uint8Array): Uint8Array {
    if (this.#keyring === undefined) return packet;
    const body = packet.subarray(this.#header.length);
    return this.#labelled(this.#keyring.seal(this.#nonce(), body, this.#label));
  }

  /** Checks the size of a received packet and the cluster name that prefixes it, and decrypts the packet. */
  openPacket(packet: Uint8Array): Decoded<Uint8Array> {
    if (packet.length > gossipLimits.receivedPacketBytesMax) {
      return { ok: false, errorCode: 'too-large' };
    }
    const labelError = checkLabel(packet, this.#header);
    if (labelError !== undefined) return { ok: false, errorCode: labelError };
    if (this.#keyring === undefined) return { ok: true, value: packet };
    const opened = this.#keyring.open(packet.subarray(this.#header.length), this.#label);
    return opened.ok ? { ok: true, value: this.#labelled(opened.value) } : opened;
  }

  /**
   * Encrypts the message that this peer sends on a stream.
   *
   * @param bytes the plaintext, which starts with the cluster name if this peer opened the stream
   */
  sealStream(bytes: Uint8Array, side: 'opened' | 'accepted'): Uint8Array {
    if (this.#keyring === undefined) return bytes;
    const body = side === 'opened' ? bytes.subarray(this.#header.length) : bytes;
    const head = Buffer.alloc(sealedStreamHead);
    head[0] = wireType.encrypted;
    head.writeUInt32BE(body.length + sealBytes, 1);
    const bound = Buffer.concat([head, this.#label]);
    const sealed = Buffer.concat([head, this.#keyring.seal(this.#nonce(), body, bound)]);
    return side === 'opened' ? this.#labelled(sealed) : sealed;
  }

  /** Creates a decoder for the message that the other side of a stream sends. */
  streamDecoder(side: 'opened' | 'accepted'): StreamDecoder {
    return new StreamDecoder(this.#header, side, this.#keyring);
  }

  #labelled(body: Uint8Array): Uint8Array {
    return this.#header.length === 0 ? body : Buffer.concat([this.#header, body]);
  }
}
