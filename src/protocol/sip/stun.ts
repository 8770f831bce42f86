import { crc32 } from 'node:zlib';
import { parseAddressBytes } from '../../base/network.ts';

/** The value that distinguishes STUN from other traffic on the same port (RFC 8489 section 5). */
const magicCookie = 0x2112_a442;
const headerBytes = 20;

const bindingRequest = 0x0001;
const bindingSuccess = 0x0101;
const bindingError = 0x0111;

const errorCode = 0x0009;
const unknownAttributes = 0x000a;
const xorMappedAddress = 0x0020;
const fingerprint = 0x8028;
const fingerprintBytes = 8;

/** A receiver may ignore unknown attributes whose type is at or above this value. */
const comprehensionOptional = 0x8000;

/** The two MESSAGE-INTEGRITY attributes. Any later attribute except FINGERPRINT must be ignored. */
const integrity: ReadonlySet<number> = new Set([0x0008, 0x001c]);

/**
 * The comprehension-required attributes of RFC 8489 section 14. Authentication attributes are accepted but not checked,
 * because keep-alives need no authentication (RFC 5626 section 8).
 */
const knownAttributes: ReadonlySet<number> = new Set([
  0x0001, 0x0006, 0x0008, 0x0009, 0x000a, 0x0014, 0x0015, 0x001c, 0x001d, 0x001e, 0x0020,
]);

/**
 * Builds the response to a STUN Binding request (RFC 8489) received on a SIP port (RFC 5626 section 4.4.2).
 *
 * Amplification is small: the response is at most 24 bytes larger than the request (for an IPv6 address), or at most
 * 1.5 times as large if the request has unknown attributes.
 *
 * @param address the datagram's source address, without brackets for IPv6
 * @returns the datagram to send to the source, or undefined if the input is not a valid Binding request
 */
export function answerStun(datagram: Buffer, address: string, port: number): Buffer | undefined {
  if (!isBindingRequest(datagram)) return undefined;
  const attributes = readAttributes(datagram);
  if (attributes === undefined) return undefined;
  const body =
    attributes.unknown.length > 0
      ? unknownAttributesError(attributes.unknown)
      : mappedAddress(datagram, address, port);
  if (body === undefined) return undefined;
  const type = attributes.unknown.length > 0 ? bindingError : bindingSuccess;
  return response(datagram, type, body, attributes.hasFingerprint);
}

/** Builds a Binding request without attributes. @param id 12 random bytes */
export function stunRequest(id: Buffer): Buffer {
  const request = Buffer.alloc(headerBytes);
  request.writeUInt16BE(bindingRequest, 0);
  request.writeUInt32BE(magicCookie, 4);
  id.copy(request, 8);
  return request;
}

function isBindingRequest(datagram: Buffer): boolean {
  return (
    datagram.length >= headerBytes &&
    datagram.length % 4 === 0 &&
    datagram.readUInt16BE(0) === bindingRequest &&
    datagram.readUInt16BE(2) === datagram.length - headerBytes &&
    datagram.readUInt32BE(4) === magicCookie
  );
}

interface Attributes {
  /** The unknown comprehension-required attribute types, without duplicates. */
  readonly unknown: readonly number[];
  readonly hasFingerprint: boolean;
}

/**
 * Reads the attributes of a STUN message. Returns undefined if they overrun the datagram or the fingerprint is wrong.
 */
function readAttributes(datagram: Buffer): Attributes | undefined {
  const unknown = new Set<number>();
  let isSealed = false;
  let at = headerBytes;
  while (at < datagram.length) {
    const type = datagram.readUInt16BE(at);
    const end = at + 4 + padded(datagram.readUInt16BE(at + 2));
    if (end > datagram.length) return undefined;
    if (type === fingerprint) {
      // FINGERPRINT must be the last attribute and covers all preceding bytes (RFC 8489 section 14.7).
      const isRight =
        end === datagram.length &&
        end === at + fingerprintBytes &&
        datagram.readUInt32BE(at + 4) === fingerprintOf(datagram, at);
      return isRight ? { unknown: [...unknown], hasFingerprint: true } : undefined;
    }
    isSealed ||= integrity.has(type);
    if (type < comprehensionOptional && !isSealed && !knownAttributes.has(type)) unknown.add(type);
    at = end;
  }
  return { unknown: [...unknown], hasFingerprint: false };
}

/** Builds error 420 with the unknown attributes (RFC 8489 section 6.3.1). An empty reason keeps the response small. */
function unknownAttributesError(unknown: readonly number[]): Buffer {
  const body = Buffer.alloc(12 + padded(2 * unknown.length));
  body.writeUInt16BE(errorCode, 0);
  body.writeUInt16BE(4, 2);
  body.writeUInt16BE(0x0414, 6);
  body.writeUInt16BE(unknownAttributes, 8);
  body.writeUInt16BE(2 * unknown.length, 10);
  for (const [index, type] of unknown.entries()) body.writeUInt16BE(type, 12 + 2 * index);
  return body;
}

/** Builds XOR-MAPPED-ADDRESS (RFC 8489 section 14.2). The XOR keeps a NAT from rewriting the address. */
function mappedAddress(request: Buffer, address: string, port: number): Buffer | undefined {
  const bytes = parseAddressBytes(address);
  if (bytes === undefined) return undefined;
  const body = Buffer.alloc(8 + bytes.length);
  body.writeUInt16BE(xorMappedAddress, 0);
  body.writeUInt16BE(4 + bytes.length, 2);
  body.writeUInt16BE(bytes.length === 4 ? 1 : 2, 4);
  body.writeUInt16BE((port ^ (magicCookie >>> 16)) & 0xffff, 6);
  for (const [index, byte] of bytes.entries()) body[8 + index] = byte ^ request[4 + index]!;
  return body;
}

function response(request: Buffer, type: number, body: Buffer, withFingerprint: boolean): Buffer {
  const end = headerBytes + body.length;
  const message = Buffer.alloc(end + (withFingerprint ? fingerprintBytes : 0));
  message.writeUInt16BE(type, 0);
  message.writeUInt16BE(message.length - headerBytes, 2);
  request.copy(message, 4, 4, headerBytes);
  body.copy(message, headerBytes);
  if (withFingerprint) {
    message.writeUInt16BE(fingerprint, end);
    message.writeUInt16BE(4, end + 2);
    message.writeUInt32BE(fingerprintOf(message, end), end + 4);
  }
  return message;
}

function padded(length: number): number {
  return (length + 3) & ~3;
}

function fingerprintOf(message: Buffer, end: number): number {
  return (crc32(message.subarray(0, end)) ^ 0x5354_554e) >>> 0;
}
