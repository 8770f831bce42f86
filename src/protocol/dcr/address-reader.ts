import { percentDecoded } from '../../base/unicode.ts';
import { canonicalNumber, isPhone } from './number.ts';
import type { NameAddr, UriParts, UriReader } from './subject.ts';
import { plainPart, uniformHost, uniformUriText, uniformUser } from './uniform-text.ts';
import type { UriPart } from './variable.ts';

/** Reads the addresses in a request for the rules. */
export interface AddressReader extends UriReader {
  /** Parses the address in a header or parameter. Header parameters may be omitted unless they affect the URI. */
  address(text: string): NameAddr | undefined;
  /** Returns a whole URI as a rule value. */
  text(uri: string): string;
  /** Returns one part of a URI as a rule value. */
  part(uri: string, part: UriPart): string | undefined;
  /**
   * A fast path that returns the user part of a simple URI. It returns undefined if the URI needs a full parse, for
   * example because the user part starts with a digit.
   */
  plainUser(uri: string): string | undefined;
  /** Returns the global number in a user part that lacks `user=phone`, or undefined if there is none. */
  unmarkedNumber(parts: UriParts): string | undefined;
}

/** Returns a reader that normalizes equivalent addresses to one form. It also accepts addresses without a scheme. */
export function uniformAddresses(uris: UriReader): AddressReader {
  const uri = (text: string): UriParts | undefined => {
    const parts = uris.uri(text) ?? uris.uri(withScheme(text) ?? '');
    return parts && uniformParts(parts.host === undefined ? ofUser(parts, text, uris) : parts);
  };
  return {
    uri,
    nameAddr: (text) => uris.nameAddr(text),
    address: (text) => plainAddress(text) ?? uris.nameAddr(text) ?? bareAddress(text),
    text: uniformUriText,
    part: (text, part) => {
      const plain = part === 'user' || part === 'host' ? plainPart(text, part) : undefined;
      return plain ?? partOf(uri(text), part);
    },
    plainUser: (text) => {
      const user = plainPart(text, 'user');
      return user === undefined || /^[0-9]/.test(user) ? undefined : user;
    },
    unmarkedNumber: ({ user }) =>
      user?.startsWith('+') === true ? canonicalNumber(user) : undefined,
  };
}

function partOf(parts: UriParts | undefined, part: UriPart): string | undefined {
  return part === 'display-name' ? undefined : parts?.[part];
}

function uniformParts(parts: UriParts): UriParts {
  const host = parts.host === undefined ? undefined : uniformHost(parts.host);
  const user = parts.user === undefined ? undefined : userOf(parts, parts.user);
  return host === parts.host && user === parts.user ? parts : { ...parts, host, user };
}

function userOf({ scheme, parameters }: UriParts, user: string): string {
  const isMarked = scheme === 'tel' || (/^[0-9(]/.test(user) && isPhone(parameters));
  return isMarked ? (canonicalNumber(user) ?? user) : uniformUser(user);
}

/** The schemes whose addresses have the SIP form `user@host` (RFC 3859, 3860, 5122, 6068 and 7565). */
const schemesOfUsers: ReadonlySet<string> = new Set(['pres', 'im', 'xmpp', 'mailto', 'acct']);

function ofUser(parts: UriParts, text: string, uris: UriReader): UriParts {
  const { scheme } = parts;
  const address = schemesOfUsers.has(scheme) ? text.slice(scheme.length + 1) : '';
  const read = address === '' ? undefined : uris.uri(`sip:${address}`);
  return read === undefined ? parts : { ...read, scheme };
}

/** Adds `tel:` to a bare number and `sip:` to a bare `user@host`. Other text gives undefined. */
function withScheme(text: string): string | undefined {
  const plain = percentDecoded(text);
  const number = canonicalNumber(plain);
  if (number !== undefined) return `tel:${number}`;
  return /^[^\s@]+@[^\s@]+$/.test(plain) ? `sip:${plain}` : undefined;
}

const none: NameAddr['parameters'] = [];

/** A fast path for the common address form with angle brackets and no quotes. */
function plainAddress(text: string): NameAddr | undefined {
  const open = text.indexOf('<');
  const close = text.indexOf('>', open + 1);
  if (open < 0 || close < 0 || text.includes('"')) return undefined;
  if (close < text.length - 1 && /user/i.test(text.slice(close))) return undefined;
  const displayName = text.slice(0, open).trim();
  const uri = text.slice(open + 1, close).trim();
  return { displayName: displayName === '' ? undefined : displayName, uri, parameters: none };
}

const viaValue = /^SIP\s*\/\s*2\.0\s*\/\s*[\w-]+\s+([^\s;,]+)/i;

/** Parses an address without a scheme, or the sent-by of a Via value (RFC 3261 section 20.42). */
function bareAddress(text: string): NameAddr | undefined {
  const sentBy = viaValue.exec(text)?.[1];
  const uri = sentBy === undefined ? withScheme(text.trim()) : `sip:${sentBy}`;
  return uri === undefined ? undefined : { displayName: undefined, uri, parameters: [] };
}
