import { randomBytes } from 'node:crypto';
import type { Logger } from 'pino';
import { formatHostPort } from '../../base/network.ts';
import { Backlog } from '../../proxy/overload/backlog.ts';
import { instanceNameOf } from '../../cluster/view/index.ts';
import { canonicalHost } from '../config/address.ts';
import { hasSipServers, seeksOtherPeers } from '../config/index.ts';
import { maySendFromInternal } from '../config/sections/floating.ts';
import type { Core } from '../core/core.ts';
import { MonitoredSipServers, sipServerOptionsOf } from '../core/sip-servers.ts';
import type { SipSockets } from '../core/world.ts';
import type { DescriptorBudget } from '../io/descriptor-budget.ts';
import { createOutgoingResolver, type SipResolver } from '../io/dns/index.ts';
import { EngineSockets } from '../io/engine-sockets.ts';
import { FloatingAddresses } from '../io/sip/floating-addresses.ts';
import { SipListeners } from '../io/sip/index.ts';
import { sprayedAddresses } from '../io/sip/sprayed-address.ts';
import { sampleTurns } from '../io/turn-sampler.ts';
import { applicationAt, type SenderPlace } from '../io/upstream-sip/application-sender.ts';
import { NamedApplications } from '../io/upstream-sip/named-applications.ts';
import { UpstreamSip } from '../io/upstream-sip/upstream-sip.ts';
import type { HostedFeatures } from './hosted-features.ts';
import { TrustedProxies } from './trusted-proxies.ts';

/** The SIP sockets of a peer, with their DNS resolver and the measurement of its load. */
export class SipIo {
  /** The interface through which the core uses the listeners. */
  readonly sockets: SipSockets;
  readonly listeners: SipListeners;
  /** The SIP servers that the peer delivers to; undefined if the configuration allows for no such servers. */
  readonly upstream: MonitoredSipServers | undefined;
  readonly #core: Core;
  #sprayedAddresses: ReadonlySet<string> = new Set();
  readonly #resolver: SipResolver;
  readonly #engines: EngineSockets;
  readonly #load: Backlog;
  #stopSampling: (() => void) | undefined;

  constructor(core: Core, descriptors: DescriptorBudget, log: Logger, hosted: HostedFeatures) {
    const { config, world, features, sip: proxy } = core;
    const { sip } = config;
    const { counters } = world;
    const { now } = world.clock;
    const common = { mirror: hosted, counters, now, log };
    this.#core = core;
    this.#load = new Backlog(sip.overload.eventLoopDelayMs, now);
    const floating = sip.floating && new FloatingAddresses(sip.floating);
    const listeners = (this.listeners = new SipListeners({
      ...common,
      floating,
      isSprayed: (address) => this.#isSprayed(address),
      listeners: sip.listeners,
      ...(sip.publicAddress === undefined ? {} : { publicAddress: sip.publicAddress }),
      connections: sip.connections,
      descriptors,
      trustedProxies: new TrustedProxies(config.http.trustedProxies),
      trunks: () => config.trunks,
      issued: hosted.issued,
      unlimitedSources: sip.protection.allow,
      receive: (message, arrival) => proxy.receive(message, arrival),
      wentAway: (flow) => features.pages.closed(flow),
    }));
    const { addressesOf } = new NamedApplications(now);
    const instanceAt = (origin: SenderPlace): string | undefined =>
      applicationAt(origin, core.view(), addressesOf);
    let serverSockets: UpstreamSip | undefined;
    if (hasSipServers(config)) {
      serverSockets = new UpstreamSip({
        ...common,
        local: sip.internal,
        advertise: sip.internal.advertise,
        sharedAddress: () => floating?.sourceForServers,
        request: (message, arrival, instance) => proxy.serverRequest(message, arrival, instance),
        response: (message, instance) => proxy.serverResponse(message, instance),
        refused: (message, instance) => proxy.serverUnreachable(message, instance),
        applicationAt: instanceAt,
        unknownSender: (message, address) =>
          core.servers.heartbeat(message, address, false) ?? proxy.rejectLooped(message),
      });
      this.upstream = new MonitoredSipServers({
        ...sipServerOptionsOf(core),
        sockets: serverSockets,
        newToken: () => randomBytes(12).toString('hex'),
      });
    }
    const lookupsMax = descriptors.dnsLookupsMax;
    this.#resolver = createOutgoingResolver({ config, counters, log, now, lookupsMax });
    this.#engines = new EngineSockets(features.media.engines, now);
    this.sockets = {
      sendToEngine: (address, datagram) => this.#engines.send(address, datagram),
      answer: listeners.answer.bind(listeners),
      sendOnFlow: listeners.sendOnFlow.bind(listeners),
      send: listeners.send.bind(listeners),
      isClosed: listeners.isClosed.bind(listeners),
      resolve: (destination, seed, found) =>
        this.#resolver.resolve(destination, seed, (targets) =>
          found(targets.map((target) => listeners.withListener(target))),
        ),
      isApplication: (arrival) =>
        serverSockets?.isSender(arrival) === true || instanceAt(arrival) !== undefined,
      floating: floating && {
        check: () => {
          if (floating.check()) listeners.addressesChanged();
          if (maySendFromInternal(sip.floating)) void serverSockets?.followSharedAddress();
          return floating.isHeld;
        },
        presence: () => floating.presence(),
        flowFor: (flow, destination) => listeners.floatingFlow(flow, destination),
        closeConnections: () => listeners.closeFloatingConnections(),
      },
      load: this.#load,
      stalls: this.#load,
    };
  }

  /** A single peer gets all packets for the sprayer's address, and its carriers may allow no other one. */
  #isSprayed(address: string): boolean {
    const { config, instance, life, membership } = this.#core;
    if (!this.#sprayedAddresses.has(canonicalHost(address))) return false;
    if (!life.hasJoined) return seeksOtherPeers(config);
    return membership.members().some((member) => instanceNameOf(member) !== instance);
  }

  /** Looks up the DNS names in the sources of trunks, without which a carrier's first call would have an unknown source. */
  resolveSources(): Promise<void> {
    const { sources } = this.#core.features.trunks;
    return new Promise((done) => sources.start(this.#resolver.lookUpSource, done));
  }

  /** Binds the listeners. An upstream application starts and stops the socket for SIP servers itself. */
  async start(): Promise<void> {
    const { config, features, sip } = this.#core;
    if (config.application.kind === 'embedded') await this.upstream?.start();
    this.#sprayedAddresses = await sprayedAddresses(config.sip.listeners, config.sip.publicAddress);
    await this.listeners.start();
    // A TLS terminator in front of a listener addresses its readiness probes to the socket's own address.
    const behindTls = this.listeners.bound
      .filter(({ advertisedTransport }) => advertisedTransport !== undefined)
      .map(({ address, port }) => formatHostPort(address, port));
    const { public: addresses = [], internal } = config.sip.floating ?? {};
    const floating = addresses.flatMap((address) =>
      this.listeners.bound.map(({ port }) => formatHostPort(address, port)),
    );
    if (internal !== undefined) floating.push(internal);
    sip.start(this.listeners.listenerNames, [...behindTls, ...floating]);
    if (sip.options !== undefined) features.trunks.startProbes(sip.options);
    this.#core.floating?.start();
    this.#stopSampling = sampleTurns(this.#load);
  }

  async stop(): Promise<void> {
    this.#core.features.trunks.stopProbes();
    this.#stopSampling?.();
    this.#resolver.close();
    if (this.#core.config.application.kind === 'embedded') await this.upstream?.stop();
    await this.listeners.stop();
    this.#engines.stop();
  }
}
