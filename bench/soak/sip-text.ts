/** Returns the values of a header, which must have its long name. */
export function headers(message: string, name: string): string[] {
  return message
    .split('\r\n')
    .filter((line) => line.startsWith(`${name}:`))
    .flatMap((line) => line.slice(name.length + 1).split(','))
    .map((value) => value.trim());
}

export function header(message: string, name: string): string {
  return headers(message, name)[0] ?? '';
}

/** Returns the URI between the angle brackets of a header value. */
export function uriOf(value: string): string {
  return value.slice(value.indexOf('<') + 1, value.indexOf('>'));
}

/** Returns the length of the first message of a stream, or Infinity if its headers are incomplete. */
export function messageLength(stream: string): number {
  const end = stream.indexOf('\r\n\r\n');
  return end < 0 ? Infinity : end + 4 + Number(header(stream.slice(0, end), 'Content-Length'));
}

export const sdp =
  'v=0\r\no=- 1 1 IN IP4 127.0.0.1\r\ns=-\r\nc=IN IP4 127.0.0.1\r\nt=0 0\r\nm=audio 9 RTP/AVP 0\r\n';

export function serialize(lines: readonly string[], body = ''): string {
  const type = body === '' ? [] : ['Content-Type: application/sdp'];
  return [...lines, ...type, `Content-Length: ${body.length}`, '', body].join('\r\n');
}

export function responseTo(request: string, status: number, more: readonly string[] = []): string {
  const to = header(request, 'To');
  return serialize(
    [
      `SIP/2.0 ${status} Status`,
      ...['Via', 'Record-Route', 'From', 'Call-ID', 'CSeq'].flatMap((name) =>
        headers(request, name).map((value) => `${name}: ${value}`),
      ),
      `To: ${to}${to.includes(';tag=') ? '' : ';tag=callee'}`,
      ...more,
    ],
    status === 200 && request.startsWith('INVITE') ? sdp : '',
  );
}
