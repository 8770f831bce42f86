import { sharesTables } from '../affinity/key-overrides.ts';
import type { Clock } from '../base/clock.ts';
import { Timer } from '../base/timer.ts';
import type { Messenger } from '../cluster/messages/index.ts';
import type { ClusterView } from '../cluster/view/index.ts';
import { httpLimits } from '../http/limits.ts';
import { otherPeersOf } from '../http-proxy/issuers/issuer-search.ts';
import type { IssuerRecord, IssuerTable } from '../http-proxy/issuers/issuer-table.ts';
import type { SharedIssuers } from '../http-proxy/issuers/shared-issuers.ts';
import type { CarriedTable } from './level-switch.ts';

export interface IssuerReplicasParts {
  readonly table: IssuerTable;
  readonly shared: Pick<SharedIssuers, 'issued' | 'adopt' | 'records'>;
  readonly messenger: Pick<Messenger, 'notify'>;
  readonly view: () => ClusterView;
  readonly clock: Clock;
}

/**
 * Copies the entries of the issuer table among older peers, so that a session outlives the peer that saw its ID issued.
 * The whole table is copied again when the peers change or a link comes up, because a restarted peer has lost its copies.
 * Idle sessions therefore survive a rolling restart of all peers.
 */
export class IssuerReplicas implements CarriedTable {
  readonly #parts: IssuerReplicasParts;
  readonly #timer: Timer;
  /** The {@link placementOf} at the latest check; undefined until there is an entry, so that an unused table needs no timer. */
  #seen: string | undefined;
  #hasLinkComeUp = false;
  #isRepairDue = false;
  #repair: Iterator<IssuerRecord, undefined> | undefined;

  constructor(parts: IssuerReplicasParts) {
    this.#parts = parts;
    this.#timer = new Timer(parts.clock, () => this.#tick());
  }

  /** Sends a new entry to its replicas. An entry that has moved goes to all peers, since any may cache the old one. */
  publish(record: IssuerRecord, hasMoved: boolean): void {
    const view = this.#parts.view();
    this.#watch();
    this.#send(record, hasMoved ? otherPeersOf(view) : replicasOf(record, view), hasMoved);
  }

  /** Stores an entry from another peer. A copy may be outdated, so only a move replaces an existing entry. */
  receive(record: IssuerRecord, hasMoved: boolean): void {
    const { table, shared, view } = this.#parts;
    const instance = hasMoved ? record.instance : (table.peek(record.digest) ?? record.instance);
    table.store({ ...record, instance });
    // A peer that has not yet seen the new level sends its moves only this way.
    if (!sharesTables(view())) this.#watch();
    else if (hasMoved) shared.issued(record, true);
  }

  levelChanged(isSharing: boolean): void {
    const { table, shared } = this.#parts;
    this.#timer.set(Infinity);
    this.#seen = this.#repair = undefined;
    if (isSharing) for (const record of table.records()) shared.adopt(record);
    else for (const record of shared.records()) table.store(record);
    if (!isSharing && table.records().next().done !== true) this.#watch();
  }

  peerUp(): void {
    this.#hasLinkComeUp = true;
  }

  stop(): void {
    this.#timer.stop();
  }

  #send(record: IssuerRecord, peers: readonly string[], hasMoved: boolean): void {
    const { messenger } = this.#parts;
    for (const peer of peers) messenger.notify(peer, { kind: 'issuer-entry', ...record, hasMoved });
  }

  #watch(): void {
    if (this.#seen !== undefined) return;
    this.#seen = placementOf(this.#parts.view());
    // The link to a peer that has just joined may not be up yet.
    this.#isRepairDue = true;
    this.#timer.set(this.#parts.clock.now() + httpLimits.issuerRepairIntervalMs);
  }

  #tick(): void {
    const { clock, table } = this.#parts;
    const view = this.#parts.view();
    this.#timer.set(clock.now() + httpLimits.issuerRepairIntervalMs);
    if (this.#isRepairDue && this.#repair === undefined) {
      this.#isRepairDue = false;
      this.#repair = table.records();
    }
    // The repair starts one interval after the change, which gives the links time to connect.
    const placement = placementOf(view);
    if (placement !== this.#seen || this.#hasLinkComeUp) this.#isRepairDue = true;
    this.#seen = placement;
    this.#hasLinkComeUp = false;
    for (let sent = 0; sent < httpLimits.issuerRepairEntriesMax; sent++) {
      const record = this.#repair?.next().value;
      if (record === undefined) {
        this.#repair = undefined;
        return;
      }
      this.#send(record, replicasOf(record, view), false);
    }
  }
}

/** Returns a fingerprint of what decides where copies are stored. The health of instances is no part of it. */
function placementOf({ level, ring, peers = ring }: ClusterView): string {
  return `${level} ${peers.version}`;
}

function withoutWorkerNumber(name: string): string {
  return name.replace(/\.\d+$/, '');
}

/** Returns the other peers that store an entry: its successors on the ring of peers, and the issuer's own peer. */
function replicasOf({ digest, instance }: IssuerRecord, view: ClusterView): readonly string[] {
  const ring = view.peers ?? view.ring;
  const successors = ring.successors(digest, httpLimits.issuerReplicas);
  const peers = new Set(successors);
  // The worker processes of one peer stop together, so at least one copy must be at another peer.
  const own = withoutWorkerNumber(view.self);
  const isElsewhere = (name: string): boolean => withoutWorkerNumber(name) !== own;
  if (!successors.some(isElsewhere) && ring.members.some(({ name }) => isElsewhere(name))) {
    peers.add(ring.successors(digest, ring.members.length).find(isElsewhere) ?? view.self);
  }
  const issuer = view.instances.get(instance);
  if (issuer !== undefined && issuer.isServer !== true) peers.add(instance);
  peers.delete(view.self);
  return [...peers];
}
