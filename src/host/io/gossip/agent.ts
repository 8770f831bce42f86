import { lookup } from 'node:dns/promises';
import type { Counters } from '../../../base/counters.ts';
import type { Log } from '../../../base/log.ts';
import { gossipLimits, gossipProfiles } from '../../../protocol/gossip/limits.ts';
import {
  canonicalAddress,
  changeKeys,
  endpointText,
  firstIncarnation,
  parseSeed,
  UnknownSources,
  Swim,
  type Endpoint,
  type KeyAnswer,
  type KeyAnswers,
  type KeyOperation,
  type Keyring,
  type Member,
  type Seed,
  type SwimEffect,
  type SwimEvent,
  type SwimInput,
  type Tags,
} from '../../../protocol/gossip/index.ts';
import { advertisedEndpoint } from './advertise.ts';
import { PacketFilter } from './packet-filter.ts';
import { MemberEvents } from './member-events.ts';
import { GossipPackets } from './packets.ts';
import { SerfBridge } from './serf-bridge.ts';
import { bindGossipSockets, type GossipSockets } from './sockets.ts';
import { GossipStreams } from './streams.ts';

/** The state machine's effects that need sockets, timers or DNS. All its other effects are notifications. */
interface ShellEffect {
  readonly kind: 'send' | 'openStream' | 'answerStream' | 'closeStream' | 'resolve' | 'wake';
}

export interface GossipAgentOptions {
  /** This peer's name, which stays the same across restarts. */
  readonly name: string;
  /** The Unix time in seconds at which this process started. It is published as the tag `epoch`. */
  readonly epoch: number;
  /**
   * The cluster name that prefixes each gossip packet and stream. Gossip with another name is dropped. With an empty
   * string, there is no prefix.
   */
  readonly label: string;
  /** The IP address and port to bind for UDP and TCP. Port 0 selects a free port. */
  readonly listen: Endpoint;
  /** The endpoint at which other members reach this peer. The default is `listen`, and port 0 means the bound port. */
  readonly advertise?: Endpoint;
  /** The seeds as `host:port`. Host names are resolved again periodically. */
  readonly seeds: readonly string[];
  readonly profile: 'fast' | 'lan' | 'wan';
  /** Returns whether a member that fails a probe may be reported as suspect. By default any may. */
  readonly maySuspect?: (name: string) => boolean;
  /**
   * The gossip encryption keys, of 16, 24 or 32 bytes each. The first key encrypts and any of them decrypts. Without
   * keys, gossip is not encrypted.
   */
  readonly keys?: readonly Uint8Array[];
  /**
   * Persists the gossip encryption keys after a change at runtime. The promise resolves to whether that succeeded, and
   * must not reject.
   */
  readonly keepKeys?: (keys: readonly Uint8Array[]) => Promise<boolean>;
  /** The addresses and networks that may send gossip. By default all may. */
  readonly allow?: readonly string[];
  /** This peer's tags, which may take at most 512 bytes when encoded. */
  readonly tags: Tags;
  readonly counters: Counters;
  /** Called with the member list after changes, at most once per turn of the event loop. */
  readonly onChange: (members: readonly Member[]) => void;
  /** Called with the cluster state from a full sync, before the members of that sync are merged. */
  readonly onUserState?: (bytes: Uint8Array, from: string | undefined) => void;
  /** Called when a node starts or stops rejecting this peer's gossip connections. */
  readonly onTurnedAway?: () => void;
  readonly log: Log;
}

/**
 * Runs cluster membership for a real peer. The SWIM and Serf state machines in `src/protocol/gossip` do no I/O, so this class
 * feeds them packets, streams, DNS results and timer events, and performs the effects that they return.
 *
 * UDP and TCP share one port. All input passes the {@link PacketFilter}, which applies the allow list, the rate limits
 * and decryption. Inputs are handled one at a time, and the effects of each are performed in order.
 *
 * `start` fails if the port cannot be bound or no address can be advertised. Unreachable seeds are not an error and are
 * retried indefinitely. For a graceful shutdown, call `leave` before `stop`; otherwise the other members see this peer
 * fail.
 */
