import type { Counters } from '../../base/counters.ts';
import type { KeyDigest } from '../../base/key-digest.ts';
import { globalShard, type SharedTable, type SharedTables } from '../tables/index.ts';
import type { HoldBasis } from '../messages/index.ts';
import { isSameHold } from './holds.ts';
import type { Activity } from './instance-keys.ts';
import type { KeyOverrides, Lease } from './key-overrides.ts';
import { leaseLimits, registrationLimits } from './limits.ts';
import type { Registration } from './registrations.ts';

/** Calls and connections are published apart, because connections may have to ignore the calls. */
export type ActivityKind = 'calls' | 'connections';

type ActiveEntry = readonly [basis: HoldBasis, sinceUnixMs: number, isRinging: boolean];
type LeaseEntry = readonly [instance: string, sinceUnixMs: number, lifeMs: number];
type RegistrationEntry = readonly [
  instance: string,
  atUnixMs: number,
  expiresSeconds: number,
  soleClient: string,
  /** The age of the registration when it was published. */
  ageMs?: number,
];

export interface PublishedKeysParts {
  readonly tables: SharedTables;
  readonly keyOverrides: KeyOverrides;
  readonly counters: Counters;
  readonly now: () => number;
  readonly onChange: (digest: KeyDigest) => void;
}

/** The reporter of a hold that comes from the global shard. */
const reporter = '';

/** The routing keys that are in use away from the ring's choice. Every peer has them, and copies them into `KeyOverrides`. */
export class PublishedKeys {
  readonly #parts: PublishedKeysParts;
  readonly #active: SharedTable<ActiveEntry>;
  readonly #leases: SharedTable<LeaseEntry>;
  readonly #registrations: SharedTable<RegistrationEntry>;

  constructor(parts: PublishedKeysParts) {
    const { tables, counters } = parts;
    this.#parts = parts;
    const limit = {
      entriesMax: leaseLimits.leasesMax,
      onEvicted: (): void => counters.count('claims', 'full'),
    };
    this.#active = tables.define<ActiveEntry>({
      name: 'active-keys',
      ...limit,
      lifeMs: () => leaseLimits.lifeMs,
      onChange: ({ key, value }) => this.#copyActivity(key, value),
    });
    this.#leases = tables.define<LeaseEntry>({
      name: 'leases',
      ...limit,
      lifeMs: ([, , lifeMs]) => lifeMs,
      onChange: ({ key, value }) => this.#copyLease(key as KeyDigest, value),
    });
    this.#registrations = tables.define<RegistrationEntry>({
      name: 'registered-keys',
      entriesMax: registrationLimits.keysMax,
      onEvicted: () => counters.count('claims', 'registrations-full'),
      lifeMs: ([, , expiresSeconds]) => expiresSeconds * 1_000,
      onChange: ({ key }) => this.#copyRegistration(key as KeyDigest),
    });
  }

  /** Returns a published activity, with the time since it was last written. */
  activityOf(
    instance: string,
    digest: KeyDigest,
    kind: ActivityKind,
  ): (Activity & { readonly ageMs: number }) | undefined {
    if (this.#parts.keyOverrides.holds.of(digest).length === 0) return undefined;
    const key = `${digest} ${kind} ${instance}`;
    const entry = this.#active.get(globalShard, key);
    return entry && { ...activityFrom(entry), ageMs: this.#active.ageMs(globalShard, key) };
  }

  setActivity(instance: string, digest: KeyDigest, kind: ActivityKind, activity?: Activity): void {
    const entry: ActiveEntry | null = activity
      ? [activity.basis, activity.sinceMs, activity.isRinging === true]
      : null;
    this.#active.set(globalShard, `${digest} ${kind} ${instance}`, entry);
  }

  /** Returns the time for which the published lease of a routing key still lasts. */
  leaseLeftMs(digest: KeyDigest): number {
    const [, , lifeMs] = this.#leases.get(globalShard, digest) ?? [];
    return lifeMs === undefined ? 0 : lifeMs - this.#leases.ageMs(globalShard, digest);
  }

  setLease({ digest, instance, sinceMs }: Lease, lifeMs: number): void {
    this.#parts.counters.count('claims', 'told');
    this.#leases.set(globalShard, digest, [instance, sinceMs, Math.round(lifeMs)]);
  }

  /** Returns a published registration with its remaining lifetime. */
  registrationOf(digest: KeyDigest): Registration | undefined {
    const entry = this.#registrations.get(globalShard, digest);
    if (entry === undefined) return undefined;
    const [instance, atMs, seconds, soleClient] = entry;
    const expiresSeconds = seconds - this.#registrations.ageMs(globalShard, digest) / 1_000;
    return { digest, instance, atMs, expiresSeconds, soleClient };
  }

  /** Returns the time since the REGISTER of a published registration, if its entry says so. */
  registrationAgeMs(digest: KeyDigest): number | undefined {
    const [, , , , ageMs] = this.#registrations.get(globalShard, digest) ?? [];
    return ageMs === undefined ? undefined : ageMs + this.#registrations.ageMs(globalShard, digest);
  }

  setRegistration(digest: KeyDigest, registration: Registration | undefined, ageMs?: number): void {
    if (registration === undefined) return this.#registrations.delete(globalShard, digest);
    const { instance, atMs, expiresSeconds, soleClient } = registration;
    const entry = [instance, atMs, expiresSeconds, soleClient] as const;
    this.#registrations.set(globalShard, digest, ageMs === undefined ? entry : [...entry, ageMs]);
  }

  #copyActivity(key: string, entry: ActiveEntry | undefined): void {
    const { keyOverrides, now, onChange } = this.#parts;
    const [digest, kind, instance] = key.split(' ') as [KeyDigest, ActivityKind, string];
    const [basis = kind] = entry ?? [];
    const named = { reporter, instance, basis };
    if (entry === undefined) keyOverrides.holds.remove(digest, (hold) => isSameHold(hold, named));
    else keyOverrides.holds.put(digest, { ...named, ...activityFrom(entry) }, now());
    onChange(digest);
  }

  #copyLease(digest: KeyDigest, entry: LeaseEntry | undefined): void {
    const { keyOverrides, now, onChange } = this.#parts;
    keyOverrides.setLease(digest, entry && leaseFrom(entry), now());
    onChange(digest);
  }

  #copyRegistration(digest: KeyDigest): void {
    this.#parts.keyOverrides.registrations.replace(digest, this.registrationOf(digest));
    this.#parts.onChange(digest);
  }
}

function leaseFrom([instance, sinceMs]: LeaseEntry): Omit<Lease, 'digest'> {
  return { instance, sinceMs };
}

function activityFrom([basis, sinceMs, isRinging]: ActiveEntry): Activity {
  return { basis, sinceMs, isRinging };
}
