/** The messages of the instruction count and of the interfaces. They are those of load/sip-load.c and the nginx origin. */
import { hash } from 'node:crypto';

export interface Dialog {
  readonly callId: string;
  readonly fromTag: string;
  readonly callerPort: number;
  readonly proxyPort: number;
  readonly isTls?: boolean;
  /** The user that is called. The default is `service`. */
  readonly callee?: string;
}

const realm = 'bench.invalid';
const sdp =
  'v=0\r\no=bench 1 1 IN IP4 127.0.0.1\r\ns=-\r\nc=IN IP4 127.0.0.1\r\nt=0 0\r\n' +
  'm=audio 6000 RTP/AVP 0 8\r\na=rtpmap:0 PCMU/8000\r\na=rtpmap:8 PCMA/8000\r\n';
const withSdp = (body: string): string[] => [
  'Content-Type: application/sdp',
  `Content-Length: ${body.length}`,
  '',
  body,
];
const withoutBody = ['Content-Length: 0', '', ''];

function valuesOf(message: string, header: string): string[] {
  return message
    .split('\r\n')
    .filter((line) => line.startsWith(`${header}: `))
    .map((line) => line.slice(header.length + 2));
}

function requestHeaders(dialog: Dialog, method: string, uri: string, toTag: string): string[] {
  const { callId, fromTag, callerPort, proxyPort } = dialog;
  const sequence = method === 'BYE' ? 2 : 1;
  return [
    `${method} ${uri} SIP/2.0`,
    `Via: SIP/2.0/${dialog.isTls === true ? 'TLS' : 'UDP'} 127.0.0.1:${callerPort};branch=z9hG4bK-${callId.slice(0, 8)}-${method}${sequence}`,
    'Max-Forwards: 70',
    `From: caller <sip:caller@127.0.0.1:${callerPort}>;tag=${fromTag}`,
    `To: service <sip:${dialog.callee ?? 'service'}@127.0.0.1:${proxyPort}>${toTag}`,
    `Call-ID: ${callId}`,
    `CSeq: ${sequence} ${method}`,
  ];
}

export function invite(dialog: Dialog): string {
  return [
    ...requestHeaders(
      dialog,
      'INVITE',
      `sip:${dialog.callee ?? 'service'}@127.0.0.1:${dialog.proxyPort}`,
      '',
    ),
    `Contact: <sip:caller@127.0.0.1:${dialog.callerPort}${dialog.isTls === true ? ';transport=tls' : ''}>`,
    'Subject: Measurement',
    ...withSdp(sdp),
  ].join('\r\n');
}

/** Builds an in-dialog request from the 200 to the INVITE. The caller reverses the route set (RFC 3261 section 12.1.2). */
export function inDialog(dialog: Dialog, method: 'ACK' | 'BYE', response: string): string {
  const target = valuesOf(response, 'Contact').join().slice(1, -1);
  const routes = valuesOf(response, 'Record-Route').reverse();
  const toTag = /;tag=[^;]+/.exec(valuesOf(response, 'To').join())?.[0] ?? '';
  return [
    ...requestHeaders(dialog, method, target, toTag),
    ...routes.map((route) => `Route: ${route}`),
    ...withoutBody,
  ].join('\r\n');
}

/**
 * Builds a REGISTER of the user that `fromTag` names. All of a user's requests have the same From, and so the same routing key.
 * @param challenge the 401 that the request responds to
 */
export function register(
  { callId, fromTag: user, callerPort }: Dialog,
  challenge?: string,
): string {
  const sequence = challenge === undefined ? 1 : 2;
  return [
    `REGISTER sip:${realm} SIP/2.0`,
    `Via: SIP/2.0/UDP 127.0.0.1:${callerPort};branch=z9hG4bK-${callId.slice(0, 8)}-REGISTER${sequence}`,
    'Max-Forwards: 70',
    `From: <sip:${user}@${realm}>;tag=${user}`,
    `To: <sip:${user}@${realm}>`,
    `Call-ID: ${callId}`,
    `CSeq: ${sequence} REGISTER`,
    `Contact: <sip:${user}@127.0.0.1:5999>`,
    ...(challenge === undefined ? [] : [authorization(user, callId.slice(0, 8), challenge)]),
    ...withoutBody,
  ].join('\r\n');
}

/** Computes the digest of RFC 7616 section 3.4.1, with MD5. */
function authorization(user: string, cnonce: string, challenge: string): string {
  const md5 = (...parts: string[]): string => hash('md5', parts.join(':'));
  const nonce = /\bnonce="([^"]+)"/.exec(challenge)?.[1] ?? '';
  const [uri, count] = [`sip:${realm}`, '00000001'];
  const response = md5(
    md5(user, realm, 'secret'),
    nonce,
    count,
    cnonce,
    'auth',
    md5('REGISTER', uri),
  );
  const quoted = Object.entries({ username: user, realm, nonce, uri, cnonce, response }).map(
    ([name, value]) => `${name}="${value}"`,
  );
  return `Authorization: Digest ${quoted.join(', ')}, algorithm=MD5, qop=auth, nc=${count}`;
}

