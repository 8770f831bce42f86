import { Buffer } from 'node:buffer';
import type { HeaderBlock } from '../../protocol/http/index.ts';

/** Returns a `traceparent` header line with new random trace and span IDs on each call; see {@link traceLines}. */
export type TraceIdSource = () => string;

const headerName = 'traceparent';
const stateName = 'tracestate';
const version00Length = 55;
const dash = 0x2d;

/**
 * Ensures that a request belongs to a trace (W3C Trace Context level 1, section 3.2). A single valid `traceparent`
 * passes unchanged with its `tracestate`. Otherwise a new trace starts, and `tracestate` is removed because it belongs
 * to another trace. The new trace is marked as sampled, so that applications with the usual parent-based sampler record
 * as much as they would without a caller.
 */
export function tracedHeaders(headers: HeaderBlock, newIds: TraceIdSource): HeaderBlock {
  if (!headers.has(headerName) && !headers.has(stateName)) {
    return headers.followedBy(newIds(), headerName);
  }
  const [parent, another] = headers.all(headerName);
  if (parent !== undefined && another === undefined && isTraceparent(parent)) return headers;
  const isKept = (lower: string): boolean => lower !== headerName && lower !== stateName;
  return headers.filtered(isKept).followedBy(newIds(), headerName);
}

/**
 * The start of a new trace's header line. A 32-digit trace ID, a dash and a 16-digit span ID follow (section 3.2.2).
 */
const lineBegin = Buffer.from(`${headerName}: 00-`);
const lineEnd = Buffer.from('-01\r\n');
const betweenLines = Buffer.concat([lineEnd, lineBegin]);
export const traceLineLength: number = lineBegin.length + 49 + lineEnd.length;

/**
 * Builds many `traceparent` header lines as one string, because a slice of that string is written to a socket faster
 * than a line built by concatenation.
 *
 * @param digits random lower-case hex digits, {@link traceLineLength} per line. The digits at the positions of the
 *   trace ID and the span ID become those IDs, and the others are overwritten.
 */
export function traceLines(digits: string): string {
  const lines = Buffer.from(digits, 'latin1');
  lineBegin.copy(lines);
  for (let at = 0; at < lines.length; at += traceLineLength) {
    const trace = at + lineBegin.length;
    const span = trace + 33;
    lines[span - 1] = dash;
    lines.set(at + traceLineLength < lines.length ? betweenLines : lineEnd, span + 16);
    // An ID of all zeros is invalid, however unlikely it is.
    if (isZero(digits, trace, trace + 32)) lines[trace] = 0x31;
    if (isZero(digits, span, span + 16)) lines[span] = 0x31;
  }
  return lines.toString('latin1');
}

/** Whether a `traceparent` value is valid (W3C Trace Context, section 2.2.2 and, for higher versions, section 4.3). */
export function isTraceparent(value: string): boolean {
  if (!isShaped(value) || value.startsWith('ff')) return false;
  if (isZero(value, 3, 35) || isZero(value, 36, 52)) return false;
  if (value.length === version00Length) return true;
  // A higher version may append more fields after another dash.
  return !value.startsWith('00') && value.charCodeAt(version00Length) === dash;
}

function isShaped(value: string): boolean {
  if (value.length < version00Length) return false;
  for (const at of [2, 35, 52]) if (value.charCodeAt(at) !== dash) return false;
  return isHex(value, 0, 2) && isHex(value, 3, 35) && isHex(value, 36, 52) && isHex(value, 53, 55);
}

function isHex(text: string, from: number, to: number): boolean {
  for (let at = from; at < to; at++) {
    const code = text.charCodeAt(at);
    const isDigit = code >= 0x30 && code <= 0x39;
    if (!isDigit && !(code >= 0x61 && code <= 0x66)) return false;
  }
  return true;
}

function isZero(text: string, from: number, to: number): boolean {
  for (let at = from; at < to; at++) if (text.charCodeAt(at) !== 0x30) return false;
  return true;
}
