/**
 * Recovers a SIP or HTTP request from text that a person saved: a paste, a mail, a log or the output of a capture tool.
 * Such text changes line ends and indentation, and both are syntax: an empty line ends the headers, and an indented
 * line continues the previous header (RFC 3261 section 7.3.1). The reader undoes the changes that it recognises. Where
 * headers would still be lost, it returns the cause instead of a request.
 */
import type { Source } from './explanation.ts';
import { plainRequest } from './plain-request.ts';

/** A saved request, restored to its form on the wire. */
export interface SavedRequest {
  readonly protocol: 'sip' | 'http';
  /**
   * The bytes of the request, with CRLF line ends, an empty line after the headers and a Content-Length that matches
   * the body.
   */
  readonly bytes: Buffer;
  /** The source address of the packet, if the capture shows it. */
  readonly source: Source | undefined;
}

interface Line {
  /** The line number in the saved text, from 1. */
  readonly number: number;
  readonly text: string;
  /** True if this line of the saved text lacks the prefix, such as a log timestamp, that the request's lines have. */
  readonly isForeign?: boolean;
}

interface RequestLine {
  /** The text before the method: indentation, quotation marks, a log prefix or the bytes of a packet. */
  readonly prefix: string;
  readonly methodAndTarget: string;
  readonly version: string;
  /**
   * How the capture or log tool shows a line end, such as `.` in ngrep or `#015#012` in syslog; empty if it shows none.
   */
  readonly lineEnd: string;
  /** The text after `lineEnd`, which is the rest of the message if a log wrote it on one line. */
  readonly rest: string;
}

interface Content {
  readonly headers: readonly string[];
  readonly body: readonly string[];
}

