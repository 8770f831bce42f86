import { followsAnother } from '../classify.ts';
import { isEmergencyCall } from '../emergency-call.ts';
import type { SipRequest } from '../request.ts';
import type { SipStage } from '../stage.ts';
import { sourceText, type BanScreen } from './ban-list.ts';
import { identityOf } from './identity.ts';
import { covers } from './score.ts';

/*
 * Bans against password guessing. The servers check the passwords but see only the peers' addresses, so the peers read
 * the verdicts from the responses.
 *
 * 1. The ingress peer matches each request that has credentials with its response (attempts.ts).
 * 2. It writes failures and logins into the shared tables, where all evidence about one source meets (evidence.ts).
 * 3. The owner of that shard scores the source (score.ts), and publishes a ban to all peers (ban-list.ts).
 * 4. This stage drops the requests that a ban covers.
 *
 * An office shares one address, and anybody can forge that address over UDP. An automatic ban therefore spares the
 * accounts and phones that have registered from the source.
 */

export function banStage(bans: BanScreen | undefined): SipStage | undefined {
  if (bans === undefined) return undefined;
  return {
    name: 'bans',
    request: (request) => {
      const reason = bans.list.isEmpty ? undefined : banOf(request, bans);
      return reason === undefined || isSpared(request, bans) ? request : { kind: 'drop', reason };
    },
  };
}

function banOf(request: SipRequest, bans: BanScreen): string | undefined {
  const { message, arrival, sender } = request;
  if (sender !== undefined) return undefined;
  if (bans.list.manualAround(arrival.address).length > 0) return 'banned-manually';
  const findings = bans.list.findingsAt(sourceText(arrival.address));
  if (findings.length === 0 || !bans.isAutomatic()) return undefined;
  const identity = identityOf(request);
  // The account of a request without credentials is unknown, and a spared phone needs its challenge.
  const ban = findings.find(
    (it) =>
      it.isEnforced &&
      (identity === undefined
        ? it.account === undefined && !it.hasLogins && !isEmergencyCall(message)
        : covers(it, identity)),
  );
  return ban && (ban.account === undefined ? 'banned-source' : 'banned-account');
}

/** A ban must not leave a call ringing or connected. A REGISTER belongs to no dialog, whatever its To tag says. */
function isSpared({ message, arrival, recognised, trunk }: SipRequest, bans: BanScreen): boolean {
  const isInDialog =
    message.toTag !== undefined && recognised.stamp !== undefined && message.method !== 'REGISTER';
  return (
    isInDialog || followsAnother(message) || trunk !== undefined || bans.isExempt(arrival.address)
  );
}
