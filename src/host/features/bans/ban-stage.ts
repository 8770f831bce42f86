import {
  claimsOf,
  hasCredentials,
  type Claims,
  type Rejection,
} from '../../../protocol/sip/index.ts';
import { followsAnother } from '../../../proxy/sip-proxy/classify.ts';
import { isEmergencyCall } from '../../../proxy/sip-proxy/emergency-call.ts';
import type { SipRequest } from '../../../proxy/sip-proxy/request.ts';
import { setHeader } from '../../../proxy/sip-proxy/rewrite/trusted-headers.ts';
import type { SipStage, Verdict } from '../../../proxy/sip-proxy/stage.ts';
import type { BanScreen } from './ban-list.ts';
import { identityOf, sourceText, type Identity } from './identity.ts';
import { banLimits } from './limits.ts';

/*
 * Bans against password guessing. The servers check the passwords but see only the peers' addresses, so the peers read
 * the verdicts from the responses.
 *
 * 1. The ingress peer matches each request that has credentials with its response (attempts.ts).
 * 2. It writes failures (evidence.ts) and successes (logins.ts) into the shared tables, where those of one source meet.
 * 3. The owner of that shard counts the failures, and publishes a ban to all peers (ban-list.ts).
 * 4. This stage drops the requests that a ban covers. A default ban covers only requests that try a password, and lets
 *    a few of those pass (trickle.ts). On a connection it rejects the others, because nothing is retransmitted there.
 *
 * Anybody can forge an address over UDP, so a failure needs proof that its sender receives at that address. An office
 * shares one address, so a source with successes gets only bans of single accounts, which spare the registered phones.
 */

declare module '../../../proxy/sip-proxy/request.ts' {
  interface RequestContext {
    /** Set for a BYE that passes a ban, and therefore loses its credentials. */
    readonly isBanned?: true;
  }
}

const ambiguous: Rejection = {
  status: 400,
  reason: 'Bad Request - ambiguous credentials',
  cause: 'credentials',
};

export function banStage(bans: BanScreen): SipStage {
  return {
    name: 'bans',
    request: (request) => {
      const isRead = hasCredentials(request.message) && bans.isEnforcedAt(request.arrival.address);
      const claims = isRead ? claimsOf(request.message) : undefined;
      if ((bans.list.isEmpty && isCountable(claims)) || isSpared(request, bans)) return request;
      const verdict = banOf(request, claims && identityOf(request, claims.users), bans);
      if (verdict === undefined && isCountable(claims)) return request;
      if (request.message.method === 'BYE' && isInDialog(request))
        return { ...request, isBanned: true };
      return verdict ?? { kind: 'answer', answer: ambiguous };
    },
    edit: (edits, { message, isBanned }) => {
      if (!isBanned) return;
      for (const name of ['Authorization', 'Proxy-Authorization'])
        setHeader(edits, message, name, undefined);
    },
  };
}

/** Returns a stage that meets the bans without using up an attempt that a default ban allows. */
export function dryBanStage(bans: BanScreen): SipStage {
  const { list } = bans;
  return banStage({
    list: {
      isEmpty: list.isEmpty,
      covering: (...query) => list.covering(...query),
      manualAround: (network) => list.manualAround(network),
      takeTurn: (source, ban, applicant) =>
        list.takeTurn(source, ban, { ...applicant, isDryRun: true }),
    },
    isEnforcedAt: (address) => bans.isEnforcedAt(address),
    isStrict: () => bans.isStrict(),
    isExempt: (address) => bans.isExempt(address),
  });
}

function isCountable(claims: Claims | undefined): boolean {
  return (
    claims === undefined || (!claims.isAmbiguous && claims.nonces.length <= banLimits.noncesMax)
  );
}

/**
 * A ban must not leave a call connected. A guesser can get a stamp too, so an in-dialog request that tries a password
 * meets the automatic bans.
 */
function banOf(
  request: SipRequest,
  identity: Identity | undefined,
  bans: BanScreen,
): Verdict | undefined {
  const { arrival } = request;
  if (!isInDialog(request) && bans.list.manualAround(arrival.address).length > 0)
    return { kind: 'drop', reason: 'banned-manually' };
  const isStrict = bans.isStrict();
  if (identity === undefined && (!isStrict || isInDialog(request) || isEmergencyCall(request)))
    return undefined;
  const source = sourceText(arrival.address);
  const ban = bans.list.covering(source, identity);
  if (ban === undefined || !bans.isEnforcedAt(source)) return undefined;
  const reason = ban.account === undefined ? 'banned-source' : 'banned-account';
  if (isStrict) return { kind: 'drop', reason };
  const applicant = { request, identity: identity!, isEmergency: isEmergencyCall(request) };
  return heldBack(request, reason, bans.list.takeTurn(source, ban, applicant));
}

/** Only a REGISTER gets Retry-After, because a PBX would otherwise withhold all its calls (RFC 3261 section 21.5.4). */
function heldBack(
  { message, arrival }: SipRequest,
  cause: string,
  waitMs: number,
): Verdict | undefined {
  if (waitMs === 0) return undefined;
  if (arrival.transport === 'UDP') return { kind: 'drop', reason: cause };
  const retryAfter = ['Retry-After', String(Math.ceil(waitMs / 1_000))] as const;
  const headers = message.method === 'REGISTER' ? [retryAfter] : [];
  return {
    kind: 'answer',
    answer: { status: 503, reason: 'Too Many Failed Logins', cause, headers },
  };
}

/** A REGISTER belongs to no dialog, whatever its To tag says. */
function isInDialog({ message, recognised }: SipRequest): boolean {
  return (
    message.toTag !== undefined && recognised.stamp !== undefined && message.method !== 'REGISTER'
  );
}

/** A ban must not leave a call ringing, and no server challenges a CANCEL or an ACK (RFC 3261 section 22.1). */
function isSpared({ message, arrival, sender, trunk }: SipRequest, bans: BanScreen): boolean {
  return (
    followsAnother(message) || (sender ?? trunk) !== undefined || bans.isExempt(arrival.address)
  );
}
