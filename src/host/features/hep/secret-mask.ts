import type { TrunkConfig } from '../../config/config.ts';
import { isReservedHeader } from '../../config/reserved-sip-headers.ts';

/*
 * Overwrites the secrets in a captured SIP message, because many people can read a capture server, and HEP over UDP is
 * not encrypted. Each secret keeps its length, so Content-Length stays right. The text is searched instead of parsed,
 * because malformed and truncated messages are captured too.
 */

/** Returns a text of the same length without its secrets. */
type Mask = (text: string) => string;

const everything: Mask = (text) => text.replace(/[^ \t\r\n]/g, 'X');

/** Leaves the delimiters and the scheme of an address, so that a capture server can still parse the header. */
const exceptSyntax: Mask = (text) =>
  text.replace(/((?:sips?|tel):)|[^\s<>@";=]/gi, (_, scheme?: string) => scheme ?? 'X');

const exceptPadding: Mask = (text) => text.replace(/[^\s=]/g, 'X');

/** Returns a mask for the second group of a pattern. The first group is the text that introduces the secret. */
function after(pattern: RegExp, mask: Mask): Mask {
  return (text) =>
    text.replace(pattern, (_, before: string, secret: string) => before + mask(secret));
}

/** A digest lets its reader guess the password offline. `ck` and `ik` are session keys (3GPP TS 24.229 section 7.2A.1). */
const digest = after(/(\b(?:response|rspauth|ck|ik)\s*=\s*"?)([^\s",]+)/gi, (it) =>
  '0'.repeat(it.length),
);

/** The credentials of other schemes, such as Bearer (RFC 8898), are a single secret. */
const token = after(/^(\s*(?:(?:Basic|Bearer)\s)?)([^]*)/i, everything);

const credentials: Mask = (value) => (/^\s*Digest\s/i.test(value) ? digest(value) : token(value));

const builtInMasks: ReadonlyMap<string, Mask> = new Map([
  ['authorization', credentials],
  ['proxy-authorization', credentials],
  ['www-authenticate', digest],
  ['proxy-authenticate', digest],
  ['authentication-info', digest],
  ['proxy-authentication-info', digest],
  ['proxy-keep', after(/(=)([^,]+)/g, everything)],
]);

/** The headers besides the reserved ones that phones and servers write themselves, and that help to debug a call. */
const commonHeader =
  /^(?:user-agent|server|organization|diversion|history-info|remote-party-id|(?:alert|call)-info)$/;

/** Matches the SDP lines that may have a key. `a=acap` wraps another attribute (RFC 5939 section 3.4.1). */
const keyLine = /^[ \t]*(?:k=|a=(?:crypto|key-mgmt|mikey|ice-pwd|acap)).*/gim;

/** Masks each key of SDES, and leaves its lifetime and MKI (RFC 4568 section 6.1). */
const inlineKeys = after(/(inline:\s*)([^\s|;]+)/gi, exceptPadding);

/** Masks `k=` (RFC 4566 section 5.12), MIKEY (RFC 4567 section 3.1) and the ICE password (RFC 8839 section 5.4). */
const finalKey = after(/(^\s*k=[^:]*:|key-mgmt:\s*\S{1,32}\s|mikey:|ice-pwd:)(.*)/i, exceptPadding);

/** Matches a SIP URI up to the end of its password (RFC 3261 section 19.1.1). */
const uriWithPassword = /sips?:[^\s:@<>;,"]{1,128}:[^\s@<>;?,"]{1,128}(?=@)/gi;
const uriPassword = after(/^([^:]*:[^:]*:)(.*)/, everything);

const encodingHeader = /^(?:content-encoding|e)[ \t]*:(?![ \t]*identity\s*$)/im;
const sdpTypeHeader = /^(?:content-type|c)[ \t]*:\s*(?:application\/sdp|multipart)/im;

/** The secrets that a peer keeps out of its HEP copies. */
export class SecretMask {
  /** The values that trunks have set, by {@link folded} header name. */
  readonly #trunkValues = new Map<string, Set<string>>();
  #secretHeader = headerPattern(builtInMasks.keys());

  /** Adds the headers that trunks set. Earlier ones stay secret, because a call that rings during a reload still sends them. */
  addTrunks(trunks: readonly Pick<TrunkConfig, 'incomingHeaders' | 'outgoingHeaders'>[]): void {
    const sets = trunks.flatMap((it) => [it.incomingHeaders.set, it.outgoingHeaders.set]);
    for (const [name, value] of sets.flatMap((set) => Object.entries(set))) {
      const values = this.#trunkValues.get(folded(name)) ?? new Set();
      this.#trunkValues.set(folded(name), values.add(value.toString('latin1').trim()));
    }
    this.#secretHeader = headerPattern([...builtInMasks.keys(), ...this.#trunkValues.keys()]);
  }

  /** Overwrites the secrets in the copy of a message. */
  apply(copy: Buffer): void {
    const text = copy.toString('latin1');
    overwrite(copy, text, uriWithPassword, uriPassword);
    overwrite(copy, text, keyLine, (line) => finalKey(inlineKeys(line)));
    overwrite(copy, text, this.#secretHeader, (line) => this.#maskHeader(line));
    // The keys in a compressed SDP cannot be found, so its whole body is overwritten.
    const bodyStart =
      encodingHeader.test(text) && sdpTypeHeader.test(text) ? text.indexOf('\r\n\r\n') : -1;
    if (bodyStart >= 0) copy.fill('X', bodyStart + 4);
  }

  #maskHeader(line: string): string {
    const colon = line.indexOf(':');
    const [name, value] = [folded(line.slice(0, colon).trimEnd()), line.slice(colon + 1)];
    return line.slice(0, colon + 1) + (this.#maskOf(name, value)?.(value) ?? value);
  }

  /** A standard header is a trunk's secret only with the trunk's value. Any other may also carry the carrier's own secret. */
  #maskOf(name: string, value: string): Mask | undefined {
    const values = this.#trunkValues.get(name);
    const builtIn = builtInMasks.get(name);
    if (values === undefined || builtIn !== undefined) return builtIn;
    if (!isReservedHeader(name) && !commonHeader.test(name)) return everything;
    return values.has(value.trim()) ? exceptSyntax : undefined;
  }
}

/** Writes the masked form of each match into the copy. Only changed characters are written, because matches may overlap. */
function overwrite(copy: Buffer, text: string, pattern: RegExp, mask: Mask): void {
  pattern.lastIndex = 0;
  for (let found = pattern.exec(text); found !== null; found = pattern.exec(text)) {
    const [original] = found;
    const masked = mask(original);
    for (let at = 0; at < masked.length; at++)
      if (masked[at] !== original[at]) copy[found.index + at] = masked.charCodeAt(at);
  }
}

/** The peer treats `_` and `-` in a header name as equal. */
function folded(name: string): string {
  return name.toLowerCase().replaceAll('_', '-');
}

/** Matches the named headers with their continuation lines (RFC 3261 section 7.3.1). */
function headerPattern(names: Iterable<string>): RegExp {
  const escaped = Array.from(names, (it) => it.replace(/[.*+]/g, '\\$&').replaceAll('-', '[-_]'));
  return new RegExp(`^(?:${escaped.join('|')})[ \\t]*:.*(?:\\r?\\n[ \\t].*)*`, 'gim');
}
