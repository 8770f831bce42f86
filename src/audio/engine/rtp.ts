import { RtpPacket } from 'rtp.js/packets';

/** The parts of an RTP packet that the library uses (RFC 3550 section 5.1). */
export interface Packet {
  readonly payloadType: number;
  readonly isMarked: boolean;
  readonly sequence: number;
  readonly timestamp: number;
  readonly ssrc: number;
  readonly payload: Uint8Array;
}

/** Returns undefined if the bytes are no RTP packet. */
export function readPacket(bytes: Uint8Array): Packet | undefined {
  let packet: RtpPacket;
  try {
    packet = new RtpPacket(new DataView(bytes.buffer, bytes.byteOffset, bytes.length));
  } catch {
    return undefined;
  }
  const { buffer, byteOffset, byteLength } = packet.getPayload();
  return {
    payloadType: packet.getPayloadType(),
    isMarked: packet.getMarker(),
    sequence: packet.getSequenceNumber(),
    timestamp: packet.getTimestamp(),
    ssrc: packet.getSsrc(),
    payload: new Uint8Array(buffer, byteOffset, byteLength),
  };
}

export function writePacket(parts: Packet): Uint8Array {
  const { payload } = parts;
  const packet = new RtpPacket();
  packet.setPayloadType(parts.payloadType);
  packet.setMarker(parts.isMarked);
  packet.setSequenceNumber(parts.sequence & 0xff_ff);
  packet.setTimestamp(parts.timestamp >>> 0);
  packet.setSsrc(parts.ssrc);
  packet.setPayload(new DataView(payload.buffer, payload.byteOffset, payload.length));
  const { buffer, byteOffset, byteLength } = packet.getView();
  return new Uint8Array(buffer, byteOffset, byteLength);
}
