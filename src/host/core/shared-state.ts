import type { Clock } from '../../base/clock.ts';
import type { ChangeOutcome, StateVersion } from '../admin/state-change.ts';
import type { Counters } from '../../base/counters.ts';
import {
  announcedDigest,
  CatchUp,
  ClusterState,
  instanceKey,
  isPinKey,
  pinIn,
  pinKey,
  serverKey,
  type AnnouncedState,
  type ChangeFault,
  type ClusterRules,
  type DecidedInstance,
  type Entry,
  type InstanceFlags,
  type Pin,
  type Policy,
  type PreviousRules,
  type RegisteredServer,
  type StateFault,
} from '../../cluster/state/index.ts';
import { instanceOf, type Config } from '../config/index.ts';
import { Timer } from '../../base/timer.ts';
import { defaultPool } from '../../base/pool.ts';
import { digestInPool } from '../../protocol/ring/index.ts';
import { digestOf } from '../../cluster/routing/routing-key.ts';
import type { Log } from '../../base/log.ts';
import type { StateStore } from './world.ts';
import type { Json } from '../../cluster/state/json.ts';

export interface SharedStateOptions {
  readonly config: Pick<Config, 'name' | 'instance' | 'sip' | 'weight'>;
  readonly log: Log<'info' | 'warn' | 'error'>;
  readonly clock: Clock;
  readonly store: StateStore | undefined;
  readonly counters: Counters;
  /** Returns a number from 0 up to, but not including, 1. */
  readonly random: () => number;
  /** Whether this peer has joined its cluster. Changes are rejected before that, because its state may be outdated. */
  readonly hasJoined: () => boolean;
  readonly gossip: () => StateGossip;
  /** Called when the runtime override of the local instance changes; undefined means that there is none. */
  readonly onFlags: (flags: InstanceFlags | undefined) => void;
  /** Called when the cluster-wide rules change; undefined means that each peer uses its configured rules. */
  readonly onRules: (rules: ClusterRules | undefined) => void;
  /** Called when the cluster-wide policy changes. */
  readonly onPolicy: (policy: Policy) => void;
  /** Called when a server registration or the runtime override of any instance changes. */
  readonly onInstances: () => void;
  /** Called when the pins change. */
  readonly onPins: (pins: readonly Pin[]) => void;
}

/** The entries of one feature in the cluster state, by their names. */
export interface StateSection {
  read(): ReadonlyMap<string, Json>;
  /** @param value undefined deletes the entry */
  write(name: string, value: Json | undefined): Promise<ChangeOutcome>;
}

/** The operations by which gossip spreads the cluster state (runtime overrides, rules, pins and registrations). */
export interface StateGossip {
  /** Announces the hash of the changed cluster state, and provides the state for later full gossip syncs. */
  shareState(): void;
  /** Exchanges the full gossip state with a member now. */
  syncWith(name: string): void;
}

/**
 * This peer's replica of the cluster state: runtime overrides, cluster-wide rules and policy, pins and registered
 * servers.
 *
 * A change is applied locally, passed to the subsystems that it concerns, announced by its digest in the gossip tags,
 * and saved to `dataDir`. A peer that sees an unknown digest fetches the state by a full sync and merges it. If the
 * disk fails, the change is still replicated, and its outcome says that it was not stored.
 */
export class SharedState {
  readonly #options: SharedStateOptions;
  /** The callback of each feature's section, by its prefix. */
  readonly #sections = new Map<string, () => void>();
  readonly #state: ClusterState;
  readonly #catchUp: CatchUp;
  readonly #timer: Timer;
  readonly #folder: StateStore | undefined;
  #policy: Policy = {};

  constructor(options: SharedStateOptions) {
    const { config, clock, random } = options;
    this.#options = options;
    this.#state = new ClusterState(config.name);
    this.#catchUp = new CatchUp(this.#state, random);
    this.#timer = new Timer(clock, () => this.#catchUpNow());
    this.#folder = options.store;
  }

  /**
   * Loads the stored state. A full, read-only or hanging disk is logged and does not prevent the start. Rejects if
   * `dataDir` is not a readable folder or belongs to another peer.
   */
  async start(): Promise<void> {
    await this.#folder?.withinTimeout(this.#load(this.#folder));
  }

