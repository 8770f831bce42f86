import { ringChangeLimits } from '../protocol/ring/limits.ts';
import { transactionLimits } from '../protocol/sip/limits.ts';
import type { Algorithm } from '../base/algorithm.ts';
import type { Config } from '../host/config/index.ts';
import { peerLimits } from '../host/core/limits.ts';
import type { Rules } from '../protocol/dcr/index.ts';
import { TransactionMemory } from '../protocol/sip/index.ts';
import { seededRandom } from './seeded-random.ts';
import { AudioNetwork } from './audio/network.ts';
import { Clock } from './clock.ts';
import { configsOf, publicAddress, type ConfigKeys } from './configs.ts';
import { SimulatedDatabase } from './database.ts';
import { linkSilenceMs, SimulatedLinks } from './links.ts';
import { SimulatedMembership } from './membership.ts';
import { fairWeather, Network, type Weather } from './network.ts';
import { SimulatedPeer, type CreateSipIo, type PeerOptions, type Environment } from './peer.ts';
import { Sprayer, type SprayerMode } from './sprayer.ts';
import { Trace } from './trace.ts';
import { UserAgent, type UserAgentOptions } from './user-agent.ts';

export interface SimulationOptions {
  readonly seed: number;
  readonly sprayer: SprayerMode;
  /** A clock that has not run yet. By default the cluster creates one. */
  readonly clock?: Clock;
  /** The number of peers at the start. Default: 4. */
  readonly peers?: number;
  /** The loss, duplication and latency of datagrams. By default none is lost. */
  readonly weather?: Weather;
  readonly rules?: Rules;
  readonly algorithm?: Algorithm;
  /** Returns further keys for the configuration file of a peer; see {@link configsOf}. */
  readonly config?: (name: string) => ConfigKeys;
  /** The number of worker processes of each peer. Default: 1. */
  readonly workers?: number;
  /** The longest time in ms that gossip takes to bring a change to a peer. Default: 200. */
  readonly gossipDelayMsMax?: number;
  /**
   * Whether the membership has already been unchanged for the lifetime of a SIP transaction when the test begins.
   * Default: true.
   */
  readonly isSettled?: boolean;
  readonly createSipIo?: CreateSipIo;
  /** Creates the transaction table of each peer. */
  readonly createMemory?: () => TransactionMemory;
  /** Simulates a failed transaction directory: all notifications between peers are lost, and no query gets a reply. */
  readonly isDirectoryDown?: boolean;
  /** Whether the values of modules are in a database that all peers share. By default they are in replicated memory. */
  readonly hasDatabase?: boolean;
  /** Whether each peer has its own request statistics, which the cluster overview needs. */
  readonly countsRequests?: boolean;
}

/** The way a peer dies. If the process dies, its host resets the links. If the host dies, traffic to it vanishes. */
export type Death = 'process' | 'host';

/**
 * Simulates a cluster, its sprayer and its callers in one process, so that failures can be tested quickly and
 * repeatably.
 *
 * Each peer runs the production `Core`, built from a parsed configuration. Only the I/O is simulated: UDP (network.ts),
 * links (links.ts) and the effect of gossip (membership.ts). Time is virtual and passes only in `clock.run`. All
 * randomness comes from the seed, so the same seed gives the same run.
 *
 * A test injects faults with methods such as `kill`, `divide` and `standStill`, and then inspects `trace`, which
 * records every hop of every message. An exception in a peer's SIP pipeline is collected in that peer's `defects`.
 */
export class SimulatedCluster<Application> {
  readonly clock: Clock;
  readonly trace: Trace = new Trace(() => this.clock.nowMs);
  readonly random: () => number;
  readonly network: Network;
  readonly audio: AudioNetwork;
  readonly database: SimulatedDatabase | undefined;
  readonly peers: Map<string, SimulatedPeer<Application>> = new Map<
    string,
    SimulatedPeer<Application>
  >();
  readonly phones: UserAgent[] = [];
  readonly #options: SimulationOptions;
  readonly #environment: Environment;
  readonly #links: SimulatedLinks;
  readonly #membership: SimulatedMembership;
  readonly #sprayer: Sprayer<SimulatedPeer<Application>>;
  readonly #host: PeerOptions<Application>['host'];
  #rules: Rules | undefined;
  /** The number of processes that have been started. */
  #started = 0;

