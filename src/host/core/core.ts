import type { KeyDigest } from '../../base/key-digest.ts';
import { answerOf } from '../../cluster/messages/index.ts';
import type { Config } from '../config/index.ts';
import type { KnownPeer } from '../../observability/diagnostics/explain/index.ts';
import { reportRequest } from '../../observability/status/report.ts';
import {
  answerTo,
  traceRequest,
  traceResultOf,
  type TraceResult,
} from '../../observability/diagnostics/trace/index.ts';
import type { LinkHandler } from '../io/link/link.ts';
import { compareRings } from '../../cluster/routing/ring-comparison.ts';
import { shortDigest } from '../../protocol/ring/index.ts';
import type { ApplicationOutlet } from './application.ts';
import { ClusterNode } from './cluster-node.ts';
import { Features } from './features.ts';
import { HttpProxy } from './http-proxy.ts';
import { moduleOutlet } from './module-outlet.ts';
import { Monitor, checkRecorders } from './monitor.ts';
import { subscribePipeline } from './sip-messages.ts';
import { SipProxy } from './sip-proxy.ts';
import { StampRotation } from './stamp-rotation.ts';
import type { World } from './world.ts';

/*
 * Assembles everything in a peer that makes decisions, from a configuration and a `World`.
 *
 * The real peer, the simulator and the offline `explain` command all call `new Core(config, world)`, so seeded
 * simulations test the same wiring that runs in production. The core performs no I/O and reads no system clock. It
 * sends through the `World` (world.ts), and the world passes its input to these entry points:
 *
 * - `sip` receives SIP messages from clients and applications (sip-proxy.ts).
 * - `outlet` receives those of an embedded module (module-outlet.ts).
 * - `http` gives the listeners their pipeline and delivers their requests (http-proxy.ts).
 * - `linkHandler` and `peerUp` receive frames and events from other peers.
 * - `membership` receives gossip events, and `life` the orders to drain and to end (cluster-node.ts).
 *
 * Most additions are features, which have their own folders (`features/feature.ts`). Give a part `world.clock` for its
 * timers, and it runs in the simulator without further work.
 */
export class Core extends ClusterNode {
  readonly features: Features;
  readonly sip: SipProxy;
  readonly http: HttpProxy;
  /** Receives the SIP messages of an embedded module. */
  readonly outlet: ApplicationOutlet;
  /** Searches the trace buffers of this peer. Undefined if tracing is off. */
  readonly trace: TraceResult | undefined;
  readonly monitor: Monitor;
  readonly stampRotation: StampRotation = new StampRotation(this);
  readonly linkHandler: LinkHandler;

  constructor(config: Config, world: World) {
    super(config, world);
    const features = (this.features = new Features(this, checkRecorders(this)));
    const sip = (this.sip = new SipProxy(this, features));
    const http = (this.http = new HttpProxy(this, features.httpStages));
    this.outlet = moduleOutlet(this, features, sip);
    this.trace = traceResultOf(sip.traceBuffer, http.options.traceBuffer, world.clock.unixMs);
    this.monitor = new Monitor(this, features.all);
    this.#subscribe();
    this.linkHandler = this.#linkHandler();
  }

  /**
   * Updates the subsystems that cache configuration values, after a reload has changed the given configuration keys.
   */
  configChanged(keys: readonly string[]): void {
    this.sip.configChanged(keys);
    this.monitor.settings.configChanged();
    if (keys.some((key) => key === 'pools' || key.startsWith('http.'))) this.http.configChanged();
    if (keys.includes('sip.algorithm') || keys.includes('pools')) this.membership.startConverging();
    if (keys.includes('pools')) this.membership.poolsChanged();
    this.servers.membersChanged();
    this.calls.serversChanged(this.servers.servers);
    this.membership.announce();
  }

  /** The last stage of a shutdown: rejects new calls, and waits for the calls that ring through this peer. */
  async finishRelaying(): Promise<void> {
    if (this.life.leftMs === 0) return;
    const count = this.sip.pipeline?.close(!this.membership.isCovered);
    if (count === undefined) return;
    await this.life.relayed(() =>
      this.features.all.reduce((sum, { pending = 0 }) => sum + pending, count()),
    );
  }

