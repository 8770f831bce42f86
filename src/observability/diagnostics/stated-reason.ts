import type { Rejection, SipMessage } from '../../protocol/sip/index.ts';

export const reasonLimits = {
  /** The most UTF-8 bytes of a reason phrase, or of all values of Reason or Warning. A longer text ends in an ellipsis. */
  textBytesMax: 160,
} as const;

/** The sender's own words on why a request has failed. They are short and printable, and share no memory with their message. */
export interface StatedReason {
  readonly reasonPhrase?: string;
  /** The values of Reason (RFC 3326). */
  readonly reasonHeader?: string;
  /** The values of Warning (RFC 3261 section 20.43). */
  readonly warning?: string;
}

/** The length of `SIP/2.0 403 `, which precedes the reason phrase. */
const phraseStart = 12;
const ellipsis = '…';
const scratch = Buffer.alloc(reasonLimits.textBytesMax);
const encoder = new TextEncoder();

export function reasonOfResponse(response: SipMessage): StatedReason {
  const phrase = response.bytes.toString('utf8', phraseStart, response.headersStart);
  return stated(phrase, response.headers('reason'), response.headers('warning'));
}

/** Returns the reason in a response that the peer creates itself. */
export function reasonOfRejection({ reason, headers = [] }: Rejection): StatedReason {
  const valuesOf = (wanted: string): string[] =>
    headers.filter(([name]) => name.toLowerCase() === wanted).map(([, value]) => value);
  return stated(reason, valuesOf('reason'), valuesOf('warning'));
}

/** Returns the Reason of a BYE or CANCEL. It is undefined for other requests, and without that header. */
export function reasonOfEnding(request: SipMessage): string | undefined {
  if (request.method !== 'BYE' && request.method !== 'CANCEL') return undefined;
  const values = request.headers('reason');
  return values.length === 0 ? undefined : shown(values.join(', ')) || undefined;
}

function stated(phrase: string, reasons: string[], warnings: string[]): StatedReason {
  const reasonPhrase = shown(phrase);
  const reasonHeader = shown(reasons.join(', '));
  const warning = shown(warnings.join(', '));
  return {
    ...(reasonPhrase !== '' && { reasonPhrase }),
    ...(reasonHeader !== '' && { reasonHeader }),
    ...(warning !== '' && { warning }),
  };
}

/** Returns a bounded copy of a text, without the characters that could control a terminal or begin a line of a log. */
function shown(text: string): string {
  if (text === '') return text;
  const start = text.slice(0, 2 * scratch.length);
  const printable = start.replace(/[\p{C}\p{Zl}\p{Zp}]+/gu, ' ').trim();
  const { read, written } = encoder.encodeInto(printable, scratch);
  if (read === printable.length && start === text) return scratch.toString('utf8', 0, written);
  const kept = encoder.encodeInto(printable, scratch.subarray(Buffer.byteLength(ellipsis)));
  return Buffer.from(printable.slice(0, kept.read) + ellipsis).toString();
}
