/**
 * Decides which identities cross a bridge (RFC 3325). Carriers bill and trace calls by an asserted identity, so only a
 * trusted party may assert one. Only a trusted party may see an identity that its owner has withheld.
 *
 * Trunks and the cluster's own servers and modules are trusted, and so is a party that the module names in `trusted`.
 * Each dialog stores whether its party is trusted, because a response does not show its source.
 */
import { readSource } from '../../../proxy/sip-proxy/rewrite/source-parameter.ts';
import { hasUnverifiedFrom } from '../../../proxy/sip-proxy/rewrite/trusted-headers.ts';
import { canonicalName, type SipMessage } from '../../../protocol/sip/index.ts';
import type { IncomingRequest } from '../incoming-request.ts';
import type { BridgedCall, Side } from '../interface.ts';
import type { Field } from '../messages/content.ts';

/** Whether the two parties of a relayed message are trusted. */
export interface Trust {
  readonly isSenderTrusted: boolean;
  readonly isReceiverTrusted: boolean;
  /** Whether the sender has withheld its identity at the start of the call, which its later messages need not repeat. */
  readonly isSenderPrivate: boolean;
}

/** What a dialog stores about its remote party. An absent member counts as false. */
export interface Party {
  /** True if the party may assert an identity and see a private one. */
  readonly isTrusted?: boolean;
  /** True if the party has withheld its identity in its initial request. */
  readonly isPrivate?: boolean;
  /** True if the party's address is only its own claim, which a trunk must not turn into an asserted identity. */
  readonly isUnverified?: boolean;
}

/** The headers whose receiver believes them because it trusts their sender. */
const assertions: ReadonlySet<string> = new Set([
  'p-asserted-identity', // RFC 3325 section 5
  'p-preferred-identity', // RFC 3325 section 6
  'remote-party-id', // draft-ietf-sip-privacy-04
  'p-charge-info', // RFC 8496
  'p-served-user', // RFC 5502
]);

/** Matches the parameter with which Remote-Party-ID, Diversion (RFC 5806) and History-Info (RFC 7044) withhold a party. */
const privacyParameter = /[;?&]\s*privacy\s*=\s*"?(?:full|name|uri|history)/i;

export const privacyField: Field = ['Privacy', 'id'];

/** RFC 3323 section 4.1.1.3 recommends this From for a caller who withholds their identity. */
const anonymous = '"Anonymous" <sip:anonymous@anonymous.invalid>';

/** Describes the sender of a request. */
export function senderParty({ message, isFromAuthenticated }: IncomingRequest): Party {
  const isTrusted = isFromTrustedSource(message);
  const isUnverified = !isFromAuthenticated && (!isTrusted || hasUnverifiedFrom(message));
  return { isTrusted, isPrivate: isPrivate(message), isUnverified };
}

export function isFromTrustedSource(request: SipMessage): boolean {
  const source = readSource(request);
  return source === undefined || source.trunk !== undefined;
}

/**
 * Returns the parties of a new bridge, with the trust that the module has added.
 * @throws {TypeError} if `trusted` names no party
 */
export function partiesOf(
  { trusted }: Pick<BridgedCall, 'trusted'>,
  caller: Party,
  callee: Party,
): Record<Side, Party> {
  if (![undefined, 'caller', 'callee', 'both'].includes(trusted))
    throw new TypeError(`trusted is ${trusted}; use 'caller', 'callee' or 'both'`);
  const marked = (side: Side, party: Party): Party => {
    const { isTrusted = false, isPrivate = false, isUnverified = false } = party;
    const isNamed = trusted === side || trusted === 'both';
    return { isTrusted: isTrusted || isNamed, isPrivate, isUnverified: isUnverified && !isNamed };
  };
  return { caller: marked('caller', caller), callee: marked('callee', callee) };
}

/** Returns the trust for a message from one party to another. */
export function trustBetween(sender: Party, receiver: Party): Trust {
  return {
    isSenderTrusted: sender.isTrusted === true,
    isReceiverTrusted: receiver.isTrusted === true,
    isSenderPrivate: sender.isPrivate === true,
  };
}

/**
 * Returns the default From for a new leg. A trusted caller may leave a withheld number in From, because it relies on the
 * next hop to hide it. Any other caller has chosen its From, by which a carrier may find its account.
 */
export function shownCaller(from: string, caller: Party, callee: Party): string {
  return caller.isTrusted && caller.isPrivate && !callee.isTrusted ? anonymous : from;
}

/** Removes from the headers of a message the identities that its sender may not assert, or its receiver may not see. */
export function withPermittedIdentities(
  fields: readonly Field[],
  message: SipMessage,
  { isSenderTrusted, isReceiverTrusted, isSenderPrivate }: Trust,
): readonly Field[] {
  if (isSenderTrusted && isReceiverTrusted) return fields;
  const kept = fields.filter(([name, value]) => {
    const canonical = canonicalName(name);
    if (!isSenderTrusted && assertions.has(canonical)) return false;
    if (isReceiverTrusted) return true;
    // The token in Identity contains the caller's number (RFC 8224 section 4.1).
    const namesSender = assertions.has(canonical) || canonical === 'identity';
    return namesSender
      ? !isSenderPrivate && !isPrivate(message)
      : !isPrivateRedirection(canonical, value, message);
  });
  if (asksForPrivacy(message) || !hasPrivateRemoteParty(message)) return kept;
  // Remote-Party-ID was the sender's only request for privacy, and it has been removed.
  return [...kept.filter(([name]) => canonicalName(name) !== 'privacy'), privacyField];
}

/** Returns whether a header shows a redirecting party who has asked for privacy (RFC 5379 section 4.1). */
function isPrivateRedirection(name: string, value: string, message: SipMessage): boolean {
  if (name === 'diversion') return privacyParameter.test(value);
  if (name !== 'history-info') return false;
  return privacyParameter.test(value) || hasPrivacy(message, /\b(?:history|header)\b/i);
}

function isPrivate(message: SipMessage): boolean {
  return asksForPrivacy(message) || hasPrivateRemoteParty(message);
}

/** Carriers withhold a number with `id` (RFC 3325 section 7), or with `header` or `user` (RFC 3323 section 4.2). */
function asksForPrivacy(message: SipMessage): boolean {
  return hasPrivacy(message, /\b(?:id|header|user)\b/i);
}

function hasPrivacy(message: SipMessage, values: RegExp): boolean {
  return message.headers('privacy').some((line) => values.test(line));
}

function hasPrivateRemoteParty(message: SipMessage): boolean {
  return message.headers('remote-party-id').some((line) => privacyParameter.test(line));
}
