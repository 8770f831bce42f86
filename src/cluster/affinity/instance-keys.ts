import type { Counters } from '../../base/counters.ts';
import type { KeyDigest } from '../../base/key-digest.ts';
import type { SharedTable, SharedTables, TableChange } from '../tables/index.ts';
import type { Hold } from './holds.ts';
import { leaseLimits, registrationLimits } from './limits.ts';
import type { Registration } from './registrations.ts';

/** The connections of one routing key through one peer. The entry counts only while that process lives. */
type Room = readonly [
  peer: string,
  epoch: number,
  basis: 'connections' | 'yielding',
  sinceUnixMs: number,
];

/** The position of each member of a {@link Room}. */
const at = { peer: 0, epoch: 1, basis: 2, sinceUnixMs: 3 } as const;

type Binding = readonly [atUnixMs: number, expiresSeconds: number, soleClient: string];

/** How a routing key is active at an instance, and since which Unix time in ms. */
export type Activity = Pick<Hold, 'basis' | 'sinceMs' | 'isRinging'>;

export interface InstanceKeysParts {
  readonly self: { readonly name: string; readonly epoch: number };
  readonly tables: SharedTables;
  readonly counters: Counters;
  readonly isAlive: (peer: string, epoch: number) => boolean;
  readonly onChange: (instance: string, digest: KeyDigest) => void;
}

/**
 * The connections and registrations at each instance, by routing key. The ingress peer writes them into the instance's
 * shard, where its calls are too, so that the shard's owner knows all routing keys that are in use there.
 */
export class InstanceKeys {
  readonly #parts: InstanceKeysParts;
  readonly #rooms: SharedTable<Room>;
  readonly #bindings: SharedTable<Binding>;
  /** The entries of `#rooms` by instance, digest and peer. */
  readonly #index = new Map<string, Map<KeyDigest, Map<string, Room>>>();

  constructor(parts: InstanceKeysParts) {
    const { tables, counters, onChange } = parts;
    this.#parts = parts;
    this.#rooms = tables.define<Room>({
      name: 'rooms',
      entriesMax: leaseLimits.keysMax,
      onEvicted: () => counters.count('claims', 'keys-full'),
      lifeMs: () => leaseLimits.lifeMs,
      hasOneWriter: true,
      onChange: (change) => this.#roomChanged(change),
    });
    this.#bindings = tables.define<Binding>({
      name: 'bindings',
      entriesMax: registrationLimits.keysMax,
      onEvicted: () => counters.count('claims', 'registrations-full'),
      lifeMs: ([, expiresSeconds]) => expiresSeconds * 1_000,
      onChange: ({ shard, key }) => onChange(shard, key as KeyDigest),
    });
  }

  /** Writes or renews the entry for this peer's connections, or deletes it after the last one has closed. */
  setRoom(instance: string, digest: KeyDigest, activity: Activity | undefined): void {
    const { name, epoch } = this.#parts.self;
    const basis = activity?.basis === 'yielding' ? 'yielding' : 'connections';
    const room: Room | null =
      activity === undefined ? null : [name, epoch, basis, activity.sinceMs];
    this.#rooms.set(instance, `${digest} ${name}`, room);
  }

  /** Sums up the connections of a routing key through all living peers. */
  connectionsOf(instance: string, digest: KeyDigest): Activity | undefined {
    const all = this.#index.get(instance)?.get(digest)?.values() ?? [];
    const rooms = [...all].filter((room) => this.#parts.isAlive(room[at.peer], room[at.epoch]));
    if (rooms.length === 0) return undefined;
    const basis = rooms.some((room) => room[at.basis] === 'connections')
      ? 'connections'
      : 'yielding';
    return { basis, sinceMs: Math.min(...rooms.map((room) => room[at.sinceUnixMs])) };
  }

  /** A registration without bindings deletes the entry. */
  setRegistration({ instance, digest, atMs, expiresSeconds, soleClient }: Registration): void {
    this.#bindings.set(instance, digest, [atMs, expiresSeconds, soleClient]);
  }

  deleteRegistration(instance: string, digest: KeyDigest): void {
    this.#bindings.deleteKnown(instance, digest);
  }

  /** Returns a registration with its remaining lifetime. */
  registrationOf(instance: string, digest: KeyDigest): Registration | undefined {
    const binding = this.#bindings.get(instance, digest);
    if (binding === undefined) return undefined;
    const [atMs, seconds, soleClient] = binding;
    const expiresSeconds = Math.ceil(seconds - this.#bindings.ageMs(instance, digest) / 1_000);
    return expiresSeconds > 0 ? { digest, instance, atMs, expiresSeconds, soleClient } : undefined;
  }

  /** Returns the time since the latest REGISTER of a routing key at an instance. */
  registrationAgeMs(instance: string, digest: KeyDigest): number {
    return Math.round(this.#bindings.ageMs(instance, digest));
  }

  /** Returns the number of routing keys that have a registration at an instance. */
  registrationsAt(instance: string): number {
    return this.#bindings.sizeOf(instance);
  }

  connectedAt(instance: string): Iterable<KeyDigest> {
    return this.#index.get(instance)?.keys() ?? [];
  }

  *registeredAt(instance: string): Generator<KeyDigest> {
    for (const [digest] of this.#bindings.entriesOf(instance)) yield digest as KeyDigest;
  }

  #roomChanged({ shard: instance, key, value }: TableChange<Room>): void {
    const [digest, peer] = key.split(' ') as [KeyDigest, string];
    const byDigest = this.#index.get(instance) ?? new Map<KeyDigest, Map<string, Room>>();
    const byPeer = byDigest.get(digest) ?? new Map<string, Room>();
    if (value === undefined) byPeer.delete(peer);
    else byPeer.set(peer, value);
    if (byPeer.size === 0) byDigest.delete(digest);
    else byDigest.set(digest, byPeer);
    if (byDigest.size === 0) this.#index.delete(instance);
    else this.#index.set(instance, byDigest);
    this.#parts.onChange(instance, digest);
  }
}