/** Builds the callee's 200. */
export function sipOk(request: string, calleePort: number): string {
  const isInvite = request.startsWith('INVITE ');
  const copied = request
    .split('\r\n')
    .filter(
      (line) =>
        /^(Via|From|To|Call-ID|CSeq): /.test(line) ||
        (isInvite && line.startsWith('Record-Route: ')),
    )
    .map((line) => (isInvite && line.startsWith('To: ') ? `${line};tag=callee` : line));
  return [
    'SIP/2.0 200 OK',
    ...copied,
    `Contact: <sip:service@127.0.0.1:${calleePort}>`,
    ...(isInvite ? withSdp(sdp) : withoutBody),
  ].join('\r\n');
}

/** Identifies a SIP message within a batch, for example "200 1 INVITE a@b" or "BYE 2 BYE a@b". */
export function sipLabel(message: string): string {
  const [first, second] = message.split(' ', 2);
  const kind = first === 'SIP/2.0' ? second : first;
  return [kind, ...valuesOf(message, 'CSeq'), ...valuesOf(message, 'Call-ID')].join(' ');
}

export function httpRequest(user: string): string {
  return `GET /call?user=${user} HTTP/1.1\r\nHost: bench.invalid\r\nUser-Agent: bench\r\nAccept: */*\r\n\r\n`;
}

export function httpPost(target: string, body: string): string {
  return `POST ${target} HTTP/1.1\r\nHost: bench.invalid\r\nUser-Agent: bench\r\nAccept: */*\r\nContent-Length: ${body.length}\r\n\r\n${body}`;
}

/** Builds the origin's response. Its body names the user, so the client can check that the response is its own. */
export function httpOk(user: string): string {
  const body = `hello, ${user}\n`;
  return [
    'HTTP/1.1 200 OK',
    'Server: nginx',
    'Date: Fri, 15 Jan 2027 08:00:00 GMT',
    'Content-Type: text/plain',
    `Content-Length: ${body.length}`,
    'Connection: keep-alive',
    '',
    body,
  ].join('\r\n');
}

const lastChunk = '\r\n0\r\n\r\n';

/** Returns the length of the first HTTP message in the text, or undefined while that message is incomplete. */
export function httpMessageLength(text: string): number | undefined {
  const end = text.indexOf('\r\n\r\n');
  if (end < 0) return undefined;
  const head = text.slice(0, end);
  if (/^transfer-encoding: chunked/im.test(head)) {
    // No body of a benchmark contains a line break followed by a zero.
    const last = text.indexOf(lastChunk, end);
    return last < 0 ? undefined : last + lastChunk.length;
  }
  const length = end + 4 + Number(/^content-length: (\d+)/im.exec(head)?.[1] ?? 0);
  return length <= text.length ? length : undefined;
}

/** Identifies an HTTP message within a batch, for example "GET user7" or "200 user7", or "200 3" for a result. */
export function httpLabel(message: string): string {
  const [first = '', second = ''] = message.split(' ', 2);
  const user = /(?:\?user=|\r\n\r\nhello, |\{"result":)(\w+)/.exec(message)?.[1] ?? '';
  return `${first.startsWith('HTTP/') ? second : first} ${user}`;
}

/** Returns the number in a 200 response of peers/interfaces.mjs, or NaN. */
export function resultOf(response: string): number {
  return response.startsWith('HTTP/1.1 200 ')
    ? Number(/\{"result":(\d+)\}/.exec(response)?.[1])
    : NaN;
}

/** Frames a gRPC message of this size. */
export function grpcMessage(bytes: number): Buffer {
  const frame = Buffer.alloc(5 + bytes);
  frame.writeUInt32BE(bytes, 1);
  return frame;
}

/** Returns the arrivals in the order of `expected`. Throws if one is missing, duplicated or unexpected. */
export function matchArrivals<Arrival extends { readonly label: string }>(
  expected: readonly string[],
  arrivals: readonly Arrival[],
): Arrival[] {
  const missing = new Set(expected);
  for (const { label } of arrivals) {
    if (!missing.delete(label)) {
      throw new Error(
        `received the unexpected or duplicate message "${label}"; expected "${expected[0] ?? ''}" and similar`,
      );
    }
  }
  const [first] = missing;
  if (first !== undefined) {
    throw new Error(
      `${missing.size} of ${expected.length} messages did not arrive, for example "${first}"`,
    );
  }
  const byLabel = new Map(arrivals.map((arrival) => [arrival.label, arrival]));
  return expected.map((label) => byLabel.get(label)!);
}
