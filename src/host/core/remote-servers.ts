import type { Clock } from '../../base/clock.ts';
import type { ChangeOutcome } from '../admin/state-change.ts';
import type { Counters } from '../../base/counters.ts';
import { NetworkSet, parseAddress } from '../../base/network.ts';
import type { Health } from '../../base/health.ts';
import { isAlike } from '../../base/is-alike.ts';
import { defaultPool } from '../../base/pool.ts';
import { isNamedAfterHost } from '../../base/server-name.ts';
import type { Server } from '../../base/server.ts';
import {
  serverAddressText,
  Renewals,
  ServerRoster,
  type DecidedInstance,
  type RegisteredServer,
} from '../../cluster/state/index.ts';
import { serverLimits } from '../../cluster/state/limits.ts';
import { isLoopback } from '../config/address.ts';
import type { Config } from '../config/index.ts';
import { Timer } from '../../base/timer.ts';
import { HeartbeatSessions } from '../../proxy/sip-proxy/heartbeat-sessions.ts';
import { heartbeat } from '../../proxy/sip-proxy/heartbeat.ts';
import { isLiving, type AnnouncedMember, type ClusterView } from '../../cluster/view/index.ts';
import type { SharedState } from './shared-state.ts';
import type { UnlistedServers } from './unlisted-servers.ts';
import type { Log } from '../../base/log.ts';

export interface RemoteServersOptions {
  readonly config: Pick<Config, 'instances' | 'sip'>;
  readonly log: Log<'info'>;
  readonly clock: Clock;
  readonly counters: Counters;
  /** The replicated cluster state, which stores the registrations and the runtime overrides. */
  readonly state: Pick<SharedState, 'servers' | 'server' | 'instances' | 'setServer'>;
  /** Returns all members that gossip knows, including dead ones. */
  readonly members: () => readonly AnnouncedMember[];
  readonly view: () => ClusterView;
  readonly unlisted: Pick<UnlistedServers, 'compare' | 'of'>;
  /** Whether this peer has joined its cluster. */
  readonly hasJoined: () => boolean;
  /** Receives the new value of {@link RemoteServers.servers} whenever it changes. */
  readonly onChange: (servers: readonly Server[]) => void;
}

/**
 * Maintains the list of remote servers, which are application servers without a sidecar peer.
 *
 * The list combines three sources: `instances.list`, the addresses behind `instances.dns`, and servers that register by
 * the admin API or by heartbeats. A server registers at any one peer, which writes it to the replicated cluster state,
 * so that all peers build the same ring. A registration expires unless heartbeats or successful health checks renew it.
 */
export class RemoteServers {
  readonly #options: RemoteServersOptions;
  readonly #roster = new ServerRoster();
  readonly #renewals = new Renewals();
  readonly #sessions = new HeartbeatSessions();
  readonly #timer: Timer;
  /** The source addresses that may register servers by heartbeats. */
  readonly #registrars: NetworkSet;
  #registered: readonly RegisteredServer[] = [];
  /** The registered servers by address, because each heartbeat looks its server up. */
  #registeredAt: ReadonlyMap<string, readonly Server[]> = new Map();
  #decided: readonly DecidedInstance[] = [];
  /** The servers behind each DNS name. */
  readonly #found = new Map<string, readonly Server[]>();
  #servers: readonly Server[] = [];
  #text = '[]';

  constructor(options: RemoteServersOptions) {
    this.#options = options;
    this.#timer = new Timer(options.clock, () => this.#renew());
    this.#registrars = new NetworkSet(options.config.instances.register.from);
  }

  /** The remote servers that are configured, discovered by DNS or registered at run time, sorted by name. */
  get servers(): readonly Server[] {
    return this.#servers;
  }

  stop(): void {
    this.#timer.stop();
  }

  /** Replaces the servers that a DNS name resolves to. */
  discovered(servers: readonly Server[], dnsName = ''): void {
    this.#options.unlisted.compare(dnsName, this.#found.get(dnsName) ?? [], servers);
    this.#found.set(dnsName, servers);
    this.membersChanged();
  }