  /**
   * Loads the cluster state from disk. If the disk responds only after the peer has started, the stored state is merged
   * like one received by gossip.
   */
  async #load(folder: StateStore): Promise<void> {
    const kept = await folder.open();
    if (kept !== undefined) {
      const fault = this.#take(kept, 'file');
      if (fault !== undefined) await folder.setAside(fault);
    }
    // The first write records which peer owns the folder. It is retried if it fails.
    await folder.save(this.#state.bytes);
  }

  async stop(): Promise<void> {
    this.#timer.stop();
    await this.#folder?.close();
  }

  /** The serialized cluster state, as peers exchange it in a full gossip sync. */
  get bytes(): Uint8Array {
    return this.#state.bytes;
  }

  /** The hash of the cluster state, which this peer announces in its gossip tags. */
  get announced(): string {
    return announcedDigest(this.#state.digest);
  }

  get status(): StateVersion {
    return { clock: this.#state.clock, digest: this.announced };
  }

  /** Whether this peer has merged every version of the cluster state that a live member announces. */
  get isCaughtUp(): boolean {
    return this.#catchUp.isCaughtUp;
  }

  /** Whether every live member has the same cluster state as this peer. */
  get isSpread(): boolean {
    return this.#catchUp.isAnnouncedByAll(this.announced);
  }

  get rules(): ClusterRules | undefined {
    return this.#state.rules;
  }

  get previousRules(): PreviousRules | undefined {
    return this.#state.previousRules;
  }

  get fileRevision(): string | undefined {
    return this.#state.fileRevision;
  }

  get policy(): Policy {
    return this.#policy;
  }

  /** The runtime override of the local instance. */
  get flags(): InstanceFlags | undefined {
    return this.#state.instance(instanceOf(this.#options.config));
  }

  /**
   * Returns the configuration keys whose value a runtime override replaces with another one.
   * @param fileRules the text of this peer's rule file
   */
  overruled(fileRules: string | undefined): readonly string[] {
    const { config } = this.#options;
    const values = {
      'rules.file': [this.rules?.text, fileRules],
      'sip.algorithm': [this.policy.algorithm, config.sip.algorithm],
      weight: [this.flags?.weight, config.weight],
    };
    return Object.entries(values).flatMap(([key, [decided, configured]]) =>
      decided === undefined || decided === configured ? [] : [key],
    );
  }

  instance(name: string): InstanceFlags | undefined {
    return this.#state.instance(name);
  }

  instances(): readonly DecidedInstance[] {
    return this.#state.instances();
  }

  /** Returns the remote servers that have registered. */
  servers(): readonly RegisteredServer[] {
    return this.#state.servers();
  }

  server(name: string): RegisteredServer | undefined {
    return this.#state.server(name);
  }

  /** Returns the routing keys that operators have pinned to instances. */
  pins(): readonly Pin[] {
    return [...this.#state.pins().values()];
  }

  entries(): readonly Entry[] {
    return this.#state.entries();
  }

  /** Merges the cluster state that another peer sent in a full gossip sync. */
  received(bytes: Uint8Array): void {
    this.#take(bytes, 'gossip');
  }

  /** @param members the live members other than this peer, with the hashes of the cluster state that they announce */
  membersChanged(members: readonly AnnouncedState[]): void {
    this.#catchUp.membersChanged(members, this.#options.clock.now());
    this.#timer.set(this.#catchUp.dueMs);
  }

  /** Sets the cluster-wide rules, which the caller must have validated. Undefined removes them. */
  setRules(rules: ClusterRules | undefined, fileRevision?: string): Promise<ChangeOutcome> {
    return this.#change('rules', () => this.#state.setRules(rules, fileRevision));
  }

  setPolicy(policy: Policy | undefined): Promise<ChangeOutcome> {
    return this.#change('policy', () => this.#state.setPolicy(policy));
  }

  /** Sets the runtime override of an instance, and syncs with that instance's peer at once. */
  async setInstance(name: string, flags: InstanceFlags | undefined): Promise<ChangeOutcome> {
    const outcome = this.#change(instanceKey(name), () => this.#state.setInstance(name, flags));
    if (name !== this.#options.config.name) this.#options.gossip().syncWith(name);
    return outcome;
  }

  /** Stores the registration of a remote server. Undefined removes it. */
  setServer(name: string, server: RegisteredServer | undefined): Promise<ChangeOutcome> {
    return this.#change(serverKey(name), () => this.#state.setServer(name, server));
  }

  /** Pins a routing key of a pool to an instance. Undefined removes the pin. */
  setPin(
    key: string,
    instance: string | undefined,
    pool: string = defaultPool,
  ): Promise<ChangeOutcome> {
    const digest = digestInPool(digestOf(key), pool);
    const pin = instance === undefined ? undefined : pinIn(pool, key, instance);
    return this.#change(pinKey(digest), () => this.#state.setPin(digest, pin));
  }

  /** Gives a feature the entries whose keys start with a prefix, and calls it back when one of them has changed. */
  section(prefix: string, onChange: () => void): StateSection {
    this.#sections.set(prefix, onChange);
    return {
      read: () => this.#state.entriesUnder(prefix),
      write: (name, value) =>
        this.#change(prefix + name, () => this.#state.setEntry(prefix + name, value)),
    };
  }

  async #change(key: string, set: () => ChangeFault | undefined): Promise<ChangeOutcome> {
    const { counters, log, hasJoined } = this.#options;
    const fault = hasJoined() ? set() : 'joining';
    counters.count('cluster_state', fault ?? 'changed');
    if (fault !== undefined) {
      log.warn({ key, fault }, 'a change to the cluster state was rejected');
      return { ok: false, fault };
    }
    log.info({ key, clock: this.#state.clock }, 'the cluster state was changed at this peer');
    this.#spread(new Set([key]));
    if (this.#folder === undefined) return { ok: true, stored: 'memory' };
    return { ok: true, stored: (await this.#folder.save(this.#state.bytes)) ? 'disk' : 'failed' };
  }

  /** Merges a serialized cluster state into this peer's. Returns the reason if the state was rejected. */
  #take(bytes: Uint8Array, source: 'gossip' | 'file'): StateFault | undefined {
    const { counters, log } = this.#options;
    const received = this.#state.receive(bytes);
    if (received.kind === 'refused') {
      counters.count('cluster_state', received.fault);
      log.error(
        { source, fault: received.fault },
        'a received or stored cluster state was rejected; this peer keeps its current state',
      );
    }
    // Even a cluster state without new entries may be the announced version that this peer was waiting for.
    this.#lookAhead();
    if (received.kind === 'refused') return received.fault;
    if (received.kind === 'known') return undefined;
    const keys = [...received.keys];
    log.info({ source, keys, clock: this.#state.clock }, 'the cluster state changed');
    if (source === 'gossip') {
      counters.count('cluster_state', 'merged');
      void this.#folder?.save(this.#state.bytes);
    }
    this.#spread(received.keys);
    return undefined;
  }

  /**
   * Notifies the subsystems that depend on the changed entries of the cluster state, and publishes the state by gossip.
   */
  #spread(keys: ReadonlySet<string>): void {
    const { config, onFlags, onPolicy, onRules, onInstances, onPins, gossip } = this.#options;
    if (keys.has('policy')) {
      this.#policy = this.#state.policy;
      onPolicy(this.#policy);
    }
    if (keys.has('rules')) onRules(this.#state.rules);
    if (keys.has(instanceKey(instanceOf(config)))) onFlags(this.flags);
    if ([...keys].some((key) => /^(?:server|pooled|instance)\//.test(key))) onInstances();
    if ([...keys].some(isPinKey)) onPins(this.pins());
    for (const [prefix, onChange] of this.#sections)
      if ([...keys].some((key) => key.startsWith(prefix))) onChange();
    this.#lookAhead();
    gossip().shareState();
  }

  #lookAhead(): void {
    this.#catchUp.stateChanged(this.#options.clock.now());
    this.#timer.set(this.#catchUp.dueMs);
  }

  #catchUpNow(): void {
    const name = this.#catchUp.due(this.#options.clock.now());
    if (name !== undefined) this.#options.gossip().syncWith(name);
    this.#timer.set(this.#catchUp.dueMs);
  }
}
