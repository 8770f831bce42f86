import type { KeyDigest } from '../../base/key-digest.ts';
import { endOfQuotes } from './tag.ts';
import { lastAt } from './uri.ts';

/** One value of a Route, Record-Route or Path header, with its position in the message. */
export interface RouteValue {
  /** The value as written, in latin1, including the angle brackets. */
  readonly text: string;
  /** The index of the header line that contains the value. */
  readonly line: number;
  readonly start: number;
  readonly end: number;
  /** The offset of the next value on the same line, or undefined if this is the last. */
  readonly nextStart: number | undefined;
}

/** The parts of a Route URI that the proxy needs. */
export interface RouteUri {
  /** The URI without angle brackets. */
  readonly uri: string;
  /** The scheme in lower case, normally `sip` or `sips`. */
  readonly scheme: string;
  /** The user part as written, or empty if there is none. */
  readonly user: string;
  /** `host` or `host:port`, as written, without user part. */
  readonly hostPort: string;
  readonly isLoose: boolean;
  /** The URI parameters as written, starting with `;`, or empty. */
  readonly parameters: string;
  readonly bekey: KeyDigest | undefined;
  readonly beroute: string | undefined;
  readonly besig: string | undefined;
}

/** A value of the Route header with its URI, which is undefined if it has none. */
export interface RouteWithUri extends RouteValue {
  readonly uri: RouteUri | undefined;
}

/** Parses a Route value. Returns undefined if it contains no URI. */
export function readRouteUri(value: string): RouteUri | undefined {
  const name = value.startsWith('"') ? endOfQuotes(value, 0) : 0;
  if (name < 0) return undefined;
  const open = value.indexOf('<', name);
  const close = value.indexOf('>', open);
  if (open >= 0 && close < 0) return undefined;
  return readUri(open < 0 ? value : value.slice(open + 1, close));
}

/** Parses a URI that may be a peer's route URI, such as one that a strict router moved into the Request-URI. */
export function readUri(uri: string): RouteUri | undefined {
  const colon = uri.indexOf(':');
  if (colon <= 0) return undefined;
  const at = lastAt(uri);
  const hostStart = at < 0 ? colon + 1 : at + 1;
  const question = uri.indexOf('?', hostStart);
  const end = question < 0 ? uri.length : question;
  const semicolon = uri.indexOf(';', hostStart);
  const hostEnd = semicolon < 0 || semicolon > end ? end : semicolon;
  const parameters = uri.slice(hostEnd, end);
  const { isLoose, bekey, beroute, besig } = readParameters(parameters);
  return {
    uri,
    scheme: uri.slice(0, colon).toLowerCase(),
    user: at < 0 ? '' : uri.slice(colon + 1, at),
    hostPort: uri.slice(hostStart, hostEnd),
    isLoose,
    parameters,
    bekey,
    beroute,
    besig,
  };
}

const letterB = 0x62;
const letterL = 0x6c;

/** Reads `lr` and the stamp parameters in one pass. If a name is repeated, the first value wins. */
function readParameters(
  parameters: string,
): Pick<RouteUri, 'isLoose' | 'bekey' | 'beroute' | 'besig'> {
  let isLoose = false;
  let bekey: KeyDigest | undefined;
  let beroute: string | undefined;
  let besig: string | undefined;
  for (let at = 0; at >= 0 && at < parameters.length;) {
    const next = parameters.indexOf(';', at + 1);
    const end = next < 0 ? parameters.length : next;
    const letter = parameters.charCodeAt(at + 1) | 0x20;
    if (letter === letterB) {
      bekey ??= valueOf(parameters, at + 1, end, 'bekey') as KeyDigest | undefined;
      beroute ??= valueOf(parameters, at + 1, end, 'beroute');
      besig ??= valueOf(parameters, at + 1, end, 'besig');
    } else if (letter === letterL) {
      isLoose ||= valueOf(parameters, at + 1, end, 'lr') !== undefined;
    }
    at = next;
  }
  return { isLoose, bekey, beroute, besig };
}

/** Returns a URI parameter's value: empty if it has none, undefined if it is absent. Names are case-insensitive. */
export function uriParameter(parameters: string, name: string): string | undefined {
  for (let at = 0; at >= 0 && at < parameters.length;) {
    const next = parameters.indexOf(';', at + 1);
    const value = valueOf(parameters, at + 1, next < 0 ? parameters.length : next, name);
    if (value !== undefined) return value;
    at = next;
  }
  return undefined;
}

/** Returns the value of the parameter at `start`..`end`, or undefined if that parameter has another name. */
function valueOf(parameters: string, start: number, end: number, name: string): string | undefined {
  const nameEnd = start + name.length;
  if (nameEnd > end) return undefined;
  for (let at = 0; at < name.length; at++) {
    if ((parameters.charCodeAt(start + at) | 0x20) !== name.charCodeAt(at)) return undefined;
  }
  if (nameEnd === end) return '';
  return parameters[nameEnd] === '=' ? parameters.slice(nameEnd + 1, end) : undefined;
}
