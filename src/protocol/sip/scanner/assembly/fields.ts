/* Scans the usual forms of the header values that identify a transaction and a dialog. Other forms stay unscanned. */
import * as layout from '../layout';
import {
  BACKSLASH,
  byteAt,
  COLON,
  COMMA,
  decimal,
  endOfName,
  find,
  findAtMost,
  GREATER,
  isVersion,
  LESS,
  QUOTE,
  resultAt,
  SEMICOLON,
  setRange,
  setResult,
  SP,
} from './bytes';
import { idOf } from './names';
import { scanParameters } from './parameters';

const SLASH = 0x2f;

/** Scans a Call-ID without white space, and computes the hash of `hash64.ts`. */
export function scanCallId(start: i32, end: i32): void {
  if (findAtMost(start, SP) !== end) return;
  let low: u32 = 0x811c9dc5;
  let high: u32 = 0x9e3779b9;
  for (let at = start; at < end; at++) {
    const code = u32(byteAt(at));
    low = (low ^ code) * 0x01000193;
    high = ((high ^ code) * 0x5bd1e995) ^ (low >>> 15);
  }
  setRange(layout.callIdRange, start, end);
  setResult(layout.callIdHashLow, low);
  setResult(layout.callIdHashHigh, high);
}

/** Scans a number of up to nine digits, one space and a known method. */
export function scanCseq(start: i32, end: i32): void {
  const space = findAtMost(start, SP);
  const number = decimal(start, space, 9);
  const method = idOf(layout.methodNames, space + 1, end);
  if (number < 0 || byteAt(space) !== SP || method === 0) return;
  setResult(layout.cseqNumber, number);
  setResult(layout.cseqMethod, method);
}

/** Scans a From or To value that has at most one tag, and no quotes or white space in its parameters. */
export function scanTag(range: i32, start: i32, end: i32): void {
  const at = endOfAddress(start, end);
  if (at < 0) return;
  const isWhole = scanParameters(at, layout.tagParameter, layout.tagParameter, range) === end;
  const isEmpty = resultAt(range) !== layout.absent && resultAt(range) === resultAt(range + 1);
  if (!isWhole || isEmpty) setResult(range, layout.unscanned);
}

/** Returns the offset after a name-addr or addr-spec (RFC 3261 section 20.10), or -1 if its form is unusual. */
function endOfAddress(start: i32, end: i32): i32 {
  let at = start;
  if (byteAt(at) === QUOTE) {
    at = find(at + 1, QUOTE);
    if (byteAt(at) !== QUOTE || byteAt(at - 1) === BACKSLASH) return -1;
    at++;
  }
  while (byteAt(at) !== LESS) {
    if (byteAt(at) === SEMICOLON || at >= end) return at;
    if (byteAt(at) === QUOTE) return -1;
    at++;
  }
  at = find(at, GREATER);
  return byteAt(at) === GREATER ? at + 1 : -1;
}

/**
 * Scans a Via value that has a known transport, a host name or IPv4 address, and no quotes or optional white space.
 *
 * @param via the index of the Via in the result
 */
export function scanVia(via: i32, start: i32, lineEnd: i32): void {
  if (!isVersion(start, SLASH)) return;
  const space = findAtMost(start + 8, SP);
  const transport = idOf(layout.transportNames, start + 8, space);
  if (transport === 0 || byteAt(space) !== SP) return;
  const parametersStart = scanSentBy(via, space + 1);
  if (parametersStart < 0) return;
  const end = scanParameters(
    parametersStart,
    layout.branchParameter,
    layout.rportParameter,
    via + layout.viaBranchRange,
  );
  if (end < 0 || (end !== lineEnd && byteAt(end) !== COMMA)) return;
  setRange(via + layout.viaRange, start, end);
  setResult(via + layout.viaTransport, transport);
  setResult(via + layout.viaParametersStart, parametersStart);
}

/** Returns the offset after the host and port, or -1. */
function scanSentBy(via: i32, start: i32): i32 {
  const hostEnd = endOfName(start);
  if (hostEnd === start) return -1;
  setRange(via + layout.viaHostRange, start, hostEnd);
  setResult(via + layout.viaPort, layout.absent);
  if (byteAt(hostEnd) !== COLON) return hostEnd;
  const end = endOfName(hostEnd + 1);
  const port = decimal(hostEnd + 1, end, 5);
  setResult(via + layout.viaPort, port);
  return port > 0 && port <= 65_535 ? end : -1;
}
