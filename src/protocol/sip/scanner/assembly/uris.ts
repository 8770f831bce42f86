/* Scans the Request-URI and the Routes, if they are SIP URIs with a host name or IPv4 address and without URI headers. */
import * as layout from '../layout';
import {
  byteAt,
  COLON,
  COMMA,
  decimal,
  endOfName,
  find,
  findDelimiter,
  GREATER,
  LESS,
  resultAt,
  setRange,
  setResult,
  SP,
} from './bytes';
import { scanParameters } from './parameters';

const QUESTION = 0x3f;
const AT = 0x40;

/** Returns the offset after `sip:` or `sips:`, or -1. */
function endOfScheme(start: i32): i32 {
  if (load<u32>(start) === 0x3a706973) return start + 4;
  return load<u32>(start) === 0x73706973 && byteAt(start + 4) === COLON ? start + 5 : -1;
}

/**
 * Returns the offset after a URI, or -1 if its form is unusual.
 *
 * @param route the index in the result at which to write its parts
 */
export function scanUri(route: i32, start: i32): i32 {
  const userStart = endOfScheme(start);
  if (userStart < 0) return -1;
  const hostPortEnd = findDelimiter(userStart);
  const at = find(userStart, AT);
  const hostStart = at < hostPortEnd ? at + 1 : userStart;
  if (!isHostPort(hostStart, hostPortEnd)) return -1;
  setResult(route + layout.routeUriStart, start);
  setResult(route + layout.routeUserStart, userStart);
  setRange(route + layout.routeHostPortRange, hostStart, hostPortEnd);
  const end = scanParameters(
    hostPortEnd,
    layout.lrParameter,
    layout.besigParameter,
    route + layout.routeLrRange,
  );
  // A user part may contain `;`, so an `@` would show that these were no parameters (RFC 3261 section 25.1).
  return find(max(at, hostPortEnd), AT) < end || find(hostPortEnd, QUESTION) < end ? -1 : end;
}

function isHostPort(start: i32, end: i32): bool {
  const hostEnd = endOfName(start);
  if (hostEnd === start) return false;
  return (
    hostEnd === end || (byteAt(hostEnd) === COLON && u32(decimal(hostEnd + 1, end, 5)) <= 65_535)
  );
}

/** Adds the values of a Route line to the result. Returns the new number of Routes, or `unscanned`. */
export function scanRoutes(line: i32, start: i32, lineEnd: i32): i32 {
  let at = start;
  for (let count = resultAt(layout.routeCount); u32(count) < u32(layout.routesMax); count++) {
    const route = layout.routes + count * layout.numbersPerRoute;
    const open = byteAt(at) === SP ? at + 1 : at;
    const close = byteAt(open) === LESS ? scanUri(route, open + 1) : -1;
    if (close < 0 || byteAt(close) !== GREATER) break;
    setResult(route + layout.routeLine, line);
    setRange(route + layout.routeRange, at, close + 1);
    if (close + 1 === lineEnd) return count + 1;
    if (byteAt(close + 1) !== COMMA) break;
    at = close + 2;
  }
  return layout.unscanned;
}
