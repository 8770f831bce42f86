import { splitList, type SipMessage } from './message.ts';
import { headerParameter, parseNameAddress } from './uri.ts';

/** The Q.850 cause with which a switch reports its own congestion. */
const ownCongestion = 42;

/**
 * Whether a failure response shows that the server has tried the callee, and passes on what a phone or a carrier said.
 * Asterisk and FreeSWITCH report an unreachable callee with 503 and a Q.850 cause (RFC 3326, RFC 3398 section 8.2.6.1).
 */
export function isCalleeFailure(response: SipMessage): boolean {
  return splitList(response.headers('reason').join()).some((reason) => {
    const cause = Number.parseInt(headerParameter(reason, 'cause') ?? '', 10);
    return /^Q\.850\s*;/i.test(reason) && cause >= 0 && cause !== ownCongestion;
  });
}

/** Returns the URI in a To header without its parameters. A request and its responses share it. */
export function calleeIn(to = ''): string {
  return parseNameAddress(to)?.uri.split(';', 1)[0] ?? '';
}
