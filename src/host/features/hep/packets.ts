import { parseAddress, type AddressGroups } from '../../../base/network.ts';
import { hepLimits } from './limits.ts';
import type { SocketEnd, SocketTransport } from '../../io/sip-mirror.ts';
import { SecretMask } from './secret-mask.ts';

export interface HepSender {
  /** The number that identifies the capture agent to Homer. */
  readonly captureId: number;
  /** The name of the capture agent. */
  readonly node: string;
  readonly password?: string;
}

/** IP protocol numbers. TLS has none, but capture agents write 22 and Homer reads that as TLS. */
const protocols: Readonly<Record<SocketTransport, number>> = {
  udp: 17,
  tcp: 6,
  ws: 6,
  tls: 22,
  wss: 22,
};

/**
 * The byte offsets of the fields that differ between HEP packets. The offsets of the ports and the timestamp count from
 * the end of the IP addresses.
 */
const at = {
  length: 4,
  protocol: 19,
  source: 26,
  fromPort: 6,
  toPort: 14,
  seconds: 22,
  microseconds: 32,
} as const;
/** The size of a chunk header: vendor, type and length. */
const chunkHeadBytes = 6;

/**
 * Encodes SIP messages as HEP version 3 packets. The correlation ID (chunk 0x11) is omitted, so that Homer correlates
 * the legs of a call by the Call-ID or by the headers in its `AlegIDs` setting.
 */
export class HepPackets {
  /** Templates of the bytes that precede the SIP message, for IPv4 and IPv6, with the variable fields left zero. */
  readonly #v4: Buffer;
  readonly #v6: Buffer;
  readonly #secrets: SecretMask;

  constructor(sender: HepSender, secrets: SecretMask = new SecretMask()) {
    this.#secrets = secrets;
    this.#v4 = headOf(sender, 4);
    this.#v6 = headOf(sender, 16);
  }

  /**
   * Builds one packet, with a copy of the message whose secrets are masked. A message that does not fit is truncated.
   *
   * @param atMs fractional milliseconds since 1970
   */
  write(
    message: Buffer,
    transport: SocketTransport,
    from: SocketEnd,
    to: SocketEnd,
    atMs: number,
  ): Buffer {
    const [source, target] = [groupsOf(from), groupsOf(to)];
    // Both addresses in a HEP packet must have the same family. With the PROXY protocol, one may be IPv4 and the other
    // IPv6; both are then written as IPv6.
    const addressBytes = source.length + target.length === 4 ? 4 : 16;
    const head = addressBytes === 4 ? this.#v4 : this.#v6;
    const payloadBytes = Math.min(message.length, hepLimits.packetBytesMax - head.length);
    const packet = Buffer.allocUnsafe(head.length + payloadBytes);
    head.copy(packet);
    message.copy(packet, head.length, 0, payloadBytes);
    this.#secrets.apply(packet.subarray(head.length));
    packet.writeUInt16BE(packet.length, at.length);
    packet[at.protocol] = protocols[transport];
    const sourceEnd = writeAddress(packet, source, at.source, addressBytes);
    const end = writeAddress(packet, target, sourceEnd + chunkHeadBytes, addressBytes);
    packet.writeUInt16BE(from.port, end + at.fromPort);
    packet.writeUInt16BE(to.port, end + at.toPort);
    const seconds = Math.floor(atMs / 1_000);
    packet.writeUInt32BE(seconds, end + at.seconds);
    packet.writeUInt32BE(Math.floor((atMs - seconds * 1_000) * 1_000), end + at.microseconds);
    packet.writeUInt16BE(chunkHeadBytes + payloadBytes, head.length - 2);
    return packet;
  }
}

function headOf({ captureId, node, password }: HepSender, addressBytes: 4 | 16): Buffer {
  const isV6 = addressBytes === 16;
  const id = Buffer.alloc(4);
  id.writeUInt32BE(captureId);
  return Buffer.concat([
    Buffer.from('HEP3\0\0', 'latin1'),
    chunk(0x01, Buffer.of(isV6 ? 10 : 2)),
    chunk(0x02, Buffer.alloc(1)),
    chunk(isV6 ? 0x05 : 0x03, Buffer.alloc(addressBytes)),
    chunk(isV6 ? 0x06 : 0x04, Buffer.alloc(addressBytes)),
    chunk(0x07, Buffer.alloc(2)),
    chunk(0x08, Buffer.alloc(2)),
    chunk(0x09, Buffer.alloc(4)),
    chunk(0x0a, Buffer.alloc(4)),
    // The payload is SIP.
    chunk(0x0b, Buffer.of(1)),
    chunk(0x0c, id),
    ...(password === undefined ? [] : [chunk(0x0e, Buffer.from(password, 'utf8'))]),
    chunk(0x13, Buffer.from(node, 'utf8')),
    chunk(0x0f, Buffer.alloc(0)),
  ]);
}

function chunk(type: number, value: Buffer): Buffer {
  const head = Buffer.alloc(chunkHeadBytes);
  head.writeUInt16BE(type, 2);
  head.writeUInt16BE(chunkHeadBytes + value.length, 4);
  return Buffer.concat([head, value]);
}

const unknownAddress: AddressGroups = [0, 0];

function groupsOf({ address }: SocketEnd): AddressGroups {
  return parseAddress(address) ?? unknownAddress;
}

/** Writes an address and returns the offset after it. In an IPv6 packet, an IPv4 address is IPv4-mapped. */
function writeAddress(packet: Buffer, groups: AddressGroups, start: number, bytes: number): number {
  const end = start + bytes;
  const isMapped = groups.length * 2 < bytes;
  if (isMapped) packet.fill(0, start, end).writeUInt16BE(0xffff, end - 6);
  let offset = end - groups.length * 2;
  for (const group of groups) offset = packet.writeUInt16BE(group, offset);
  return end;
}