  override peerUp(peer: string): void {
    super.peerUp(peer);
    this.sip.peerUp(peer);
    this.world.sipServers?.peerUp(peer);
  }

  override stop(): void {
    this.sip.stop();
    this.http.stop();
    this.monitor.stop();
    super.stop();
  }

  /** Returns the state that `explain` runs the pipelines on, or undefined until SIP has started. */
  explainable(): KnownPeer | undefined {
    const { config, world, view, http } = this;
    const { options } = this.sip;
    const { engines } = this.features.media;
    if (options === undefined) return undefined;
    const isDirect = (instance: string): boolean =>
      instance === view().instance || view().instances.get(instance)?.isServer === true;
    return {
      surroundings: {
        self: config.name,
        isReached: (instance) => isDirect(instance) || world.links.isUp(instance),
        isSilent: (instance) => !isDirect(instance) && world.links.isSilent(instance),
        numberKnown: (number) => world.rules.numberKnown(number),
        primaryAt: this.primaryAt,
        ...(engines.isConfigured && { engines }),
      },
      ...(config.rules.script !== undefined && { script: { isRun: false } }),
      stampKeys: config.stamps.keys,
      sip: {
        ...options,
        ...this.features.dryServices,
        shedding: {
          rejectionOf: (request, arrival) => options.shedding?.rejectionOf(request, arrival),
          dropsStale: () => false,
          confirmationDueMs: () => Infinity,
        },
      },
      http: {
        parts: http.options,
        entrances: config.http,
        issuerOf: (digest) => http.pipeline.issuedIds.issuerOf(digest),
      },
    };
  }

  /** Asks an instance for the primary of a session. Resolves to undefined if it runs no module or knows of none. */
  readonly primaryAt = async (instance: string, key: KeyDigest): Promise<string | undefined> => {
    const { self, instances } = this.view();
    if (instances.get(instance)?.sessions !== 'module') return undefined;
    const digest = shortDigest(key);
    if (instance === self) return this.sessions?.store.whereIs(digest);
    return new Promise((resolve) => {
      this.messenger.query([instance], { kind: 'find-primary', digest }, (found) =>
        resolve(found?.instance),
      );
    });
  };

  #subscribe(): void {
    const { dispatcher, sip, world } = this;
    subscribePipeline(dispatcher, () => sip.pipeline);
    dispatcher.on('window-gate', (gate) => sip.windows?.receive(gate));
    dispatcher.on('window-report', (report) => sip.windows?.receive(report));
    dispatcher.answer('find-detour', (query) => answerOf(this.detours.offer(query)));
    dispatcher.on('detour', (offer) => this.detours.learn(offer));
    dispatcher.answer('find-sent-by', (query) =>
      world.sipServers?.hasPassed(query) === true ? answerOf('yes') : undefined,
    );
    dispatcher.serve(traceRequest, (query) => answerTo(query, this.trace));
    dispatcher.serve(reportRequest, this.monitor.report);
    dispatcher.on('history-row', ({ process, row }) =>
      this.monitor.sharedHistory.set(process, row),
    );
  }

  #linkHandler(): LinkHandler {
    const { dispatcher, sip, http, world } = this;
    return {
      sipRequest: (message, envelope) => sip.receiveRelayed(message, envelope),
      sipResponse: (message) => sip.receiveRelayedResponse(message),
      toApplication: (message) => sip.receiveForApplication(message),
      toFlow: (message, flow, target) => sip.receiveForFlow(message, flow, target),
      note: dispatcher.note,
      tables: this.tables.receive,
      ask: dispatcher.ask,
      http: (request, envelope, response) => {
        if (envelope.instance === '') return dispatcher.request(request, response);
        const ring = compareRings(envelope, this.membership.view, world.counters, 'http');
        if (ring === 'unknown') this.membership.otherRingSeen();
        return http.receiveRelayed(request, envelope, response);
      },
      clientGone: (client) => world.httpServers.poolOf(this.instance)?.clientGone(client),
    };
  }
}
