import type { KeyDigest } from '../../../base/key-digest.ts';
import { latin1Range } from '../../../base/latin1-text.ts';
import {
  noLines,
  SipMessage,
  unread,
  wholeTextBytesMax,
  type HeaderIndex,
  type ScannedFields,
  type StartLine,
} from '../message.ts';
import type { RouteUri, RouteWithUri } from '../route-uri.ts';
import { withoutBrackets, type Via } from '../via.ts';
import { createScanner, methods, transports } from './instance.ts';
import * as layout from './layout.ts';

/*
 * The fast path of the SIP parser. One pass in WebAssembly with SIMD indexes the headers, and reads the fields that
 * every hop needs. The scanner rejects nothing: it accepts only usual, well-formed text, for which its result equals that
 * of the general parser (../parse.ts), and leaves everything else to that parser.
 */

const scanner = createScanner();
const result = scanner?.result ?? new Int32Array(0);

// V8 compiles a module's own constants into the code, but loads an imported one at each use.
const {
  absent,
  unscanned,
  inputBytesMax,
  status,
  method,
  uriRange,
  headersRange,
  lineCount,
  repeated,
  cseqNumber,
  cseqMethod,
  fromTagRange,
  toTagRange,
  callIdRange,
  callIdHashLow,
  callIdHashHigh,
  topVia,
  secondVia,
  lines,
  numbersPerLine,
  viaRange,
  viaTransport,
  viaHostRange,
  viaPort,
  viaParametersStart,
  viaBranchRange,
  viaReceivedRange,
  viaRportRange,
  isUriScanned,
  routeCount,
  routes,
  numbersPerRoute,
  routeLine,
  routeRange,
  routeUriStart,
  routeUserStart,
  routeHostPortRange,
  routeLrRange,
  routeBekeyRange,
  routeBerouteRange,
  routeBesigRange,
} = layout;

/** Returns undefined if the message needs the general parser. The result includes any bytes beyond Content-Length. */
export function scanMessage(bytes: Buffer): SipMessage | undefined {
  if (scanner === undefined) return undefined;
  const input = bytes.length > inputBytesMax ? bytes.subarray(0, inputBytesMax) : bytes;
  scanner.input.set(input);
  if (scanner.scan(input.length) === 0) return undefined;
  const index = readIndex();
  const text = latin1Range(
    bytes,
    0,
    bytes.length > wholeTextBytesMax ? index.end + 2 : bytes.length,
  );
  return new SipMessage(bytes, text, readStartLine(), index, readFields(text));
}

function readStartLine(): StartLine {
  return {
    method: methods[result[method]!]!,
    status: result[status]!,
    version: 'SIP/2.0',
    uriStart: result[uriRange]!,
    uriEnd: result[uriRange + 1]!,
    flaw: undefined,
    end: result[headersRange]!,
  };
}

function readIndex(): HeaderIndex {
  const count = result[lineCount]!;
  const copied = new Array<number>(count * numbersPerLine);
  const firstLines = noLines.slice();
  for (let line = count - 1; line >= 0; line--) {
    const at = line * numbersPerLine;
    const id = result[lines + at]!;
    firstLines[id] = line;
    copied[at] = id;
    copied[at + 1] = result[lines + at + 1]!;
    copied[at + 2] = result[lines + at + 2]!;
    copied[at + 3] = result[lines + at + 3]!;
    copied[at + 4] = result[lines + at + 4]!;
  }
  return {
    end: result[headersRange + 1]!,
    flaw: undefined,
    lines: copied,
    firstLines,
    repeated: result[repeated]!,
  };
}

function readFields(text: string): ScannedFields {
  const hasCallId = isScanned(callIdRange);
  return {
    callId: hasCallId ? textAt(text, callIdRange) : undefined,
    callIdHash64: hasCallId
      ? { low: result[callIdHashLow]!, high: result[callIdHashHigh]! }
      : undefined,
    cseq: isScanned(cseqNumber)
      ? { number: result[cseqNumber]!, method: methods[result[cseqMethod]!]! }
      : undefined,
    fromTag: isScanned(fromTagRange) ? textAt(text, fromTagRange) : unread,
    toTag: isScanned(toTagRange) ? textAt(text, toTagRange) : unread,
    topVia: isScanned(topVia) ? viaAt(text, topVia) : undefined,
    secondVia: isScanned(secondVia) ? viaAt(text, secondVia) : undefined,
    routes: result[routeCount]! > 0 ? readRoutes(text) : undefined,
    isUriWellFormed: result[isUriScanned] === 1,
  };
}

function isScanned(field: number): boolean {
  return result[field] !== unscanned;
}

function textAt(text: string, range: number): string | undefined {
  return result[range] === absent ? undefined : text.slice(result[range], result[range + 1]);
}

function viaAt(text: string, via: number): Via {
  const end = result[via + viaRange + 1]!;
  const hostStart = result[via + viaHostRange]!;
  const parametersStart = result[via + viaParametersStart]!;
  const port = result[via + viaPort]!;
  const rport = textAt(text, via + viaRportRange);
  return {
    start: result[via + viaRange]!,
    end,
    version: '2.0',
    transport: transports[result[via + viaTransport]!]!,
    sentBy: text.slice(hostStart, parametersStart),
    host: text.slice(hostStart, result[via + viaHostRange + 1]),
    port: port === absent ? undefined : port,
    branch: textAt(text, via + viaBranchRange),
    received: withoutBrackets(textAt(text, via + viaReceivedRange)),
    rport,
    rportNameEnd: rport === '' ? result[via + viaRportRange]! : -1,
    parameters: text.slice(parametersStart, end),
    parametersStart,
  };
}

function readRoutes(text: string): RouteWithUri[] {
  const values = new Array<RouteWithUri>(result[routeCount]!);
  for (let index = 0; index < values.length; index++) {
    const route = routes + index * numbersPerRoute;
    const end = result[route + routeRange + 1]!;
    values[index] = {
      text: text.slice(result[route + routeUriStart]! - 1, end),
      line: result[route + routeLine]!,
      start: result[route + routeRange]!,
      end,
      nextStart: text[end] === ',' ? end + 1 : undefined,
      uri: uriAt(text, route, end - 1),
    };
  }
  return values;
}

function uriAt(text: string, route: number, end: number): RouteUri {
  const start = result[route + routeUriStart]!;
  const userStart = result[route + routeUserStart]!;
  const hostStart = result[route + routeHostPortRange]!;
  const parametersStart = result[route + routeHostPortRange + 1]!;
  return {
    uri: text.slice(start, end),
    scheme: userStart - start === 'sip:'.length ? 'sip' : 'sips',
    user: text.slice(userStart, hostStart - 1),
    hostPort: text.slice(hostStart, parametersStart),
    isLoose: result[route + routeLrRange] !== absent,
    parameters: text.slice(parametersStart, end),
    bekey: textAt(text, route + routeBekeyRange) as KeyDigest | undefined,
    beroute: textAt(text, route + routeBerouteRange),
    besig: textAt(text, route + routeBesigRange),
  };
}
