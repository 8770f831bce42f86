import { isDeepStrictEqual } from 'node:util';
import { LimitedLog } from '../../base/limited-log.ts';
import { formatHostPort } from '../../base/network.ts';
import { defaultPool } from '../../base/pool.ts';
import type { Server } from '../../base/server.ts';
import {
  acceptsNewSessions,
  livingPeers,
  ringsFor,
  type WebServer,
} from '../../cluster/view/index.ts';
import { parseHostPort } from '../config/address.ts';
import type { Config, HealthConfig, UpstreamHttpConfig } from '../config/index.ts';
import { upstreamHttp } from '../config/sections/application.ts';
import { poolHealth } from '../config/sections/pools.ts';
import { remoteHttpSettings } from '../config/sections/remote-settings.ts';
import { inheritedResponseMs } from '../config/sections/server-settings.ts';
import type { Core } from '../core/core.ts';
import type { HttpServers } from '../core/world.ts';
import { httpLimits, httpTimeouts } from '../../protocol/http/limits.ts';
import { createUpstreamHttp } from '../io/application/upstream.ts';
import type { ShownCertificate } from '../io/certificate-files.ts';
import type { DescriptorBudget } from '../io/descriptor-budget.ts';
import {
  differsOnlyInLimits,
  type UpstreamHttpOptions,
  type UpstreamHttpPool,
} from '../io/upstream-http/pool.ts';
import { SharedQueue } from '../io/upstream-http/shared-queue.ts';
import { UpstreamTls } from '../io/upstream-tls/upstream-tls.ts';
import { digestOfPool } from '../../protocol/ring/index.ts';
import type { IssuedPairs } from '../io/accept/tls-credentials.ts';
import { createHttpListeners, type HttpListeners } from './http-listeners.ts';

interface ServerSettings {
  readonly config: UpstreamHttpConfig;
  readonly health: HealthConfig;
}

/** Returns the settings of `http.unavailableHost`, if requests are proxied to it. */
function fallbackSettings({
  unavailableHost,
  timeouts,
}: Config['http']): UpstreamHttpConfig | undefined {
  if (unavailableHost?.mode !== 'proxy') return undefined;
  return upstreamHttp.parse({
    ...parseHostPort(unavailableHost.host),
    ejection: { failures: 0 },
    timeouts: { responseMs: inheritedResponseMs(timeouts) },
  });
}

/** Returns the settings of another sidecar peer's web server. That peer decides the protocol, and whether TLS is used. */
function adoptedSettings(peer: Config, name: string, server: WebServer): UpstreamHttpConfig {
  const own = peer.application.kind === 'upstream' ? peer.application.http : undefined;
  const address = parseHostPort(server.address) ?? { host: server.address, port: 0 };
  const { tls, ...settings } = remoteHttpSettings(peer, name, address, own);
  const secure = server.isTls ? { tls: { ...tls, enabled: true } } : {};
  return { ...settings, protocol: server.protocol, ...secure };
}

/** The HTTP listeners of a peer, and its connection pools to upstream servers. */
export class HttpIo implements HttpServers {
  /** The pool of the local application; undefined if that is not an HTTP server. */
  readonly upstream: UpstreamHttpPool | undefined;
  readonly #core: Core;
  readonly #descriptors: DescriptorBudget;
  /** The connection pool of `http.unavailableHost`, if requests are proxied to it. */
  readonly #fallback: UpstreamHttpPool | undefined;
  /** The connection pools of the remote servers, by instance. */
  readonly #servers = new Map<string, { settings: ServerSettings; pool: UpstreamHttpPool }>();
  readonly #sharedQueue = new SharedQueue((instance) => this.#servers.get(instance)?.pool);
  /** The connection pools of the other sidecar peers' web servers, by address. */
  readonly #adoptedPools = new Map<string, UpstreamHttpPool>();
  #adopted: ReadonlyMap<string, WebServer> = new Map();
  readonly #tls: UpstreamTls;
  readonly #listeners: HttpListeners;
  #stopped: Promise<void> | undefined;

