/** Matches a Q.850 cause in a Reason header (RFC 3326), other than 42, with which a switch reports its own congestion. */
const calleeCause = /^Reason[ \t]*:[^\r\n]*?Q\.850[ \t]*;[ \t]*cause[ \t]*=[ \t]*(?!42\b)\d/im;

/**
 * Whether a failure response shows that the server has tried the callee, and passes on what a phone or a carrier said.
 * Asterisk and FreeSWITCH report an unreachable callee with 503 and such a cause (RFC 3398 section 8.2.6.1).
 */
export function isCalleeFailure(responseText: string): boolean {
  return calleeCause.test(responseText);
}

/** Returns the URI in the To header, which a request and its responses share. */
export function calleeIn(messageText: string): string {
  return /^(?:To|t)[ \t]*:[^\r\n]*?((?:sips?|tel|urn):[^;>\s]+)/im.exec(messageText)?.[1] ?? '';
}
