/*
 * The header fields whose values differ between a server and a carrier. A field that is missing here reaches the other side
 * as its sender wrote it. The Request-URI, From, To and CSeq identify a transaction or a dialog, so the peer also restores
 * them (translation.ts).
 */

/** The fields that name a party by a URI, and whether its number has the trunk's `callerFormat` or its `format`. */
export const partyFields = {
  'p-asserted-identity': 'callerFormat', // RFC 3325 section 9.1
  'p-preferred-identity': 'callerFormat', // RFC 3325 section 9.2
  'remote-party-id': 'callerFormat', // draft-ietf-sip-privacy-04
  diversion: 'callerFormat', // RFC 5806
  'referred-by': 'callerFormat', // RFC 3892
  'reply-to': 'callerFormat', // RFC 3261 section 20.31
  'p-charge-info': 'callerFormat', // RFC 8496
  'p-served-user': 'callerFormat', // RFC 5502
  'history-info': 'format', // RFC 7044
  'p-called-party-id': 'format', // RFC 7315 section 4.2
  'refer-to': 'format', // RFC 3515 section 2.1
} as const;

/** In a redirection, Contact names the new callee (RFC 3261 section 21.3). */
export const redirectionFields = { ...partyFields, contact: 'format' } as const;

/** The fields that name another request by its CSeq number, by the method that has them. The pattern matches that number. */
export const sequenceFields: Readonly<Record<string, readonly [name: string, number: RegExp]>> = {
  // RFC 3262 section 7.2: the INVITE whose response is acknowledged.
  PRACK: ['rack', /(?<=^\d+\s+)\d{1,10}(?=\s)/u],
  // RFC 3515 section 2.4.6: the REFER that has created the subscription.
  NOTIFY: ['event', /(?<=^refer\s*(?:;.*)?;\s*id\s*=\s*)\d{1,10}(?=\s*(?:;|$))/iu],
  SUBSCRIBE: ['event', /(?<=^refer\s*(?:;.*)?;\s*id\s*=\s*)\d{1,10}(?=\s*(?:;|$))/iu],
};