  /** @param onBodyBytes receives the number of body bytes that were read from or written to a client */
  constructor(
    core: Core,
    descriptors: DescriptorBudget,
    onBodyBytes: (bytes: number) => void,
    issued: IssuedPairs,
  ) {
    const { name, application, http } = core.config;
    this.#core = core;
    this.#descriptors = descriptors;
    const { counters, log, clock } = core.world;
    this.#tls = new UpstreamTls({ counters, log, now: clock.now });
    const own = application.kind === 'upstream' ? application.http : undefined;
    this.upstream = own && this.#createPool(own, name, poolHealth(core.config, core.config.pool));
    const fallback = fallbackSettings(http);
    this.#fallback = fallback && this.#createPool(fallback);
    this.#listeners = createHttpListeners(core, descriptors, this.#fallback, onBodyBytes, issued);
  }

  /** Binds the listeners. The pools connect on demand. */
  async start(): Promise<void> {
    for (const listener of this.#listeners.all) await listener.start();
  }

  /** The `host:port` of the first listener, or undefined if there is none. */
  get address(): string | undefined {
    const [listen] = this.#core.config.http.listeners;
    const [listener] = this.#listeners.all;
    return listen && listener && formatHostPort(listen.address, listener.port);
  }

  /** The number of open client connections. */
  get connections(): number {
    return this.#listeners.all.reduce((sum, { connections }) => sum + connections, 0);
  }

  /** The certificates that the listeners present. */
  get certificates(): ShownCertificate[] {
    return this.#listeners.all.flatMap((listener) => listener.certificates);
  }

  async reloadCertificates(): Promise<void> {
    await Promise.all(this.#listeners.all.map((listener) => listener.reloadCertificates()));
  }

  poolOf(instance: string): UpstreamHttpPool | undefined {
    if (instance === this.#core.instance) return this.upstream;
    if (this.#core.upstreams.servesHttp(instance)) return this.adoptedPoolOf(instance);
    return this.#servers.get(instance)?.pool;
  }

  setAdopted(servers: ReadonlyMap<string, WebServer>): void {
    this.#adopted = servers;
    const wanted = new Set(Array.from(servers.values(), ({ address }) => address));
    for (const [address, pool] of this.#adoptedPools) {
      if (wanted.has(address) || pool.exchanges > 0) continue;
      this.#adoptedPools.delete(address);
      void pool.stop();
    }
  }

  adoptedPoolOf(instance: string): UpstreamHttpPool | undefined {
    const server = this.#adopted.get(instance);
    if (server === undefined) return undefined;
    const { config, membership } = this.#core;
    const pool =
      this.#adoptedPools.get(server.address) ??
      this.#createPool(
        adoptedSettings(config, instance, server),
        instance,
        poolHealth(config, membership.view.instances.get(instance)?.pool),
      );
    this.#adoptedPools.set(server.address, pool);
    return pool;
  }

  setServers(servers: readonly Server[]): void {
    const peer = this.#core.config;
    const wanted = new Map<string, ServerSettings>();
    for (const { name, http, pool } of servers) {
      if (http === undefined) continue;
      const config = remoteHttpSettings(peer, name, http);
      wanted.set(name, { config, health: poolHealth(peer, pool) });
    }
    for (const [name, { settings, pool }] of this.#servers) {
      const next = wanted.get(name);
      if (next === undefined || !differsOnlyInLimits(settings.config, next.config)) {
        this.#servers.delete(name);
        void pool.stop();
      } else {
        this.#servers.set(name, { settings: next, pool });
        pool.setLimits(next.config, peer.http.contextRoots);
        if (!isDeepStrictEqual(settings.health, next.health)) pool.setHealth(next.health);
      }
    }
    for (const [name, settings] of wanted) {
      if (this.#servers.has(name)) continue;
      this.#servers.set(name, {
        settings,
        pool: this.#createPool(settings.config, name, settings.health, this.#sharedQueue),
      });
    }
  }

  /** Applies the reloaded configuration to all listeners and connection pools. */
  configChanged(): void {
    this.#listeners.configChanged();
    const { application, http } = this.#core.config;
    const own = application.kind === 'upstream' ? application.http : undefined;
    if (own !== undefined) this.upstream?.setLimits(own, http.contextRoots);
    const fallback = fallbackSettings(http);
    if (fallback !== undefined) this.#fallback?.setLimits(fallback);
    this.setServers(this.#core.servers.servers);
  }

  /** Starts or stops asking clients to reconnect. All requests are still served. */
  turnAway(isLeaving: boolean): void {
    for (const listener of this.#listeners.all) {
      if (isLeaving) listener.drain();
      else listener.undrain();
    }
  }

  /**
   * Closes the listeners at once, and each connection when its exchange has ended or timed out. Only the first call has
   * an effect.
   * @param patienceMs the time that active exchanges get; at least `httpTimeouts.lingerMs` applies
   */
  stop(patienceMs = 0): Promise<void> {
    this.#stopped ??= this.#stop(Math.max(patienceMs, httpTimeouts.lingerMs));
    return this.#stopped;
  }

  async #stop(patienceMs: number): Promise<void> {
    await Promise.all(this.#listeners.all.map((listener) => listener.stop(patienceMs)));
    this.#tls.stop();
    await this.#fallback?.stop();
    await Promise.all([...this.#servers.values()].map(({ pool }) => pool.stop()));
    await Promise.all([...this.#adoptedPools.values()].map((pool) => pool.stop()));
  }

  /**
   * @param instance undefined for the fallback server
   * @param health undefined for a pool that does not monitor the instance's health
   */
  #createPool(
    config: UpstreamHttpConfig,
    instance?: string,
    health?: HealthConfig,
    sharedQueue?: SharedQueue,
  ): UpstreamHttpPool {
    const { world, membership, config: peer } = this.#core;
    const log = new LimitedLog(world.log, world.clock.now);
    const server = { ...config, instance: instance ?? config.host };
    const connectTls: UpstreamHttpOptions['connectTls'] =
      config.tls?.enabled === true
        ? (protocol, socket, requestedName) =>
            this.#tls.connect({ ...server, requestedName }, protocol, socket)
        : undefined;
    const options = {
      config,
      instance,
      connectTls,
      counters: world.counters,
      log,
      descriptors: this.#descriptors,
      tunnelsMax: (): number => Math.max(httpLimits.upstreamTunnelsMax, peer.http.connections.max),
      // Only the worker processes of this peer deliver to its sidecar server.
      sharers: (): number =>
        instance === peer.name
          ? membership.otherWorkers.length
          : livingPeers(membership.members()).length - 1,
    };
    if (instance === undefined || health === undefined) return createUpstreamHttp(options);
    const healthChanged = (): void => membership.healthChanged(instance);
    const hasAlternative = (): boolean => {
      const { view } = membership;
      const { pool = defaultPool } = view.instances.get(instance) ?? {};
      return ringsFor(view, digestOfPool(pool)).some(({ members }) =>
        members.some(({ name }) => name !== instance && acceptsNewSessions(view, name)),
      );
    };
    const { contextRoots } = peer.http;
    const createPoolAt = (port: number, current: UpstreamHttpConfig): UpstreamHttpPool =>
      this.#createPool({ ...current, port }, instance);
    const isKeyActive: UpstreamHttpOptions['isKeyActive'] = (digest) =>
      this.#core.affinity.shared.stateAt(instance, digest) === 'active';
    const poolOf = (name: string): string =>
      membership.view.instances.get(name)?.pool ?? defaultPool;
    const otherServers = (): UpstreamHttpPool[] =>
      [...this.#servers].flatMap(([name, { pool }]) =>
        name !== instance && poolOf(name) === poolOf(instance) ? pool : [],
      );
    const checks = {
      health,
      otherServers,
      healthChanged,
      hasAlternative,
      isKeyActive,
      createPoolAt,
    };
    const limitsOverload = peer.http.overload.enabled;
    return createUpstreamHttp({ ...options, ...checks, contextRoots, limitsOverload, sharedQueue });
  }
}