const versionAtLineEnd =
  / (SIP\/\d\.\d|HTTP\/\d(?:\.\d)?)(?:(#015#012|#012|\^M\^J|\\r\\n|\\n)|(\.|\^M|#015|\\r)?\s*$)/;
const startOfOwnLine = /^([\s>|]*)([A-Za-z][\w!%+'`~.-]* \S+)$/;
/**
 * Matches a SIP request line that follows other text on the same line. Only standard methods are matched, because the
 * start of an unknown method could not be distinguished from the text before it.
 */
const sipStartAfterText =
  /(?:INVITE|ACK|BYE|CANCEL|OPTIONS|REGISTER|PRACK|SUBSCRIBE|NOTIFY|PUBLISH|INFO|REFER|MESSAGE|UPDATE) (?:sips?|tel|urn):\S*$/;
const httpStartAfterText = /(?:GET|HEAD|POST|PUT|DELETE|PATCH|OPTIONS) (?:\/|https?:)\S*$/;
const quotationOnly = /^[\s>|]*$/;
const joinedLines = / (?:SIP\/2\.0|HTTP\/1\.[01])(?:\.\.| +)[\w-]+:/;

const header = /^[\w!#$%&'*+^`|~.-]+[ \t]*:/;
/**
 * Matches a standard or hyphenated header name, which distinguishes a header from prose such as "Note:" or "ERROR:".
 */
const evidentHeader =
  /^(?:[a-z]\w*-[\w-]+|via|from|to|cseq|contact|route|allow|supported|expires|event|host|cookie|accept|authorization|connection|origin|upgrade)[ \t]*:(?!\d)/i;
const logLevel = /^(?:DEBUG|INFO|NOTICE|WARNING|ERROR|CRITICAL|ALERT):/;
/**
 * Matches a line that separates a message from other text: a code fence, a rule of dashes or an Asterisk log banner.
 */
const separator = /^(?:<?---|```|~~~|===)/;

/**
 * The patterns that find a packet's source address: before the arrow in ngrep, sngrep and tcpdump, and after `from` in
 * Asterisk and FreeSWITCH.
 */
const packetSources = [
  /(?:^|[\s[(])((?:\d{1,3}\.){3}\d{1,3}|[\da-f]{0,4}:[\da-f:.]{1,44})\]?[.:](\d{1,5}) -?> /i,
  /\bfrom (?:udp|tcp|tls|wss?)[:/]\[?((?:\d{1,3}\.){3}\d{1,3}|[\da-f]{0,4}:[\da-f:.]{1,44})\]?:(\d{1,5})\b/i,
];
/** A packet's summary is at most this many lines above its message; the bytes of the IP header may contain line ends. */
const packetLinesMax = 6;
/** The maximum number of characters of the request line's log prefix that are compared with the next line. */
const prefixCharactersMax = 200;
/**
 * The search for a request in the saved text stops after this many request lines without headers, such as packet
 * summaries.
 */
const summariesMax = 20;
/** A message with more lines than this is far beyond what a peer accepts, so the rest of a long log is not examined. */
const messageLinesMax = 20_000;
/** Wireshark indents each level of the packet details by this many spaces. */
const treeIndent = 4;

/**
 * Finds the first request in a text, which may also be a plain URL or SIP URI.
 *
 * @returns the request; a string that says why it cannot be read; or undefined if the text contains no request line
 */
export function savedRequest(text: string): SavedRequest | string | undefined {
  // A text-mode copy on Windows turns CRLF into CR CR LF.
  const lines = (plainRequest(text) ?? text).replace(/^\uFEFF/, '').split(/\r{0,3}\n|\r/);
  const summaries: number[] = [];
  for (let at = 0; at < lines.length && summaries.length < summariesMax; at++) {
    const start = parseRequestLine(lines[at]!);
    if (start === undefined) continue;
    const request = readFrom(start, lines, at);
    if (request !== undefined) return request;
    summaries.push(at);
  }
  const at = summaries[0] ?? lines.findIndex((line) => joinedLines.test(line));
  if (at >= 0) return savedRequestAt(lines, at);
  return /^(?:https?:\/\/|wss?:\/\/|\/)[^\s?]*\?\S* +\S.*$/iu.test(text.trim())
    ? 'the URL contains a space; write it as %20'
    : undefined;
}

/** Returns whether a line starts or mentions a request, so that a capture of many messages can be divided there. */
export function hasRequestLine(line: string): boolean {
  return parseRequestLine(line) !== undefined || joinedLines.test(line);
}

/**
 * Reads the request at a line for which {@link hasRequestLine} is true.
 *
 * @returns the request, or a string that starts with "line N" and says why it cannot be read
 */
export function savedRequestAt(lines: readonly string[], at: number): SavedRequest | string {
  const start = parseRequestLine(lines[at]!);
  if (start === undefined)
    return `line ${at + 1} contains a request that has lost its line ends; put each header on its own line (ngrep needs -W byline)`;
  return (
    readFrom(start, lines, at) ??
    `line ${at + 1} mentions a request, but no headers follow it; save the whole message, for example with tshark -V or tcpdump -A`
  );
}

/** Returns undefined if the request line is only a mention in other text. */
function readFrom(
  start: RequestLine,
  lines: readonly string[],
  at: number,
): SavedRequest | string | undefined {
  const isTree = isWiresharkTree(start);
  const content = isTree ? readTree(start, lines, at) : readText(start, lines, at);
  if (typeof content !== 'object') return content;
  return assemble(start, content, isTree ? treeSource(lines, at) : packetSource(lines, at));
}

function parseRequestLine(line: string): RequestLine | undefined {
  const end = versionAtLineEnd.exec(line);
  if (end === null) return undefined;
  const before = line.slice(0, end.index);
  const version = end[1]!;
  const methodAndTarget = methodAndTargetIn(before, version);
  if (methodAndTarget === undefined) return undefined;
  return {
    prefix: before.slice(0, -methodAndTarget.length),
    methodAndTarget,
    version,
    lineEnd: end[2] ?? end[3] ?? '',
    rest: line.slice(end.index + end[0].length).trimEnd(),
  };
}

function methodAndTargetIn(text: string, version: string): string | undefined {
  const ownLine = startOfOwnLine.exec(text)?.[2];
  // tcpdump prints the IP header directly before the method, mostly as dots, which a method may contain too.
  if (ownLine !== undefined && !/^\S*\./.test(ownLine)) return ownLine;
  const afterText = version.startsWith('SIP') ? sipStartAfterText : httpStartAfterText;
  return afterText.exec(text)?.[0] ?? ownLine;
}

/** Wireshark labels the request line of SIP, and ends each line of HTTP and of raw SIP with a literal `\r\n`. */
function isWiresharkTree({ prefix, lineEnd, rest }: RequestLine): boolean {
  return (
    prefix.trim() === 'Request-Line:' ||
    (lineEnd === '\\r\\n' && rest === '' && prefix.trim() === '')
  );
}

/** Reads the headers from Wireshark's packet details. The body appears there only in decoded form and is left out. */
function readTree(start: RequestLine, lines: readonly string[], at: number): Content | string {
  const isRaw = start.lineEnd !== '';
  const startIndent = indentOf(start.prefix);
  const headerIndent = isRaw ? startIndent : startIndent + treeIndent;
  const items = linesAfter(lines, at).filter(({ text }) => text.trim() !== '');
  const headers: string[] = [];
  for (const { number, text } of isRaw ? items : afterMessageHeader(items, startIndent)) {
    const item = text.trim();
    const indent = indentOf(text);
    if (indent < headerIndent || item === '\\r\\n') break;
    // Wireshark puts one more space before the mark of a truncated item.
    if (indent <= headerIndent + 1 && /^(?:[\w-]+ )?\[(?:truncated|…)\]/.test(item))
      return `line ${number} is a header that Wireshark truncated; copy the request from Follow Stream, or delete the line if routing does not depend on it`;
    const isDecodedField = indent > headerIndent && !item.endsWith('\\r\\n');
    if (isDecodedField || item.startsWith('[')) continue;
    const written = text
      .slice(headerIndent)
      .trimEnd()
      .replace(/\\r\\n$/, '');
    headers.push(written.replaceAll(/\\r\\n(?: |\\t)/g, '\r\n '));
  }
  if (headers.length > 0) return { headers, body: [] };
  return `line ${at + 1} starts packet details of Wireshark that show no headers; expand all subtrees before you copy them, or use tshark -V`;
}

/** Skips the decoded fields of the request line and the "Message Header" item that follows them. */
function afterMessageHeader(items: readonly Line[], indent: number): readonly Line[] {
  const at = items.findIndex(({ text }) => indentOf(text) <= indent);
  return items[at]?.text.trim().startsWith('Message Header') === true ? items.slice(at + 1) : [];
}

/** Reads a request that is saved line by line. Returns undefined if the request line is only a mention in other text. */
function readText(
  start: RequestLine,
  lines: readonly string[],
  at: number,
): Content | string | undefined {
  const isInOtherText = !quotationOnly.test(start.prefix);
  // tcpdump prints the request line in its summary and again in the packet.
  const repeats = (line: string): boolean =>
    parseRequestLine(line)?.methodAndTarget === start.methodAndTarget;
  const isSummary = / (?:SIP|HTTP): $/.test(start.prefix);
  if (isSummary && lines.slice(at + 1, at + packetLinesMax).some(repeats)) return undefined;

  const following = start.rest === '' ? unprefixed(start, lines, at) : unescaped(start, at + 1);
  const message = singleSpaced(following);
  const first = message[0]?.text.trim() ?? '';
  if (isInOtherText && (!header.test(first) || logLevel.test(first))) return undefined;
  return splitMessage(message);
}

/** Splits a message that a log wrote on one line with escaped line ends. */
function unescaped({ rest, lineEnd }: RequestLine, number: number): Line[] {
  const isStringLiteral = lineEnd.startsWith('\\');
  return rest.split(lineEnd).map((text) => ({
    number,
    text: isStringLiteral
      ? text.replaceAll(/\\(["\\/t])/g, (_, escaped: string) => (escaped === 't' ? '\t' : escaped))
      : text.replaceAll('#011', '\t'),
  }));
}

/** Removes the prefix and the visible line end from the lines after the request line. */
function unprefixed(start: RequestLine, lines: readonly string[], at: number): Line[] {
  const following = linesAfter(lines, at);
  const next = following.find(({ text }) => text.trim() !== '');
  const prefix = sharedPrefix(start.prefix, next?.text ?? '');
  const { lineEnd } = start;
  return following.map(({ number, text }) => {
    const bare = lineEnd !== '' && text.endsWith(lineEnd) ? text.slice(0, -lineEnd.length) : text;
    const length = prefix.exec(bare)?.[0].length;
    return { number, text: bare.slice(length), isForeign: length === undefined };
  });
}

/**
 * Returns a pattern for the log prefix of a saved request: the leading words of the request line's `prefix` that the
 * next line repeats. Numbers in the prefix, such as a time, may differ from line to line.
 */
function sharedPrefix(prefix: string, nextLine: string): RegExp {
  if (prefix === '') return /^/;
  const words = prefix
    .slice(0, prefixCharactersMax)
    .trimEnd()
    .split(/(?<=\S)(?=\s)/);
  for (let count = words.length; count > 0; count--) {
    const literals = words
      .slice(0, count)
      .join('')
      .split(/[ \d]*\d/);
    const pattern = literals.map((text) => text.replaceAll(/[^\w\s]/g, '\\$&')).join('[ \\d]*\\d');
    const shared = new RegExp(`^${pattern}${count < words.length ? '(?!\\S)' : ''}`);
    if (shared.test(nextLine)) return shared;
  }
  return /^/;
}

/**
 * Undoes double spacing in a saved request. If empty lines separate the request line from the first header, the same
 * number of empty lines is removed after every line.
 */
function singleSpaced(lines: readonly Line[]): readonly Line[] {
  const spacing = lines.findIndex(({ text }) => text.trim() !== '');
  if (spacing <= 0 || !header.test(lines[spacing]!.text.trim())) return lines;
  let emptyLines = 0;
  return lines.filter(({ text }) => {
    emptyLines = text.trim() === '' ? emptyLines + 1 : 0;
    return emptyLines % (spacing + 1) === 0;
  });
}

/** Separates headers and body. A line is folded only if it is indented further than the header that it continues. */
function splitMessage(lines: readonly Line[]): Content | string {
  const headers: string[] = [];
  let current = { name: '', indent: indentOf(lines[0]?.text ?? '') };
  for (const [at, line] of lines.entries()) {
    const { number, text, isForeign } = line;
    const item = text.trim();
    const indent = indentOf(text);
    if (item === '') return withBody(headers, lines.slice(at + 1), current.indent);
    if (isForeign !== true && indent > current.indent) {
      if (isMisplacedHeader(item, current.name))
        return `line ${number} looks like a header, but it is indented and would continue the ${current.name} header; align it with the other headers, or join the two lines`;
      headers.push(text.slice(current.indent));
    } else if ((isForeign === true ? evidentHeader : header).test(item)) {
      headers.push(text.slice(indent));
      current = { name: item.slice(0, item.indexOf(':')).trim(), indent };
    } else {
      if (endsMessage(line, lines[at + 1], current.indent)) break;
      return `line ${number} is not a header of the form "Name: value"; join it to the previous line if that was wrapped, or put an empty line before the body`;
    }
  }
  return { headers, body: [] };
}

/**
 * Returns whether a line is text that follows the saved message. A line that is followed by another header does not end
 * the message, because it may be the rest of a wrapped header.
 */
function endsMessage({ text, isForeign }: Line, next: Line | undefined, indent: number): boolean {
  const isOutside = isForeign === true || indentOf(text) < indent || separator.test(text.trim());
  return isOutside && !evidentHeader.test(next?.text.trim() ?? '');
}

/**
 * Returns whether an indented line looks like a header of its own rather than a continuation of the previous header. A
 * line after Subject never does, because Subject is free text.
 */
function isMisplacedHeader(item: string, previousName: string): boolean {
  if (/^(?:subject|s)$/i.test(previousName)) return false;
  return evidentHeader.test(item) || /^[A-Z]\w*: /.test(item);
}

function withBody(
  headers: readonly string[],
  rest: readonly Line[],
  indent: number,
): Content | string {
  const first = rest.find(({ text }) => text.trim() !== '');
  // A body of a type such as message/sipfrag may start with a line that looks like a header. An SDP body cannot.
  const mayBeBody = headers.some((line) => /^(?:content-type|c)[ \t]*:(?!.*\bsdp\b)/i.test(line));
  if (first !== undefined && !mayBeBody && evidentHeader.test(first.text.trim()))
    return `line ${first.number} looks like a header, but an empty line before it ends the headers; remove the empty line`;
  const end = rest.findIndex(({ text, isForeign }) => isForeign === true && text.trim() !== '');
  const body = rest
    .slice(0, end < 0 ? undefined : end)
    .map(({ text }) => text.slice(Math.min(indent, indentOf(text))));
  return { headers, body };
}

function linesAfter(lines: readonly string[], at: number): Line[] {
  return lines
    .slice(at + 1, at + 1 + messageLinesMax)
    .map((text, offset) => ({ number: at + offset + 2, text }));
}

function indentOf(text: string): number {
  return text.length - text.trimStart().length;
}

function assemble(start: RequestLine, content: Content, source: Source | undefined): SavedRequest {
  const version = /^HTTP\/[23]/.test(start.version) ? 'HTTP/1.1' : start.version;
  const head = [`${start.methodAndTarget} ${version}`, ...content.headers];
  const body = content.body.join('\r\n');
  // Only a JSON body can affect the routing of an HTTP request. The size line of a chunk may precede it.
  const [, json = ''] = /^(?:[\da-f]+\r\n)?\s*([{[].*)/is.exec(body) ?? [];
  return version.startsWith('SIP')
    ? { protocol: 'sip', bytes: withLength(head, Buffer.from(body)), source }
    : {
        protocol: 'http',
        bytes: serialize(head, Buffer.from(json)),
        source,
      };
}

/** Makes Content-Length and the body agree: line ends may have changed, or part of the body may be missing. */
function withLength(head: readonly string[], body: Buffer): Buffer {
  const at = head.findIndex((line) => /^(?:content-length|l)[ \t]*:/i.test(line));
  const stated = /:\s*(\d+)\s*$/.exec(head[at] ?? '')?.[1];
  if (stated === undefined) return serialize(head, body);
  const length = Math.min(Number(stated), body.length);
  return serialize(head.with(at, `Content-Length: ${length}`), body.subarray(0, length));
}

function serialize(head: readonly string[], body: Buffer): Buffer {
  const bytes = Buffer.from(`${head.join('\r\n')}\r\n\r\n`);
  return body.length === 0 ? bytes : Buffer.concat([bytes, body]);
}

function packetSource(lines: readonly string[], at: number): Source | undefined {
  for (const line of lines.slice(Math.max(0, at - packetLinesMax), at + 1).toReversed()) {
    for (const pattern of packetSources) {
      const [, address, port] = pattern.exec(line) ?? [];
      if (address !== undefined) return { address, port: Number(port) };
    }
  }
  return undefined;
}

/** Reads the source from the IP and transport layers of the frame that contains the request. */
function treeSource(lines: readonly string[], at: number): Source | undefined {
  const above = lines.slice(0, at);
  const frameStart = above.findLastIndex((line) => /^Frame \d+:/.test(line));
  const frame = above.slice(frameStart + 1);
  const [address, port] = [
    /^Internet Protocol Version \d, Src: (?:\S+ \()?([\da-f]*[:.][\da-f:.]+)[),]/,
    /^(?:User Datagram|Transmission Control) Protocol, Src Port: (?:\S+ \()?(\d+)[),]/,
  ].map((layer) => layer.exec(frame.findLast((line) => layer.test(line)) ?? '')?.[1]);
  return address === undefined || port === undefined ? undefined : { address, port: Number(port) };
}
