import { followsAnother } from '../classify.ts';
import { isEmergencyCall } from '../emergency-call.ts';
import type { PipelineOptions } from '../ports.ts';
import type { SipRequest } from '../request.ts';
import type { SipStage } from '../stage.ts';
import type { BanScreen } from './ban-list.ts';
import { identityOf, sourceText } from './identity.ts';

/*
 * Bans against password guessing. The servers check the passwords but see only the peers' addresses, so the peers read
 * the verdicts from the responses.
 *
 * 1. The ingress peer matches each request that has credentials with its response (attempts.ts).
 * 2. It writes failures (evidence.ts) and successes (logins.ts) into the shared tables, where those of one source meet.
 * 3. The owner of that shard counts the failures, and publishes a ban to all peers (ban-list.ts).
 * 4. This stage drops the requests that a ban covers.
 *
 * Anybody can forge an address over UDP, so a failure needs proof that its sender receives at that address. An office
 * shares one address, so a source with successes gets only bans of single accounts, which spare the registered phones.
 */

export function banStage({ view }: PipelineOptions, bans?: BanScreen): SipStage | undefined {
  if (bans === undefined) return undefined;
  return {
    name: 'bans',
    request: (request) => {
      const reason = bans.list.isEmpty ? undefined : banOf(request, bans, view().level);
      return reason === undefined || isSpared(request, bans) ? request : { kind: 'drop', reason };
    },
  };
}

function banOf(request: SipRequest, bans: BanScreen, level: number): string | undefined {
  const { arrival, sender } = request;
  if (sender !== undefined) return undefined;
  if (bans.list.manualAround(arrival.address).length > 0) return 'banned-manually';
  if (!bans.isAutomatic()) return undefined;
  const identity = identityOf(request, level);
  if (identity === undefined && isEmergencyCall(request)) return undefined;
  const ban = bans.list.covering(sourceText(arrival.address), identity);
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
