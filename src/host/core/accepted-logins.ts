import { LimitedLog } from '../../base/limited-log.ts';
import { globalShard } from '../../cluster/tables/index.ts';
import type { SipEvents } from '../../proxy/sip-proxy/events.ts';
import type { TrunkLogins } from '../../proxy/sip-proxy/ports.ts';
import { loginLimits } from '../../proxy/sip-proxy/trunks/accept/limits.ts';
import { assignmentKey } from '../../protocol/sip/index.ts';
import type { ClusterNode } from './cluster-node.ts';
import type { Feature } from '../features/feature.ts';

/** Connects the trunks that log in to the rest of the peer; `accept-stage.ts` has the overview. */
export function acceptedLogins({ tables, membership, world }: ClusterNode): Feature {
  const { clock, counters } = world;
  const log = new LimitedLog(world.log, clock.now);
  const invites = tables.define<string>({
    name: 'trunk-invites',
    entriesMax: loginLimits.invitesMax,
    onEvicted: () => counters.count('trunk_logins', 'invites-full'),
    lifeMs: () => loginLimits.inviteMs,
    merge: (known, other) => (other > known ? other : known),
  });
  const trunkLogins: TrunkLogins = {
    unixMs: clock.unixMs,
    clocksAheadMs: () => membership.clocks.aheadMs.values(),
    share: (invite, trunk) => invites.merge(globalShard, assignmentKey(invite), trunk),
    trunkOf: (request) => invites.get(globalShard, assignmentKey(request)),
  };
  // An unknown user is not logged, because it may be a password in the wrong field.
  const passwordChecked: SipEvents['passwordChecked'] = ({ arrival }, isRight, trunkLogin) => {
    if (isRight || trunkLogin === undefined) return;
    const { trunk } = trunkLogin;
    log.warn(
      { trunk, address: arrival.address },
      trunk === undefined
        ? 'a trunk login has a user that no trunk accepts on this listener; if the source is your carrier, compare its user with accept.user'
        : 'a trunk login has a wrong password; if the source is your carrier, compare its password with accept.password',
    );
  };
  return { services: { trunkLogins }, observers: [{ passwordChecked }] };
}