  /** Handles a JSON heartbeat on the `instances.register.listen` port, and returns the response if there is one. */
  registration(message: unknown, address: string): object | undefined {
    const { answer, living, stopped } = this.#sessions.take(message, address) ?? {};
    if (living !== undefined) this.#registerFromHeartbeat(living);
    if (stopped !== undefined) void this.forget(stopped.name);
    return answer;
  }

  /** Reads the registrations and the runtime overrides from the cluster state again. */
  stateChanged(): void {
    const { state } = this.#options;
    this.#registered = state.servers();
    this.#registeredAt = Map.groupBy(
      this.#registered.map(({ server }) => server),
      serverAddressText,
    );
    this.#decided = state.instances();
    this.#renewals.update(this.#registered, this.#options.clock.now());
    this.membersChanged();
  }

  /** Rebuilds the list of servers, and calls `onChange` only if it differs. */
  membersChanged(): void {
    const { config, hasJoined, counters, log, onChange } = this.#options;
    const registered = this.#registered.map(({ server }) => server);
    // The names are sorted, so that the order in which lookups finish cannot make peers differ.
    const dnsNames = [...this.#found.keys()].sort();
    const found = dnsNames.flatMap((name) => this.#found.get(name)!);
    const unlisted = dnsNames.flatMap((name) => this.#options.unlisted.of(name));
    // A server that sends heartbeats without a pool must not leave the pool of its DNS name.
    const pooled = found.filter(({ pool }) => pool !== undefined);
    const inPool = new Set(pooled.map(serverAddressText));
    const isKept = (one: Server): boolean =>
      one.pool !== undefined || !inPool.has(serverAddressText(one));
    const given = [...config.instances.list, ...registered.filter(isKept)].map((server) =>
      isNamedAfterHost(server) ? withDerivedName(server) : server,
    );
    const { servers, above } = this.#roster.update(
      {
        servers: [...given, ...[...found, ...unlisted].map(withDerivedName)],
        decided: this.#decided,
        peers: new Set(this.#peers().map(({ name }) => name)),
        applications: this.#applications(),
        hasJoined: hasJoined(),
      },
      this.#options.clock.now(),
    );
    this.#timer.set(Math.min(this.#roster.dueMs, this.#renewals.dueMs));
    const text = JSON.stringify(servers);
    if (text === this.#text) return;
    this.#text = text;
    this.#servers = servers;
    const names = servers.slice(0, serverLimits.loggedNamesMax).map(({ name }) => name);
    log.info({ servers: names, count: servers.length }, 'the list of remote servers changed');
    if (above > 0) counters.count('servers_left_out', 'full', above);
    onChange(servers);
  }

  /**
   * Registers a server or renews its registration. An unchanged registration is written to the cluster state only when
   * it is getting stale, because heartbeats are frequent and every write is replicated.
   */
  async register(server: Server): Promise<ChangeOutcome | 'known'> {
    const { state, counters } = this.#options;
    const known = state.server(server.name);
    const isSame = known !== undefined && isAlike(known.server, server);
    counters.count('server_heartbeats', isSame ? 'known' : 'changed');
    if (isSame && !this.#renewals.isStale(server.name, this.#options.clock.now())) return 'known';
    return state.setServer(server.name, { server, renewal: (known?.renewal ?? 0) + 1 });
  }

  /**
   * Handles a SIP heartbeat. A known application always gets a response, but only a permitted source address registers.
   * @param isKnown whether the message came from an application that this peer knows
   * @returns the response, or undefined if the message is not a heartbeat or its source is neither known nor permitted
   */
  heartbeat(message: Buffer, address: string, isKnown: boolean): Buffer | undefined {
    const beat = heartbeat(message, address);
    if (beat === undefined) return undefined;
    const mayRegister = this.isRegistrar(address);
    if (mayRegister && beat.server !== undefined) this.#registerFromHeartbeat(beat.server);
    return mayRegister || isKnown ? beat.answer : undefined;
  }

  isRegistrar(address: string): boolean {
    const groups = parseAddress(address);
    return groups !== undefined && this.#registrars.has(groups);
  }

  /**
   * Registers the server of a heartbeat, unless it has a sidecar peer or is configured. A server that is registered
   * under another name keeps that name, and a heartbeat without a pool leaves the server in its pool.
   */
  #registerFromHeartbeat(server: Server): void {
    const endpoint = serverAddressText(server);
    const isServed =
      this.#applications().has(endpoint) || this.#deliveryObjection(server) !== undefined;
    const isListed = this.#options.config.instances.list.some(
      (one) => serverAddressText(one) === endpoint,
    );
    if (isServed || isListed) return;
    const here = this.#registeredAt.get(endpoint) ?? [];
    const known = here.find(({ name }) => name === server.name) ?? here[0];
    if (known !== undefined && known.name !== server.name) return void this.register(known);
    const { pool = known?.pool ?? defaultPool, ...rest } = server;
    void this.register(pool === defaultPool ? rest : { ...rest, pool });
  }

  /** Returns why a registration through the admin API is rejected, or undefined if it is accepted. */
  objection(server: Server): string | undefined {
    return this.#deliveryObjection(server) ?? this.#poolObjection(server);
  }

  #poolObjection(server: Server): string | undefined {
    const { name, sip } = server;
    const address = serverAddressText(server);
    const other = this.#servers.find(
      (one) => one.name !== name && serverAddressText(one) === address,
    );
    if (sip === undefined || other === undefined || other.pool === server.pool) return undefined;
    return `${address} is already the SIP address of ${other.name} in pool ${other.pool ?? defaultPool}; a server in several pools needs one SIP port for each pool`;
  }

  /** Returns why the peers could not deliver to a server, or undefined if they can. */
  #deliveryObjection({ sip, http }: Server): string | undefined {
    const { address } = this.#options.config.sip.internal;
    if (sip !== undefined && !isLoopback(sip.host) && isLoopback(address))
      return `${sip.host} cannot send responses to the loopback address ${address}; set sip.internal.address on every peer to an address that the servers can reach`;
    const local = [sip, http].find(
      (endpoint) => endpoint !== undefined && isLoopback(endpoint.host),
    );
    const living = this.#peers().filter(isLiving);
    const isOneMachine = living.length < 2 || living.every((peer) => isLoopback(peer.address));
    if (local === undefined || isOneMachine) return undefined;
    return `${local.host} is a loopback address, which means a different host at each peer; use an address at which all peers can reach the server`;
  }

  healthOf(name: string): Health | undefined {
    const seen = this.#options.view().instances.get(name);
    return seen && (seen.health ?? 'up');
  }

  /** Removes a registration. Returns undefined if no server of that name is registered. */
  forget(name: string): Promise<ChangeOutcome> | undefined {
    const { state } = this.#options;
    return state.server(name) === undefined ? undefined : state.setServer(name, undefined);
  }

  #peers(): readonly AnnouncedMember[] {
    return this.#options.members().filter(({ announced }) => announced !== undefined);
  }

  /** Returns the `host:port` of every application that has a sidecar peer, alive or dead. */
  #applications(): ReadonlySet<string> {
    return new Set(this.#peers().flatMap(({ announced }) => announced!.applications));
  }

  /** Renews the stale registrations of healthy servers, and removes the expired ones. */
  #renew(): void {
    const { state, log } = this.#options;
    const { stale, expired } = this.#renewals.take(this.#options.clock.now());
    for (const name of stale.filter((one) => this.healthOf(one) === 'up')) {
      const server = state.server(name)?.server;
      if (server !== undefined) void this.register(server);
    }
    for (const name of expired) {
      log.info(
        { server: name },
        "a remote server's registration expired because it sent no heartbeat",
      );
      void state.setServer(name, undefined);
    }
    this.membersChanged();
  }
}

function withDerivedName(server: Server): Server {
  return { ...server, hasDerivedName: true };
}
