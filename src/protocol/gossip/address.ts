import { formatHostPort, ipv6Text, parseAddressBytes } from '../../base/network.ts';
import { gossipLimits } from './limits.ts';

/** The UDP and TCP address of a member. `address` is a canonical IP address without brackets. */
export interface Endpoint {
  readonly address: string;
  readonly port: number;
}

/** A configured seed. `host` is a DNS name or an IP address. */
export interface Seed {
  readonly host: string;
  readonly port: number;
}

/** Formats an endpoint as `address:port`, with an IPv6 address in brackets. */
export function endpointText(endpoint: Endpoint): string {
  return formatHostPort(endpoint.address, endpoint.port);
}

/** Parses `host:port` or `[IPv6]:port`. Returns undefined for other text or a port outside 1 to 65535. */
export function parseSeed(text: string): Seed | undefined {
  const match = /^(?:\[([^\]]+)\]|([^:[\]\s]+)):(\d{1,5})$/.exec(text);
  if (match === null) return undefined;
  const [, inBrackets, plain, digits] = match;
  const port = Number(digits);
  if (port < 1 || port > 65_535) return undefined;
  if (inBrackets !== undefined) {
    const host = canonicalAddress(inBrackets);
    return host?.includes(':') === true ? { host, port } : undefined;
  }
  return { host: canonicalAddress(plain!) ?? plain!, port };
}

/**
 * Normalises an IP address for comparison: IPv4 is dotted, IPv6 follows RFC 5952 section 4 and has no zone, and
 * IPv4-mapped IPv6 becomes IPv4. Returns undefined if `text` is not an IP address.
 */
export function canonicalAddress(text: string): string | undefined {
  const bytes = addressBytes(text);
  return bytes === undefined ? undefined : addressText(bytes);
}

/**
 * Returns the 4 or 16 bytes of an IP address, or undefined. A zone is dropped, because it means nothing to other hosts.
 */
export function addressBytes(text: string): Uint8Array | undefined {
  if (text.length > gossipLimits.labelBytesMax) return undefined;
  if (!text.includes(':')) return ipv4Bytes(text);
  const bytes = parseAddressBytes(text);
  return bytes && Uint8Array.from(bytes);
}

/** Formats 4 or 16 bytes as a canonical IP address. Returns undefined for any other length. */
export function addressText(bytes: Uint8Array): string | undefined {
  if (bytes.length === 4) return bytes.join('.');
  if (bytes.length !== 16) return undefined;
  const groups = Array.from({ length: 8 }, (_, i) => (bytes[2 * i]! << 8) | bytes[2 * i + 1]!);
  if (groups.slice(0, 5).every((group) => group === 0) && groups[5] === 0xffff) {
    return bytes.subarray(12).join('.');
  }
  return ipv6Text(groups);
}

/** True for 0.0.0.0 and ::, which no packet can be sent to. */
export function isUnspecified(address: string): boolean {
  return address === '0.0.0.0' || address === '::';
}

/**
 * Parses a dotted IPv4 address without leading zeros. It avoids regular expressions because it runs for every message.
 */
function ipv4Bytes(text: string): Uint8Array | undefined {
  const bytes = new Uint8Array(4);
  let part = 0;
  let value = -1;
  for (let i = 0; i < text.length; i++) {
    const digit = text.charCodeAt(i) - 0x30;
    if (digit >= 0 && digit <= 9) {
      if (value === 0) return undefined;
      value = value === -1 ? digit : value * 10 + digit;
      if (value > 255) return undefined;
    } else {
      if (text[i] !== '.' || value === -1 || part === 3) return undefined;
      bytes[part++] = value;
      value = -1;
    }
  }
  if (part !== 3 || value === -1) return undefined;
  bytes[3] = value;
  return bytes;
}
