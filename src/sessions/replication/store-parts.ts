import type { KeyDigest } from '../../base/key-digest.ts';
import type { Admission } from './admission.ts';
import type { CrashGuard } from './crash-guard.ts';
import type { Departures } from './departures.ts';
import type { Ownership } from './diverged-copies.ts';
import type { SessionPorts } from './ports.ts';
import type { Reachability } from './reachability.ts';
import type { SessionRecord } from './record.ts';
import type { Replicator } from './replicator.ts';
import type { RoleCheck } from './role-check.ts';
import type { SessionHandover } from './session-handover.ts';
import type { SessionActivity, SessionOwner } from './store.ts';

/** The parts that exist only once an application has attached itself. Only a module has the last two. */
export interface Attached {
  owner?: SessionOwner;
  activity?: SessionActivity;
  handover?: SessionHandover;
}

/** The state and the services that the files of the replicated store share. */
export interface StoreParts {
  readonly ports: SessionPorts;
  readonly records: Map<KeyDigest, SessionRecord>;
  readonly admission: Admission;
  readonly crashGuard: CrashGuard;
  readonly departures: Departures;
  readonly reachability: Reachability;
  readonly replicator: Replicator;
  readonly roles: RoleCheck;
  readonly attached: Readonly<Attached>;
}

export function ownershipOf({ attached }: StoreParts, key: KeyDigest): Ownership | undefined {
  return attached.owner?.ownershipOf?.(key);
}
