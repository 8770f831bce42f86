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
import { transactionLimits } from '../../protocol/sip/limits.ts';
import type { Ban } from '../../proxy/sip-proxy/bans/ban-list.ts';
import { callTableFlow, returnedFlowPrefix } from '../../proxy/sip-proxy/flows/flow-id.ts';
import { ClusterNode } from './cluster-node.ts';
import { HttpProxy } from './http-proxy.ts';
import { Monitor, checkRecorders } from './monitor.ts';
import { subscribePipeline } from './sip-messages.ts';
import { SipProxy } from './sip-proxy.ts';
import type { World } from './world.ts';

/*
 * Assembles everything in a peer that makes decisions, from a configuration and a `World`.
 *
 * The real peer, the simulator and the offline `explain` command all call `new Core(config, world)`, so seeded
 * simulations test the same wiring that runs in production. The core performs no I/O and reads no system clock. It
 * sends through the `World` (world.ts), and the world passes its input to these entry points:
 *
 * - `sip` receives SIP messages from clients and applications (sip-proxy.ts).
 * - `http` gives the listeners their pipeline and delivers their requests (http-proxy.ts).
 * - `linkHandler` and `peerUp` receive frames and events from other peers.
 * - `membership` receives gossip events, and `life` the orders to drain and to end (cluster-node.ts).
 *
 * To add a subsystem, construct it in `ClusterNode`, or in one of the proxies if only that protocol uses it. A SIP
 * feature implements `SipFeature`. Give it `world.clock` for its timers, and it runs in the simulator without further work.
 */
export class Core extends ClusterNode {
  readonly sip: SipProxy;
  readonly http: HttpProxy;
  /** Searches the trace buffers of this peer. Undefined if tracing is off. */
  readonly trace: TraceResult | undefined;
  readonly monitor: Monitor;
  readonly linkHandler: LinkHandler;

  constructor(config: Config, world: World) {
    super(config, world);
    const { clock, counters } = world;
    const recorders = checkRecorders(this);
    const sip = (this.sip = new SipProxy(this, recorders));
    const http = (this.http = new HttpProxy(this));
    this.trace = traceResultOf(sip.traceBuffer, http.options.traceBuffer, clock.unixMs);
    this.monitor = new Monitor(this, sip.features, () => this.bans());
    const { dispatcher } = this;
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
      this.monitor.historyCopies.add(process, row),
    );
    // A call to a trunk may not be retransmitted, so it passes for as long as its ingress peer can cancel it.
    const isOldInvite = (message: Buffer, trunk: string | undefined): boolean =>
      (trunk === undefined || world.sip.stalls.isResuming(transactionLimits.timeoutMs)) &&
      sip.pipeline?.isOldInvite(message) === true;
    this.linkHandler = {
      sipRequest: (message, envelope) => sip.receiveRelayed(message, envelope),
      sipResponse: (message) => sip.receiveRelayedResponse(message),
      toApplication: (message) => sip.receiveForApplication(message),
      toFlow: (message, named, target) => {
        sip.relayedFailures.request(message);
        const flow = this.detours.passToFlow(named, target, message);
        if (flow === undefined) return;
        if (flow === callTableFlow) sip.observeCopy(message);
        else if (flow.startsWith(returnedFlowPrefix)) sip.pipeline?.returnedByFlow(message, flow);
        else if (isOldInvite(message, target?.trunk)) counters.count('sip_drops', 'stood-still');
        else if (target?.trunk !== undefined)
          sip.pipeline?.sendToTrunk(message, { ...target, listener: flow });
        else if (!world.sip.sendOnFlow(flow, target, message))
          sip.pipeline?.flowGone(message, flow);
      },
      note: dispatcher.note,
      tables: this.tables.receive,
      ask: dispatcher.ask,
      http: (request, envelope, response) => {
        if (envelope.instance === '') return dispatcher.request(request, response);
        const ring = compareRings(envelope, this.membership.view, counters, 'http');
        if (ring === 'unknown') this.membership.otherRingSeen();
        return http.receiveRelayed(request, envelope, response);
      },
      clientGone: (client) => world.httpServers.poolOf(this.instance)?.clientGone(client),
    };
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

  /** Returns the cluster's bans and the sources that guess passwords, the newest first. All peers have the same list. */
  bans(): readonly Ban[] {
    return this.sip.bans.list.all();
  }

  /** The last stage of a shutdown: rejects new calls, and waits for the calls that ring through this peer. */
  async finishRelaying(): Promise<void> {
    if (this.life.leftMs === 0) return;
    const count = this.sip.pipeline?.close(!this.membership.isCovered);
    if (count === undefined) return;
    const { features } = this.sip;
    await this.life.relayed(() =>
      features.reduce((sum, { pending = 0 }) => sum + pending, count()),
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
    const { engines } = this.sip.media;
    if (options === undefined) return undefined;
    const isDirect = (instance: string): boolean =>
      instance === view().instance || view().instances.get(instance)?.isServer === true;
    return {
      surroundings: {
        self: config.name,
        isReached: (instance) => isDirect(instance) || world.links.isUp(instance),
        isSilent: (instance) => !isDirect(instance) && world.links.isSilent(instance),
        numberKnown: (number) => world.rules.numberKnown(number),
        ...(engines.isConfigured && { engines }),
      },
      stampKeys: config.stamps.keys,
      sip: {
        ...options,
        ...this.sip.services,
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
}
