import { Edits, HeaderId, type SipMessage } from '../../protocol/sip/index.ts';

/* Finds and replaces the SDP in the body of a SIP message. All text is latin1, so that other parts keep their bytes. */

/** The range of the SDP in a body. In a multipart body, the headers of its part lie between `headStart` and `start`. */
interface SdpRange {
  readonly headStart: number;
  readonly start: number;
  readonly end: number;
}

/** Returns the SDP of a message with CRLF after each line, or undefined if the message describes no media stream. */
export function sdpOf(message: SipMessage): string | undefined {
  if (message.bodyStart >= message.bytes.length) return undefined;
  const body = message.body.toString('latin1');
  const range = findSdp(message, body);
  const text = range === undefined ? '' : body.slice(range.start, range.end);
  // Third-party call control may offer a session without streams (RFC 3725 section 4.4).
  if (!/^m=/mu.test(text)) return undefined;
  return `${text
    .split(/[\r\n\0]+/u)
    .filter((line) => line.trim() !== '')
    .join('\r\n')}\r\n`;
}

/** Returns the bytes of a message with another SDP, and with the edits of its headers. */
export function withSdp(message: SipMessage, sdp: string, edits = new Edits(message)): Buffer {
  const old = message.body.toString('latin1');
  const range = findSdp(message, old);
  if (range === undefined) return edits.toBuffer();
  const { headStart, start, end } = range;
  const partHead = old
    .slice(headStart, start)
    .replace(/^(content-length[ \t]*:).*/imu, `$1 ${sdp.length}`);
  const body = old.slice(0, headStart) + partHead + sdp + old.slice(end);
  const line = message.line(HeaderId.contentLength);
  if (line >= 0)
    edits.replace(message.valueStart(line), message.valueEnd(line), String(body.length));
  return Buffer.concat([edits.toBuffer().subarray(0, -old.length), Buffer.from(body, 'latin1')]);
}

function findSdp(message: SipMessage, body: string): SdpRange | undefined {
  if (body === '') return undefined;
  const type = message.first(HeaderId.contentType);
  if (/^application\s*\/\s*sdp\b/iu.test(type)) return { headStart: 0, start: 0, end: body.length };
  if (!/^multipart\s*\//iu.test(type)) return undefined;
  // No line of an SDP begins with two hyphens, so any such line serves as a boundary, also of a nested part (RFC 2046 section 5.1.1).
  let headStart = 0;
  for (const part of body.split(/(?=\r\n--|(?<!\r)\n--)/u)) {
    const gap = /\n\r?\n/u.exec(part);
    const head = gap === null ? '' : part.slice(0, gap.index + gap[0].length);
    if (isSessionPart(head))
      return { headStart, start: headStart + head.length, end: headStart + part.length };
    headStart += part.length;
  }
  return undefined;
}

/** An early session (RFC 3959) has an offer and an answer of its own. */
function isSessionPart(head: string): boolean {
  return (
    /^(?:content-type|c)[ \t]*:\s*application\/sdp\b/imu.test(head) && !/early-session/iu.test(head)
  );
}
