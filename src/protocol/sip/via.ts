import { decimal } from './decimal.ts';
import { isBlank, withoutWhiteSpace } from './token.ts';
import { splitHostPort } from './uri.ts';

/** The Via parameter that numbers the attempts of an incoming call, which all have the same branch. */
export const attemptParameter = 'sra';

/** One Via value (RFC 3261 section 20.42). */
export interface Via {
  /** The offsets of this value in the message. A comma or the end of the line follows it. */
  readonly start: number;
  readonly end: number;
  /** The SIP version, normally `2.0`. */
  readonly version: string;
  /** The transport in upper case, such as `UDP`. */
  readonly transport: string;
  /** `host` or `host:port` as written. */
  readonly sentBy: string;
  readonly host: string;
  /** The port, or undefined for the transport's default port. */
  readonly port: number | undefined;
  readonly branch: string | undefined;
  /** The `received` address without the brackets that some clients put around IPv6 (RFC 5118 section 4.5). */
  readonly received: string | undefined;
  /** The `rport` value (RFC 3581): undefined if the parameter is absent, empty if it has no value. */
  readonly rport: string | undefined;
  /**
   * The offset just after an `rport` parameter that has no `=`, where a port can be inserted. It is -1 if there is no
   * such parameter.
   */
  readonly rportNameEnd: number;
  /** All parameters after sent-by, as written, beginning with `;` or empty. */
  readonly parameters: string;
  /** Offset of `parameters` in the message. */
  readonly parametersStart: number;
}

