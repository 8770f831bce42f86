/** Reads the lines of a peer's own access log. */
import { z } from 'zod';
import type { Entry } from './recorded.ts';

/** The log marks a shortened text with an ellipsis, and the rules must not take that for the real value. */
const text = z.string().regex(/^[^\r\n]*(?<!…)$/u);
const optionalText = text.optional().catch(undefined);

const logLine = z.discriminatedUnion('type', [
  z.object({
    type: z.literal('http'),
    method: text,
    host: text,
    path: text,
    client: text,
    userAgent: z.string().optional(),
  }),
  z.object({
    type: z.literal('sip'),
    method: text,
    uri: text.min(1),
    from: text,
    to: text,
    callId: text,
    direction: text,
    source: optionalText,
    reason: optionalText,
  }),
]);

type LogLine<Type> = Extract<z.infer<typeof logLine>, { type: Type }>;

const typeMember = /"type": ?"(?:http|sip)"/u;

/** The log has no To tag, so an in-dialog request is known by its method, or by a route that only a dialog has. */
const dialogMethods: ReadonlySet<string> = new Set(['BYE', 'INFO', 'PRACK', 'UPDATE']);
const dialogReasons: ReadonlySet<string | undefined> = new Set(['flow', 'stamp', 'stamp-key']);

/** Returns undefined if the line is not from the access log of a peer. */
export function ownLogEntry(line: string): Entry | undefined {
  if (!typeMember.test(line) || !line.includes('"time":')) return undefined;
  // A prefix, such as that of `journalctl`, may precede the record.
  const { data } = logLine.safeParse(parsed(line.slice(line.indexOf('{"'))));
  if (data === undefined) return 'the log entry has no complete request';
  return data.type === 'http' ? httpEntry(data) : sipEntry(data);
}

function parsed(json: string): unknown {
  try {
    return JSON.parse(json);
  } catch {
    return undefined;
  }
}

function httpEntry({ method, host, path, client, userAgent }: LogLine<'http'>): Entry {
  const agent = optionalText.parse(userAgent);
  const lines = [`${method} ${path} HTTP/1.1`, `Host: ${host}`];
  if (agent !== undefined) lines.push(`User-Agent: ${agent}`);
  return {
    protocol: 'http',
    // The peer logs one character for each byte of an HTTP request.
    bytes: Buffer.from(headOf(lines), 'latin1'),
    clientHost: client,
    knownHeaders: agent === userAgent ? ['host', 'user-agent'] : ['host'],
    isShortened: true,
  };
}

function sipEntry(line: LogLine<'sip'>): Entry {
  const { method, uri, from, to, callId, direction, source, reason } = line;
  if (dialogMethods.has(method) || dialogReasons.has(reason)) return { skipped: 'inDialog' };
  if (direction === 'outgoing' || source === undefined) return { skipped: 'outgoing' };
  const lines = [
    `${method} ${uri} SIP/2.0`,
    `From: <${from}>`,
    `To: <${to}>`,
    `Call-ID: ${callId}`,
  ];
  return {
    protocol: 'sip',
    bytes: Buffer.from(headOf(lines)),
    clientHost: source.replaceAll(/^\[|\]?:\d+$/gu, ''),
    knownHeaders: ['from', 'f', 'to', 't', 'call-id', 'i'],
    isShortened: true,
  };
}

function headOf(lines: readonly string[]): string {
  return `${lines.join('\r\n')}\r\n\r\n`;
}