export class GossipAgent {
  /** The reachable gossip nodes that cannot become members, for example because they use a different encryption key. */
  readonly unknownSources: UnknownSources;
  /** The number of valid UDP packets that have not come from a member on this host. */
  remotePackets = 0;
  readonly #options: GossipAgentOptions;
  readonly #seeds: readonly Seed[];
  readonly #filter: PacketFilter;
  readonly #streams: GossipStreams;
  readonly #events: MemberEvents;
  readonly #inputs: SwimInput[] = [];
  readonly #lookups = new Set<string>();
  #tags: Tags;
  #userState: Uint8Array = new Uint8Array(0);
  #swim: Swim | undefined;
  #serf: SerfBridge | undefined;
  #sockets: GossipSockets | undefined;
  #packets: GossipPackets | undefined;
  #wake: NodeJS.Timeout | undefined;
  #isHandling = false;
  #isStopped = false;
  #leaving: PromiseWithResolvers<void> | undefined;

  /** Throws if a seed is not `host:port`, a key has an invalid size, or an allowed network is malformed. */
  constructor(options: GossipAgentOptions) {
    this.#options = options;
    this.#tags = options.tags;
    this.#seeds = options.seeds.map((text) => {
      const seed = parseSeed(text);
      if (seed === undefined) throw new Error(`the gossip seed "${text}" is not host:port`);
      return seed;
    });
    const { label, keys = [], allow = [], counters } = options;
    this.#filter = new PacketFilter({ label, keys, allow, counters });
    this.#events = new MemberEvents({
      counters,
      log: options.log,
      members: () => this.members(),
      onChange: options.onChange,
    });
    this.unknownSources = new UnknownSources(() => options.onTurnedAway?.());
    this.#streams = new GossipStreams({
      unknownSources: this.unknownSources,
      filter: this.#filter,
      timeoutMs: gossipProfiles[options.profile].streamTimeoutMs,
      counters: options.counters,
      isMember: (address) => this.#swim?.livesAt(canonicalAddress(address) ?? address) === true,
      onInput: (input) => this.#input(input),
    });
  }

  /** The bound port, or 0 while none is bound. */
  get port(): number {
    return this.#sockets?.port ?? 0;
  }

  /** The keyring, which can be changed at runtime. Undefined if gossip is not encrypted. */
  get keys(): Keyring | undefined {
    return this.#filter.keyring;
  }

  /** Binds the port and starts joining. It does not wait for the join, which is retried indefinitely. */
  async start(): Promise<void> {
    const { listen, advertise, log, seeds } = this.#options;
    if (this.#sockets !== undefined || this.#isStopped) throw new Error('gossip starts only once');
    const sockets = await bindGossipSockets(listen.address, listen.port);
    this.#sockets = sockets;
    let endpoint: Endpoint;
    try {
      endpoint = await advertisedEndpoint({ ...listen, port: sockets.port }, advertise);
      this.#swim = this.#createSwim(endpoint);
      this.#serf = this.#createSerf(endpoint);
    } catch (error) {
      await this.#stopSockets();
      throw error;
    }
    this.#packets = this.#createPackets(sockets, endpoint.address);
    sockets.streams.on('connection', (socket) => this.#streams.accept(socket));
    sockets.streams.on('error', (error) =>
      log.error({ err: error }, 'the gossip stream socket failed'),
    );
    if (seeds.length > gossipLimits.seedsMax) {
      log.warn(
        { seeds: seeds.length },
        `only the first ${gossipLimits.seedsMax} gossip seeds are used`,
      );
    }
    log.info({ endpoint: endpointText(endpoint), port: sockets.port }, 'gossip listens');
    this.#serf.setOwnState(this.#userState);
    this.#input({ kind: 'start' });
  }

  /** Returns all known members, this peer first. Members that failed or left stay listed until they expire. */
  members(): readonly Member[] {
    return this.#swim?.members() ?? [];
  }

  /** Lifeguard's local health score, from 0 (healthy) to 8. */
  get health(): number {
    return this.#swim?.health ?? 0;
  }

  /** Replaces and broadcasts this peer's tags. Throws if they take more than 512 bytes. */
  setTags(tags: Tags): void {
    this.#tags = tags;
    if (this.#swim !== undefined) this.#input({ kind: 'setTags', tags: this.#allTags() });
  }

  /** Replaces the seeds of the options, which are `host:port`. */
  setConfiguredSeeds(texts: readonly string[]): void {
    const seeds = texts.flatMap((text) => parseSeed(text) ?? []);
    this.#input({ kind: 'seeds', seeds, isConfigured: true });
  }

  /** Replaces the discovered seeds, which are tried in addition to the configured ones. */
  setSeeds(seeds: readonly Seed[]): void {
    this.#input({ kind: 'seeds', seeds });
  }

  /** Probes a member immediately, for example after its link has failed. */
  probeSoon(name: string): void {
    this.#input({ kind: 'probe', name });
  }

  /** Starts a full sync with a member, unless one is already in progress. */
  syncWith(name: string): void {
    this.#input({ kind: 'sync', name });
  }

  /** Sets the cluster state that every full sync carries. Throws a RangeError above 4 MiB. */
  setUserState(bytes: Uint8Array): void {
    this.#userState = bytes;
    this.#serf?.setOwnState(bytes);
  }

  /**
   * Applies an operation on the gossip encryption keys, first at this peer and then at all members, including Serf
   * agents. Resolves with the responses when all members have responded or the query times out.
   */
  async rotateKeys(operation: KeyOperation): Promise<KeyAnswers> {
    if (this.#serf === undefined || this.#isStopped) return { answers: new Map(), of: 0 };
    return this.#serf.askKeys(operation);
  }

  /** Announces that this peer is leaving. Resolves when the broadcast has spread, or after at most 1 s. */
  async leave(): Promise<void> {
    if (this.#swim === undefined || this.#isStopped) return;
    if (this.#leaving === undefined) {
      this.#leaving = Promise.withResolvers();
      this.#serf?.leave();
    }
    await this.#leaving.promise;
  }

  /** Closes all sockets immediately. Unless `leave` was called first, the other members see this peer fail. */
  async stop(): Promise<void> {
    if (this.#isStopped) return;
    this.#isStopped = true;
    this.#events.stop();
    clearTimeout(this.#wake);
    this.#leaving?.resolve();
    this.#serf?.stop();
    await this.#stopSockets();
  }

  async #stopSockets(): Promise<void> {
    const sockets = this.#sockets;
    this.#sockets = undefined;
    this.#packets = undefined;
    this.#streams.closeAll();
    if (sockets === undefined) return;
    await Promise.all([
      new Promise<void>((resolve) => sockets.packets.close(resolve)),
      new Promise<void>((resolve) => sockets.streams.close(() => resolve())),
    ]);
  }

  #createPackets({ packets: socket, isIPv6 }: GossipSockets, host: string): GossipPackets {
    const { counters, log } = this.#options;
    const isLocal = ({ address, port }: Endpoint): boolean =>
      address === host && this.members().some((it) => it.address === host && it.port === port);
    return new GossipPackets({
      socket,
      isIPv6,
      filter: this.#filter,
      counters,
      onInput: (input) => {
        if (input.kind === 'packet' && !isLocal(input.from)) this.remotePackets++;
        this.#input(input);
      },
      onError: (error) => log.error({ err: error }, 'the gossip packet socket failed'),
    });
  }

  #createSwim(endpoint: Endpoint): Swim {
    const { name, epoch, label, profile, maySuspect } = this.#options;
    return new Swim(
      {
        name,
        incarnation: firstIncarnation(epoch),
        endpoint,
        label,
        seeds: this.#seeds,
        profile: gossipProfiles[profile],
        maySuspect,
        tags: this.#allTags(),
        packetOverheadBytes: this.#filter.packetOverheadBytes,
        isAllowed: (address) => this.#filter.isAllowed(address),
        random: Math.random,
      },
      performance.now(),
    );
  }

  #createSerf(endpoint: Endpoint): SerfBridge {
    const { name, profile, counters, onUserState } = this.#options;
    return new SerfBridge({
      name,
      endpoint,
      gossipIntervalMs: gossipProfiles[profile].gossipIntervalMs,
      counters,
      members: () => this.members(),
      onInput: (input) => this.#input(input),
      onOwnState: (bytes, from) => onUserState?.(bytes, from),
      onKeys: (operation) => this.#changeKeys(operation),
    });
  }

  /**
   * Applies an operation on the gossip encryption keys and persists the keys before responding, because the operator
   * may discard the old key once the response arrives.
   */
  async #changeKeys(operation: KeyOperation): Promise<KeyAnswer> {
    const { keepKeys } = this.#options;
    const { keyring } = this.#filter;
    const answer = changeKeys(keyring, operation);
    if (keyring === undefined || keepKeys === undefined) return answer;
    if (!answer.isDone || operation.kind === 'list') return answer;
    if (await keepKeys(keyring.secrets())) return answer;
    return {
      isDone: false,
      message: 'the keys were changed but could not be saved to disk; see the log of that peer',
      keys: [],
    };
  }

  #allTags(): Tags {
    return { epoch: `${this.#options.epoch}`, ...this.#tags };
  }

  /**
   * Passes inputs to the state machine one at a time. If performing an effect produces a new input synchronously, that
   * input waits until the remaining effects have been performed.
   */
  #input(input: SwimInput): void {
    const swim = this.#swim;
    if (swim === undefined || this.#isStopped) return;
    this.#inputs.push(input);
    if (this.#isHandling) return;
    this.#isHandling = true;
    try {
      for (let next = this.#inputs.shift(); next !== undefined; next = this.#inputs.shift()) {
        for (const effect of swim.handle(next, performance.now())) this.#do(effect);
      }
    } finally {
      this.#isHandling = false;
    }
  }

  #do(effect: SwimEffect): void {
    switch (effect.kind) {
      case 'send':
        this.#packets?.send(effect.to, effect.bytes);
        return;
      case 'openStream':
        this.#streams.open(effect.stream, effect.to, effect.bytes);
        return;
      case 'answerStream':
        this.#streams.answer(effect.stream, effect.bytes);
        return;
      case 'closeStream':
        this.#streams.close(effect.stream);
        return;
      case 'resolve':
        void this.#resolve(effect.host);
        return;
      case 'wake':
        this.#wakeAt(effect.at);
        return;
      default:
        this.#notify(effect);
    }
  }

  #notify(effect: Exclude<SwimEffect, ShellEffect>): void {
    switch (effect.kind) {
      case 'event':
        this.#event(effect.event);
        return;
      case 'userState':
        this.#serf?.state(effect.bytes, effect.from);
        return;
      case 'userMessage':
        this.#serf?.message(effect.bytes);
        return;
      case 'count':
        this.#options.counters.count(effect.name, effect.reason, effect.by);
        return;
    }
  }

  #wakeAt(at: number): void {
    clearTimeout(this.#wake);
    const delay = Math.max(0, Math.ceil(at - performance.now()));
    this.#wake = setTimeout(() => this.#input({ kind: 'timer' }), delay);
  }

  async #resolve(host: string): Promise<void> {
    if (this.#lookups.has(host)) return;
    this.#lookups.add(host);
    let addresses: readonly string[] = [];
    try {
      addresses = (await lookup(host, { all: true })).map((found) => found.address);
    } catch (error) {
      this.#options.log.debug({ host, err: error }, 'cannot resolve a gossip seed; will retry');
    }
    this.#lookups.delete(host);
    this.#input({ kind: 'resolved', host, addresses });
  }

  #event(event: SwimEvent): void {
    if (event.kind === 'left') this.#leaving?.resolve();
    else this.#events.add(event);
  }
}