const protocolPattern = /^SIP\s*\/\s*(\d+\.\d+)\s*\/\s*([\w.!%*+`'~-]+)\s+/i;

/**
 * Parses the Via value that starts at offset `start` of a message's text.
 *
 * @returns undefined if the value is malformed
 */
export function readVia(head: string, start: number, lineEnd: number): Via | undefined {
  const line = head.slice(start, lineEnd);
  const end = endOfValue(line);
  const written = end < line.length ? line.slice(0, end) : line;
  // Mask quoted strings, so that their content is not mistaken for parameters.
  const value = written.includes('"') ? withoutQuoted(written) : written;
  const protocol = readProtocol(value);
  if (protocol === undefined) return undefined;
  const semicolon = value.indexOf(';', protocol.length);
  const sentBy = withoutWhiteSpace(
    value.slice(protocol.length, semicolon < 0 ? undefined : semicolon),
  );
  const address = readAddress(sentBy);
  if (address === undefined) return undefined;
  const visible = semicolon < 0 ? '' : value.slice(semicolon);
  const parametersStart = start + (semicolon < 0 ? end : semicolon);
  const { branch, received, rport } = readParameters(visible);
  return {
    start,
    end: start + end,
    version: protocol.version,
    transport: protocol.transport,
    sentBy,
    host: address.host,
    port: address.port,
    branch,
    received: withoutBrackets(received),
    rport,
    rportNameEnd: rport === '' ? endOfBareRport(visible, parametersStart) : -1,
    parameters: value === written || semicolon < 0 ? visible : written.slice(semicolon),
    parametersStart,
  };
}

function readAddress(sentBy: string): Pick<Via, 'host' | 'port'> | undefined {
  const address = splitHostPort(sentBy);
  if (address?.port === undefined) return address && { host: address.host, port: undefined };
  const port = decimal(address.port, 5);
  // Port 0 is invalid, because no response could be sent to it.
  return port === 0 ? undefined : { host: address.host, port };
}

/**
 * Checks that the top Via has an unambiguous end: it has no unclosed quote, and any Via after it on the same line can
 * be parsed.
 */
export function isUnambiguous(via: Via, head: string, lineEnd: number): boolean {
  const { parameters } = via;
  if (parameters.includes('"') && withoutQuoted(parameters).includes('"')) return false;
  if (via.end >= lineEnd) return true;
  let next = via.end + 1;
  while (next < lineEnd && isBlank(head.charCodeAt(next))) next++;
  return readVia(head, next, lineEnd) !== undefined;
}

/** Splits the parameters at each `;` outside quotes. The first element is the text before the first `;`. */
export function parameterTexts(parameters: string): string[] {
  if (!parameters.includes('"')) return parameters.split(';');
  const visible = withoutQuoted(parameters);
  const texts: string[] = [];
  let start = 0;
  for (const text of visible.split(';')) {
    texts.push(parameters.slice(start, start + text.length));
    start += text.length + 1;
  }
  return texts;
}

/** Replaces each quoted string with underscores of the same length. An unclosed string is left unchanged. */
function withoutQuoted(text: string): string {
  let result = '';
  let read = 0;
  for (let open = text.indexOf('"'); open >= 0; open = text.indexOf('"', read)) {
    let close = open + 1;
    while (close < text.length && text[close] !== '"') close += text[close] === '\\' ? 2 : 1;
    if (close >= text.length) break;
    result += text.slice(read, open) + '_'.repeat(close + 1 - open);
    read = close + 1;
  }
  return result + text.slice(read);
}

/** Removes the brackets of an IPv6 reference. */
export function withoutBrackets(address: string | undefined): string | undefined {
  return address?.startsWith('[') === true && address.endsWith(']')
    ? address.slice(1, -1)
    : address;
}

interface Protocol {
  readonly version: string;
  readonly transport: string;
  readonly length: number;
}

const udp: Protocol = { version: '2.0', transport: 'UDP', length: 12 };
const tcp: Protocol = { version: '2.0', transport: 'TCP', length: 12 };

function readProtocol(value: string): Protocol | undefined {
  if (value.startsWith('SIP/2.0/UDP ')) return udp;
  if (value.startsWith('SIP/2.0/TCP ')) return tcp;
  const match = protocolPattern.exec(value);
  if (match === null) return undefined;
  return { version: match[1]!, transport: match[2]!.toUpperCase(), length: match[0].length };
}

const letterB = 0x62;
const letterR = 0x72;

/** Reads `branch`, `received` and `rport` in one pass. If a name is repeated, the first value wins. */
function readParameters(parameters: string): Pick<Via, 'branch' | 'received' | 'rport'> {
  let branch: string | undefined;
  let received: string | undefined;
  let rport: string | undefined;
  for (let at = 0; at >= 0 && at < parameters.length;) {
    const start = afterBlanks(parameters, at + 1);
    const next = parameters.indexOf(';', start);
    const end = next < 0 ? parameters.length : next;
    const letter = parameters.charCodeAt(start) | 0x20;
    if (letter === letterB) branch ??= valueOf(parameters, start, end, 'branch');
    else if (letter === letterR) {
      received ??= valueOf(parameters, start, end, 'received');
      rport ??= valueOf(parameters, start, end, 'rport');
    }
    at = next;
  }
  return { branch, received, rport };
}

/** Returns a Via parameter's value: empty if it has none, undefined if it is absent. Names are case-insensitive. */
export function viaParameter(parameters: string, name: string): string | undefined {
  for (let at = 0; at >= 0 && at < parameters.length;) {
    const start = afterBlanks(parameters, at + 1);
    const next = parameters.indexOf(';', start);
    const value = valueOf(parameters, start, next < 0 ? parameters.length : next, name);
    if (value !== undefined) return value;
    at = next;
  }
  return undefined;
}

function afterBlanks(text: string, from: number): number {
  let at = from;
  while (text.charCodeAt(at) <= 32) at++;
  return at;
}

/** Returns the value of the parameter at `start`..`end`, or undefined if that parameter has another name. */
function valueOf(text: string, start: number, end: number, name: string): string | undefined {
  for (let at = 0; at < name.length; at++) {
    if ((text.charCodeAt(start + at) | 0x20) !== name.charCodeAt(at)) return undefined;
  }
  const after = start + name.length;
  if (after === end) return '';
  if (after > end) return undefined;
  if (text.charCodeAt(after) === 0x3d) return withoutWhiteSpace(text.slice(after + 1, end));
  const rest = text.slice(after, end).trim();
  if (rest === '') return '';
  return rest.startsWith('=') ? rest.slice(1).trim() : undefined;
}

/** Returns the offset after the name of a valueless `rport`, or -1 if it has an `=`. */
function endOfBareRport(parameters: string, offset: number): number {
  const match = /;\s*rport(?=\s*(?:;|$))/i.exec(parameters);
  return match === null ? -1 : offset + match.index + match[0].length;
}

/** End of the first value of a Via line: a comma outside quotes, or the line's end. */
function endOfValue(line: string): number {
  const comma = line.indexOf(',');
  if (comma < 0) return line.length;
  const quote = line.indexOf('"');
  if (quote < 0 || quote > comma) return comma;
  let quoted = false;
  for (let at = quote; at < line.length; at++) {
    const character = line[at];
    if (quoted && character === '\\') at++;
    else if (character === '"') quoted = !quoted;
    else if (character === ',' && !quoted) return at;
  }
  return line.length;
}
