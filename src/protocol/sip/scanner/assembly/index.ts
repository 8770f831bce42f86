/* The entry points of the scanner. This folder is AssemblyScript, which `npm run scanner` compiles to ../compiled.ts. */
import * as layout from '../layout';
import {
  byteAt,
  COLON,
  decimal,
  endOfName,
  find,
  findAtMost,
  HT,
  isLineBreak,
  isSpace,
  isVersion,
  resultAt,
  setRange,
  setResult,
  SP,
} from './bytes';
import { scanCallId, scanCseq, scanTag, scanVia } from './fields';
import { idOf } from './names';
import { scanRoutes, scanUri } from './uris';

export { defineName } from './names';

const CR = 0x0d;

/** Scans the message in the input. Returns false if it is malformed or unusual, for example if a line is folded. */
export function scan(length: i32): bool {
  store<u8>(length, 0);
  setResult(layout.cseqNumber, layout.unscanned);
  setResult(layout.fromTagRange, layout.unscanned);
  setResult(layout.toTagRange, layout.unscanned);
  setResult(layout.callIdRange, layout.unscanned);
  setResult(layout.topVia, layout.unscanned);
  setResult(layout.secondVia, layout.unscanned);
  setResult(layout.isUriScanned, 0);
  setResult(layout.routeCount, 0);
  const end = endOfLine(0);
  if (end < 0) return false;
  const isUsual = isVersion(0, SP) ? scanStatusLine(end) : scanRequestLine(end);
  return isUsual && scanHeaders(end + 2);
}

/** Returns the offset of the next CRLF, or -1 if a control character other than a tab comes first. */
function endOfLine(from: i32): i32 {
  let at = findAtMost(from, SP - 1);
  while (byteAt(at) === HT) at = findAtMost(at + 1, SP - 1);
  return isLineBreak(at) ? at : -1;
}

function scanStatusLine(end: i32): bool {
  const status = decimal(8, 11, 3);
  setResult(layout.status, status);
  setResult(layout.method, 0);
  setRange(layout.uriRange, 0, 0);
  return status >= 100 && status <= 699 && (end === 11 || byteAt(11) === SP);
}

function scanRequestLine(end: i32): bool {
  const methodEnd = findAtMost(0, SP);
  const method = idOf(layout.methodNames, 0, methodEnd);
  if (method === 0 || byteAt(methodEnd) !== SP) return false;
  const uriEnd = findAtMost(methodEnd + 1, SP);
  setResult(layout.status, 0);
  setResult(layout.method, method);
  setRange(layout.uriRange, methodEnd + 1, uriEnd);
  // The parts of the URI are not needed, so the first Route may overwrite them.
  setResult(layout.isUriScanned, i32(scanUri(layout.routes, methodEnd + 1) === uriEnd));
  return (
    uriEnd > methodEnd + 1 &&
    byteAt(uriEnd) === SP &&
    uriEnd + 8 === end &&
    isVersion(uriEnd + 1, CR)
  );
}

function scanHeaders(from: i32): bool {
  let seen = 0;
  let repeated = 0;
  let count = 0;
  let at = from;
  for (; !isLineBreak(at); count++) {
    const line = layout.lines + count * layout.numbersPerLine;
    if (count === layout.linesMax || !scanLine(line, at)) return false;
    const id = resultAt(line);
    const bit = 1 << id;
    const start = resultAt(line + 2);
    const end = resultAt(line + 3);
    if (id === layout.routeHeader) setResult(layout.routeCount, scanRoutes(count, start, end));
    else if ((seen & bit) === 0) scanValue(id, start, end);
    else if (id === layout.viaHeader && (repeated & bit) === 0) scanSecondViaLine(start, end);
    repeated |= seen & bit;
    seen |= bit;
    at = resultAt(line + 4);
  }
  setRange(layout.headersRange, from, at);
  setResult(layout.lineCount, count);
  setResult(layout.repeated, repeated);
  return true;
}

/** Writes the ID, name start, value start, value end and line end of a header line at the index `line`. */
function scanLine(line: i32, start: i32): bool {
  const colon = find(start, COLON);
  if (colon === start || byteAt(colon) !== COLON) return false;
  const id = idOf(layout.headerNames, start, colon);
  if (id === 0 && endOfName(start) !== colon) return false;
  const end = endOfLine(colon);
  if (end < 0) return false;
  let valueStart = colon + 1;
  while (isSpace(valueStart)) valueStart++;
  let valueEnd = end;
  while (valueEnd > valueStart && isSpace(valueEnd - 1)) valueEnd--;
  setResult(line, id);
  setResult(line + 1, start);
  setRange(line + 2, valueStart, valueEnd);
  setResult(line + 4, end + 2);
  return true;
}

function scanValue(id: i32, start: i32, end: i32): void {
  if (id === layout.viaHeader) scanFirstViaLine(start, end);
  else if (id === layout.fromHeader) scanTag(layout.fromTagRange, start, end);
  else if (id === layout.toHeader) scanTag(layout.toTagRange, start, end);
  else if (id === layout.callIdHeader) scanCallId(start, end);
  else if (id === layout.cseqHeader) scanCseq(start, end);
}

/** Whether the top Via has been scanned and is the only value of its line. */
let isTopViaAlone = false;

function scanFirstViaLine(start: i32, end: i32): void {
  scanVia(layout.topVia, start, end);
  isTopViaAlone = resultAt(layout.topVia) === start && resultAt(layout.topVia + 1) === end;
}

/** The second Via is the destination of a response. Few requests need it. */
function scanSecondViaLine(start: i32, end: i32): void {
  if (isTopViaAlone && resultAt(layout.status) !== 0) scanVia(layout.secondVia, start, end);
}
