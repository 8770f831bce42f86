import type { KeyDigest } from '../../../base/key-digest.ts';
import { own } from '../../../base/own-text.ts';
import { isShortenedDigest, longDigest } from '../../../protocol/ring/index.ts';
import { hasRoom, type SessionStore } from '../../replication/store.ts';
import {
  guestMarkerOf,
  hashOf,
  mayBeSameOwner,
  ownsDigest,
  type SessionLabel,
} from '../session-entries.ts';
import { readLabel } from '../session-label.ts';
import type { Visit } from '../visit.ts';
import type { Claims } from './claims.ts';

/*
 * In a named pool, a digest keeps only 50 bits of a routing key's hash, so two routing keys can have the same digest. The
 * digest finds the instance, and the routing key itself then selects the session.
 *
 * The first routing key owns the session of the short digest. Any other one is a guest, whose session has the long digest
 * with all 128 bits. A guest has rows of its own in a database, and shares the owner's replicated record
 * (`shared-records.ts`). A marker in the owner's row keeps a guest from taking the short digest once the owner is gone.
 */

export interface SessionKeysOptions {
  readonly store: SessionStore;
  readonly count: (reason: string) => void;
}

export class SessionKeys {
  readonly #options: SessionKeysOptions;
  /** Each visit refers to its claims, which therefore last for as long as the module can use one of those sessions. */
  readonly #claims = new Map<KeyDigest, WeakRef<Claims>>();
  readonly #collected = new FinalizationRegistry<KeyDigest>((key) => {
    if (this.#claims.get(key)?.deref() === undefined) this.#claims.delete(key);
  });

  constructor(options: SessionKeysOptions) {
    this.#options = options;
  }

  guestsOf(short: KeyDigest): Iterable<KeyDigest> {
    return this.#claims.get(short)?.deref()?.guests ?? [];
  }

  /** Returns the key of a visit's session. The session of the short digest must have been loaded, if that is possible. */
  select(visit: Visit): KeyDigest {
    const { key, label, copy } = visit;
    if (!mayCollide(visit)) return key;
    const claims = (visit.claims = this.#claimsOf(key));
    const owner = this.#storedOwner(visit) ?? claims.owner ?? {};
    if (ownsDigest(owner, label, () => this.#isGuest(visit))) {
      claims.owner = label;
      return key;
    }
    const long = longDigest(key, hashOf(label)!);
    (claims.guests ??= new Set()).add(long);
    this.#options.count('digest-collision');
    const marker = guestMarkerOf(long);
    if (
      copy?.isLoaded === true &&
      copy.get(marker) === undefined &&
      hasRoom(() => copy.set(marker, '1'))
    )
      claims.marking = copy.lastCommit;
    return long;
  }

  /** Whether the session that a visit began with nothing stored has since turned out to be that of another routing key. */
  isTaken(visit: Visit): boolean {
    return mayCollide(visit) && !mayBeSameOwner(this.#storedOwner(visit) ?? {}, visit.label);
  }

  #isGuest({ key, label, claims, copy }: Visit): boolean {
    const long = longDigest(key, hashOf(label)!);
    const marker = copy?.get(guestMarkerOf(long)) ?? this.#options.store.find(long);
    return marker !== undefined || claims?.guests?.has(long) === true;
  }

  #storedOwner({ key, copy }: Visit): SessionLabel | undefined {
    if (copy !== undefined && namesOwner(copy.label)) return copy.label;
    const label = readLabel(this.#options.store.findUnlessLeft(key));
    return namesOwner(label) ? label : undefined;
  }

  #claimsOf(key: KeyDigest): Claims {
    const known = this.#claims.get(key)?.deref();
    if (known !== undefined) return known;
    const claims = {};
    this.#claims.set(own(key), new WeakRef(claims));
    this.#collected.register(claims, own(key));
    return claims;
  }
}

/** A visit of a dialog or an alarm has no routing key, because it already knows the key of its session. */
function mayCollide({ key, label }: Visit): boolean {
  return (label.name ?? label.hash) !== undefined && isShortenedDigest(key);
}

function namesOwner({ name, hash, isCookie }: SessionLabel): boolean {
  return (name ?? hash) !== undefined || isCookie === true;
}
