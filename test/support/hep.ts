import assert from 'node:assert/strict';
import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import type { TestContext } from 'node:test';
import { Inbox } from '../host/io/sip/sip-rig.ts';

/** Lengths that Homer insists on, by chunk; others are texts. */
const numberBytes: Readonly<Record<number, number>> = {
  0x01: 1,
  0x02: 1,
  0x03: 4,
  0x04: 4,
  0x05: 16,
  0x06: 16,
  0x07: 2,
  0x08: 2,
  0x09: 4,
  0x0a: 4,
  0x0b: 1,
  0x0c: 4,
};

/** A packet as a capture server understands it. */
export interface HepPacket {
  readonly family: number;
  readonly protocol: number;
  /** `address:port`; of IPv6 the address in hexadecimal digits. */
  readonly from: string;
  readonly to: string;
  readonly atMs: number;
  readonly type: number;
  readonly captureId: number;
  readonly password: string | undefined;
  readonly node: string | undefined;
  readonly payload: string;
}

/** Reads HEP version 3, and fails where Homer's decoder would. */
export function readHep(packet: Buffer): HepPacket {
  assert.equal(packet.toString('latin1', 0, 4), 'HEP3');
  assert.equal(packet.readUInt16BE(4), packet.length);
  const chunks = new Map<number, Buffer>();
  for (let start = 6; start < packet.length;) {
    const [vendor, type, length] = [0, 2, 4].map((at) => packet.readUInt16BE(start + at)) as [
      number,
      number,
      number,
    ];
    const value = packet.subarray(start + 6, start + length);
    assert.equal(vendor, 0);
    assert.equal(value.length, numberBytes[type] ?? length - 6, `chunk ${type}`);
    assert.ok(!chunks.has(type), `chunk ${type} comes twice`);
    chunks.set(type, value);
    start += length;
  }
  const number = (type: number): number => {
    const value = chunks.get(type);
    assert.ok(value, `no chunk ${type}`);
    return value.readUIntBE(0, value.length);
  };
  const end = (v4: number, v6: number, port: number): string => {
    const address = chunks.get(v4)?.join('.') ?? chunks.get(v6)?.toString('hex');
    return `${address}:${number(port)}`;
  };
  const text = (type: number): string | undefined => chunks.get(type)?.toString('latin1');
  return {
    family: number(0x01),
    protocol: number(0x02),
    from: end(0x03, 0x05, 0x07),
    to: end(0x04, 0x06, 0x08),
    atMs: number(0x09) * 1_000 + number(0x0a) / 1_000,
    type: number(0x0b),
    captureId: number(0x0c),
    password: text(0x0e),
    node: text(0x13),
    payload: text(0x0f) ?? '',
  };
}

export interface CaptureSocket {
  readonly port: number;
  readonly packets: Inbox<HepPacket>;
}

/** Plays a capture server on UDP. */
export async function startCapture(t: TestContext, port = 0): Promise<CaptureSocket> {
  const packets = new Inbox<HepPacket>();
  const socket = createSocket('udp4', (packet) => packets.put(readHep(packet)));
  socket.bind(port, '127.0.0.1');
  await once(socket, 'listening');
  t.after(() => socket.close());
  return { port: socket.address().port, packets };
}
