/** Reads the formats that have one request on each line: web access logs, and lists of URLs and SIP URIs. */
import { isIP } from 'node:net';
import { plainAddress } from '../../../base/network.ts';
import { plainRequest } from '../../../observability/diagnostics/explain/index.ts';
import type { Recorded } from './recorded.ts';

const quoted = String.raw`"([^"\\]*(?:\\.[^"\\]*)*)"`;
/** Matches the time, request line, status and size, and the Referer and User-Agent of the combined format. */
const logEntry = new RegExp(
  String.raw` \[\d[^\]]{8,40}\] ${quoted} (?:\d{3}|-) \S+(?: ${quoted} ${quoted})?`,
  'u',
);
/** HAProxy's CLF has two empty texts in place of Referer and User-Agent, and then the client's port and the milliseconds. */
const haproxyClfEnd = /^ \d+ \d{3} "/u;
/** Matches the client and the request line of HAProxy's `option httplog` and `option httpslog`. */
const haproxyEntry =
  /(?:^| )(\S+):\d+ \[\d[^\]]{8,40}\] \S+ \S+ (?:[+-]?\d+\/){4}\+?\d+ [^"]*"([^"]*)"/u;
/** Matches an entry that ends within its request line, as HAProxy's do at 1,024 bytes. */
const cutEntry = /\[\d[^\]]{8,40}\] [^"]*"[A-Z]+ [^"]*$/u;
const cutReason = 'the log entry is cut off; in HAProxy, raise "len" in the "log" line';
const requestLine = /^(\S+) (\S+) HTTP\/\d(?:\.\d)?$/u;
/** A single letter is not a host, but the flag in the prefix "stdout F" of a Kubernetes container log. */
const virtualHost = /^(?:[a-z\d][\w.-]+|\[[\da-f:]+\])(?::\d+)?$/iu;
/** Matches the start of nearly all entries: one client without an identity or a user. */
const anonymousClient = /^([^\s,]+) - -$/u;
const escapedControls: Readonly<Record<string, string>> = { t: '\t', n: ' ', r: ' ' };

/** The parts of a request that a line of a web server's log has. */
interface Logged {
  readonly request: string;
  readonly clientHost: string | undefined;
  readonly host?: string | undefined;
  readonly referer?: string | undefined;
  readonly agent?: string | undefined;
}

/**
 * Reads a line in the common, combined, vhost-combined or HAProxy log format.
 *
 * @returns the request; a string that says why the entry has none; or undefined if the line is not a log entry
 */
export function loggedRequest(line: string): Recorded | string | undefined {
  // Every format has a time in brackets. This test spares the lines of a capture the expressions.
  if (!line.includes('] ')) return undefined;
  const logged = commonEntry(line) ?? httplogEntry(line);
  if (logged === undefined) return cutEntry.test(line) ? cutReason : undefined;
  const { request, clientHost, referer, agent } = logged;
  const start = requestLine.exec(request);
  if (start === null) return 'the log entry has no valid request line';
  const [method, target] = [start[1]!, start[2]!];
  const host = /^https?:\/\/([^/?]+)/iu.exec(target)?.[1] ?? logged.host;
  const knownHeaders: string[] = [];
  const field = (name: string, value: string | undefined): string => {
    if (value === undefined) return '';
    knownHeaders.push(name);
    return value === '-' ? '' : `${name}: ${wireText(value)}\r\n`;
  };
  const fields = field('host', host) + field('referer', referer) + field('user-agent', agent);
  const placeholder = host === undefined ? 'host: unknown.invalid\r\n' : '';
  const head = `${method} ${wireText(target)} HTTP/1.1\r\n${fields}${placeholder}\r\n`;
  return { protocol: 'http', bytes: Buffer.from(head, 'latin1'), clientHost, knownHeaders };
}

function commonEntry(line: string): Logged | undefined {
  const entry = line.includes('] "') ? logEntry.exec(line) : null;
  if (entry === null) return undefined;
  const { clientHost, host } = addressesOf(line.slice(0, entry.index));
  return haproxyClfEnd.test(line.slice(entry.index + entry[0].length))
    ? { clientHost, host, request: fromHaproxy(entry[1]!) }
    : { clientHost, host, request: entry[1]!, referer: entry[2], agent: entry[3] };
}

function httplogEntry(line: string): Logged | undefined {
  const [, client = '', request] = haproxyEntry.exec(line) ?? [];
  if (request === undefined) return undefined;
  return { request: fromHaproxy(request), clientHost: addressIn(client) };
}

/** Rewrites HAProxy's escapes, such as `#22`, as those of Apache and nginx. HAProxy does not escape a backslash. */
function fromHaproxy(logged: string): string {
  return logged.replaceAll('\\', '\\\\').replaceAll(/#(?=[\dA-F]{2})/gu, '\\x');
}

/** A peer shows the rules an IPv4 client of a dual-stack socket by its IPv4 address. */
function addressIn(field = ''): string | undefined {
  return isIP(field) === 0 ? undefined : plainAddress(field);
}

/** Reads the fields before the time: any prefix, an optional virtual host, the client, its identity and its user. */
function addressesOf(start: string): Pick<Logged, 'clientHost' | 'host'> {
  const client = anonymousClient.exec(start)?.[1];
  if (client !== undefined) return { clientHost: addressIn(client) };
  // X-Forwarded-For may stand for the client. Its list begins with the client, and the proxies follow.
  const fields = start.trim().replaceAll(', ', ',').split(' ');
  // The client is found by its form, because a user name may contain spaces. Some servers log its host name instead.
  const addressAt = fields
    .slice(0, -2)
    .findLastIndex((field) => isIP(field.split(',').at(-1)!) !== 0);
  const before = fields[addressAt < 0 ? fields.length - 4 : addressAt - 1] ?? '';
  return {
    clientHost: addressIn(fields[addressAt]?.split(',')[0]),
    // Browsers leave the default ports out of Host.
    host: virtualHost.test(before) ? before.replace(/:(?:80|443)$/u, '') : undefined,
  };
}

/** Undoes the escapes of Apache and nginx, and returns one character for each byte. */
function wireText(logged: string): string {
  if (!/[^ -[\]-~]/u.test(logged)) return logged;
  return Buffer.from(logged)
    .toString('latin1')
    .replaceAll(/\\(x[\da-f]{2}|.)/giu, (_, code: string) =>
      code.length === 1
        ? (escapedControls[code] ?? code)
        : String.fromCharCode(Number.parseInt(code.slice(1), 16)),
    );
}

/** Reads a line that consists of a URL, a path or a SIP URI, with an optional method. */
export function listedRequest(line: string): Recorded | undefined {
  // Binary data has many short lines that start with a slash.
  if (/[\p{Cc}\uFFFD]/u.test(line.trim())) return undefined;
  const head = plainRequest(line)?.split('\n');
  if (head === undefined) return undefined;
  const request = { bytes: Buffer.from(`${head.join('\r\n')}\r\n\r\n`), clientHost: undefined };
  if (head[0]!.endsWith('SIP/2.0')) {
    const from = head[0]!.startsWith('REGISTER ') ? ['from', 'f'] : [];
    return { ...request, protocol: 'sip', knownHeaders: ['to', 't', ...from] };
  }
  const hasHost = /^[^/]*:\/\//u.test(line);
  return { ...request, protocol: 'http', knownHeaders: hasHost ? ['host', 'upgrade'] : [] };
}