  /** @param host creates the application of each peer */
  constructor(options: SimulationOptions, host: PeerOptions<Application>['host']) {
    this.clock = options.clock ?? new Clock();
    this.#options = options;
    this.#host = host;
    this.#rules = options.rules;
    const { clock, trace } = this;
    const random = (this.random = seededRandom(options.seed));
    this.network = new Network({ clock, trace, random, weather: options.weather ?? fairWeather });
    this.audio = new AudioNetwork(clock, options.seed);
    this.#links = new SimulatedLinks({ clock, trace, random });
    this.#links.isDirectoryDown = options.isDirectoryDown ?? false;
    this.#membership = new SimulatedMembership({
      clock,
      random,
      gossipDelayMsMax: this.gossipDelayMsMax,
    });
    this.#sprayer = new Sprayer<SimulatedPeer<Application>>(options.sprayer, random);
    this.network.attachDistributor(publicAddress, (from) => this.#sprayer.choose(from));
    this.database = options.hasDatabase === true ? new SimulatedDatabase(clock, random) : undefined;
    this.#environment = {
      database: this.database,
      clock,
      trace,
      random,
      clocksAheadMs: new Map(),
      network: this.network,
      audio: this.audio,
      links: this.#links,
      membership: this.#membership,
      countsRequests: options.countsRequests,
    };
    const peers = Array.from({ length: options.peers ?? 4 }, () => this.#create()).flat();
    // All peers announce themselves before any joins, so that each one starts with the complete ring.
    for (const peer of peers) peer.core.life.joined();
    for (const peer of peers) this.#membership.join(peer);
    this.#sprayer.targets = peers;
    if (options.isSettled ?? true) this.clock.run(transactionLimits.timeoutMs + 1);
    for (const peer of peers) peer.start();
  }

  get gossipDelayMsMax(): number {
    return this.#options.gossipDelayMsMax ?? 200;
  }

  /** The peers whose process has not ended. */
  get running(): SimulatedPeer<Application>[] {
    return [...this.peers.values()].filter((peer) => peer.isRunning);
  }

  /** The running peers whose status is `ready`. */
  get ready(): SimulatedPeer<Application>[] {
    return this.running.filter((peer) => peer.status === 'ready');
  }

  peer(name: string): SimulatedPeer<Application> {
    const peer = this.peers.get(name);
    if (peer === undefined)
      throw new Error(
        `There is no peer ${name}; the peers are ${[...this.peers.keys()].join(', ')}`,
      );
    return peer;
  }

  // --- membership changes and faults

  /**
   * Starts a peer. If it has `gossip.seeds`, it becomes ready as a real peer does, for which promises must be able to
   * settle while the clock runs. Otherwise it becomes ready once gossip has reached all other peers.
   * @param name the name of an ended peer to restart; by default a new name is chosen
   */
  join(name?: string): SimulatedPeer<Application> {
    const processes = this.#create(name);
    const { gossip, others = [] } = processes[0]!.core.config;
    const hasSeeds = gossip.seeds.some((seed) => others.every((other) => other.gossip !== seed));
    for (const peer of processes) {
      this.#membership.join(peer);
      peer.start();
      peer.core.membership.announce();
      const serve = (): void =>
        peer.run(() => {
          peer.core.life.joined();
          this.#sprayer.targets = [...this.#sprayer.targets, peer];
        });
      if (hasSeeds) void peer.core.membership.joined().then(serve);
      else this.clock.after(this.gossipDelayMsMax, serve);
    }
    return processes[0]!;
  }

  /** Creates the worker processes of one peer. */
  #create(
    name = `p${this.peers.size / (this.#options.workers ?? 1) + 1}`,
  ): SimulatedPeer<Application>[] {
    const { createMemory, createSipIo } = this.#options;
    return this.#configsOf(name, this.#started + 1).map((parsed) => {
      // A reload changes the configuration in place, and simulations share the parsed ones.
      const config = { ...parsed };
      const { address } = this.peers.get(config.name) ?? {};
      const memory = createMemory?.() ?? new TransactionMemory();
      const options = { config, number: ++this.#started, rules: this.#rules, memory, createSipIo };
      const peer = new SimulatedPeer({ ...options, address, host: this.#host }, this.#environment);
      this.peers.set(peer.name, peer);
      this.network.attach(peer.address, peer);
      this.#links.attach(peer);
      return peer;
    });
  }

  #configsOf(name: string, number: number): Config[] {
    const { algorithm = 'consistent-hash', workers = 1 } = this.#options;
    const keys = this.#options.config?.(name);
    return configsOf(name, number, workers, { ...keys, sip: { algorithm, ...keys?.sip } });
  }

  /** Makes the worker processes of a peer read {@link SimulationOptions.config} again. */
  reload(name: string): void {
    for (const config of this.#configsOf(name, this.peer(name).core.world.epoch)) {
      const peer = this.peer(config.name);
      peer.run(() => peer.reload(config));
    }
  }

  /**
   * Shuts a process down in the steps that SIGTERM starts in `peer/peer.ts`. Promises must be able to settle while the
   * clock runs.
   * @param patienceMs the time until a second signal ends the drain
   */
  async terminate(name: string, patienceMs: number): Promise<void> {
    const peer = this.peer(name);
    const { core, counters } = peer;
    const after = (delayMs: number): Promise<void> =>
      new Promise((resolve) => core.world.clock.after(delayMs, resolve));
    await after(0);
    const { linkStopMs, answersPollMs } = peerLimits;
    const finishRelaying = async (): Promise<void> => {
      while (peer.hasHttpClients && core.life.leftMs > 0) await after(answersPollMs);
      return core.finishRelaying();
    };
    await Promise.race([core.life.drained().then(finishRelaying), after(patienceMs)]);
    core.life.end();
    const startMs = this.clock.nowMs;
    do await after(answersPollMs);
    while (
      counters.requests.isAwaited(startMs - linkStopMs) &&
      this.clock.nowMs < startMs + linkStopMs
    );
    if (peer.isRunning) this.leave(name);
  }

  drain(name: string): void {
    this.peer(name).core.life.drain();
  }

  disable(name: string): void {
    this.peer(name).core.life.order({ status: 'disabled', quiesceMs: 0 });
  }

  /** Stops a peer cleanly: its links close, gossip reports that it has left, and the sprayer removes it. */
  leave(name: string): void {
    this.#end(name, false);
    this.#links.end(name, 'reset');
    this.#membership.end(name, 'left');
  }

  /**
   * Kills the process or the host of a peer.
   * @param noticedMs the time until gossip declares the peer dead; spreading that message to all peers takes additional
   *   time
   */
  kill(name: string, death: Death, noticedMs: number): void {
    this.#end(name, true);
    this.#links.end(name, death === 'process' ? 'reset' : 'silent');
    this.#membership.end(name, 'dead', noticedMs);
  }

  /**
   * Stalls the process of a peer. A long stall takes the peer's links down and makes the other peers declare it dead.
   * The peer then announces itself again when it resumes.
   * @param noticedMs the time until gossip declares the peer dead
   */
  standStill(name: string, durationMs: number, noticedMs: number): void {
    const peer = this.peer(name);
    peer.standStill();
    const whileStill = (delayMs: number, happen: () => void): void => {
      if (delayMs >= durationMs) return;
      this.clock.after(delayMs, () => {
        if (peer.isRunning) happen();
      });
    };
    whileStill(linkSilenceMs, () => this.#links.silence(name, true));
    whileStill(noticedMs, () => this.#membership.end(name, 'dead'));
    this.clock.after(durationMs, () => {
      if (!peer.isRunning) return;
      this.#links.silence(name, false);
      // A handler of a module continues as soon as its timer has fired, before the process reads its further input.
      const inTurn = (action: () => void): void =>
        peer.core.config.application.kind === 'embedded'
          ? void this.clock.after(0, action)
          : action();
      peer.goOn(durationMs, inTurn);
      inTurn(() => peer.core.membership.announce());
    });
  }

  /**
   * Makes gossip suspect a healthy peer. Each other peer learns of the suspicion at a random time, unless it has
   * already received the suspected peer's alive message.
   * @param refutedMs the time until the suspected peer announces that it is alive
   * @param doubters the peers that the suspicion reaches; by default all
   */
  suspect(name: string, refutedMs: number, doubters?: readonly string[]): void {
    this.#membership.suspect(name, doubters);
    this.clock.after(refutedMs, () => {
      if (this.peer(name).isRunning) this.#membership.refute(name);
    });
  }

  /** Takes down the link between two peers, while gossip still reports both as alive. */
  cut(peer: string, other: string): void {
    this.#links.cut(peer, other);
  }

  /** Restores a link that {@link cut} has taken down. */
  reconnect(peer: string, other: string): void {
    this.#links.join(peer, other);
  }

  /** Blocks the link port of a peer, as a firewall does. The peer's own links to the others stay up. */
  blockLinkPort(name: string): void {
    this.#links.block(name);
  }

  /** Delays the frames from one peer to another. If `isFull` is set, the link stays up but accepts no frames. */
  congest(from: string, to: string, delayMs: number, isFull = false): void {
    this.#links.congest(from, to, delayMs, isFull);
  }

  /**
   * Partitions the network between `side` and the other peers. Both parts declare each other dead and keep serving
   * until the partition heals.
   * @param noticedMs the time until gossip declares the other part dead
   */
  divide(side: readonly string[], durationMs: number, noticedMs: number): void {
    this.clock.after(durationMs, this.partition(side, noticedMs));
  }

  /** Like {@link divide}, but returns the function that heals the partition. */
  partition(side: readonly string[], noticedMs: number): () => void {
    const others = this.running.map(({ name }) => name).filter((name) => !side.includes(name));
    const pairs = side.flatMap((name) => others.map((other) => [name, other] as const));
    for (const pair of pairs) this.#links.cut(...pair);
    const heal = this.#membership.separate([...side], noticedMs);
    return () => {
      heal();
      for (const pair of pairs) this.#links.join(...pair);
      for (const peer of this.running) peer.run(() => peer.core.membership.announce());
    };
  }

  /** Replaces the rules, at a different random time on each peer. */
  replaceRules(rules: Rules | undefined): void {
    this.#rules = rules;
    for (const peer of this.running) {
      const replace = (): void => peer.run(() => peer.replaceRules(rules));
      this.clock.after(this.random() * this.gossipDelayMsMax, replace);
    }
  }

  /** The time after which a membership change has reached every peer's ring. */
  get settlesMs(): number {
    // A joining peer makes two announcements: `joining` and `ready`.
    return 2 * this.gossipDelayMsMax + ringChangeLimits.waitMsMax + 1;
  }

  settle(): void {
    this.clock.run(this.settlesMs);
  }

  #end(name: string, isSudden: boolean): void {
    const peer = this.peer(name);
    peer.stop(isSudden);
    this.#sprayer.targets = this.#sprayer.targets.filter((target) => target !== peer);
  }

  // --- clients

  /** Returns the peer to which the sprayer sends the next packet from an address. */
  ingress(source: string): SimulatedPeer<Application> | undefined {
    return this.#sprayer.choose(source);
  }

  /** Creates a SIP user agent outside the cluster. */
  phone(own: Partial<UserAgentOptions> = {}, host = phoneHost(this.phones.length + 1)): UserAgent {
    const number = this.phones.length + 1;
    const name = `phone${number}`;
    const address = `${host}:5062`;
    const { network } = this;
    const phone = new UserAgent({
      name,
      address,
      clock: this.clock,
      random: this.random,
      proxy: publicAddress,
      sendRequest: (bytes, to) => network.send(address, to, bytes, name),
      sendResponse: (bytes, to) => network.send(address, to, bytes, name),
      ...own,
    });
    network.attach(address, phone);
    this.phones.push(phone);
    return phone;
  }
}

/** Returns the default IP address of the phone with a serial number. */
export function phoneHost(number: number): string {
  return `198.51.${100 + (number >> 8)}.${number & 255}`;
}
