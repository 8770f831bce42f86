import { applicationSources } from '../config/index.ts';
import { maySendFromInternal } from '../config/sections/floating.ts';
import { SipTraceBuffer } from '../../observability/diagnostics/trace/index.ts';
import type { Envelope } from '../../cluster/routing/envelope.ts';
import { isAnswerable, parseSipMessage } from '../../protocol/sip/index.ts';
import { Admission } from '../../proxy/sip-proxy/admission/admission.ts';
import type { Arrival, ListenerNames } from '../../proxy/sip-proxy/arrival.ts';
import { loopDetected, returnedBy } from '../../proxy/sip-proxy/classify.ts';
import { answerRequest } from '../../proxy/sip-proxy/local-response.ts';
import { callTableFlow, returnedFlowPrefix } from '../../proxy/sip-proxy/flows/flow-id.ts';
import type { InstanceWindows } from '../../proxy/overload/sip-windows.ts';
import { Pipeline } from '../../proxy/sip-proxy/pipeline.ts';
import type { PipelineOptions } from '../../proxy/sip-proxy/ports.ts';
import { isRetransmitted } from '../../proxy/sip-proxy/rewrite/return-path.ts';
import { sourceNetworks } from '../../proxy/sip-proxy/trunks/trunks.ts';
import type { ClusterNode } from './cluster-node.ts';
import type { World } from './world.ts';
import type { Features } from './features.ts';
import { transactionLimits } from '../../protocol/sip/limits.ts';
import type { LinkHandler } from '../io/link/link.ts';
import { SipDelivery } from './sip-delivery.ts';
import { sipOptionsOf } from './sip-options.ts';

type FlowTarget = Parameters<LinkHandler['toFlow']>[2];

/**
 * The entry points for the SIP messages from sockets, servers and links. It admits them and passes them to the pipeline,
 * whose results `sip-delivery.ts` sends.
 */
export class SipProxy {
  /** The record of recent SIP requests for `sailring trace`; undefined if tracing is off. */
  readonly traceBuffer: SipTraceBuffer | undefined;
  /** The SIP pipeline. It is undefined until {@link start} has been called. */
  pipeline: Pipeline | undefined;
  windows: InstanceWindows | undefined;
  readonly #node: ClusterNode;
  readonly #world: World;
  readonly #features: Features;
  readonly #delivery: SipDelivery;
  #admission: Admission;

  constructor(node: ClusterNode, features: Features) {
    const { config, world } = node;
    this.#node = node;
    this.#world = world;
    this.#features = features;
    this.traceBuffer = config.trace ? new SipTraceBuffer(world.clock.unixMs) : undefined;
    if (this.traceBuffer !== undefined) {
      this.traceBuffer.purposeOf = features.recovery.purposeOf;
      this.traceBuffer.borderOf = (name) => features.trunks.borderOf(name);
    }
    this.#delivery = new SipDelivery(node, features, () => this.pipeline);
    this.#admission = this.#createAdmission();
  }

  get options(): PipelineOptions | undefined {
    return this.pipeline?.options;
  }

  /**
   * Creates the pipeline. The sockets must be bound first, because it writes their addresses into messages.
   *
   * @param aliases further `host:port` names of this peer, besides `sip.aliases`
   */
  start(listeners: readonly ListenerNames[], aliases: readonly string[]): void {
    const parts = {
      node: this.#node,
      features: this.#features,
      delivery: this.#delivery,
      traceBuffer: this.traceBuffer,
      pipeline: () => this.pipeline,
    };
    const options = sipOptionsOf(parts, listeners, aliases);
    this.windows = options.windows;
    this.pipeline = new Pipeline(options, this.#features.services);
    for (const feature of this.#features.all) feature.start?.(this.pipeline);
    this.pipeline.reload();
  }

  /**
   * Applies the configuration keys that a reload has changed. New protection settings reset the rate limit of every
   * source.
   */
  configChanged(keys: readonly string[]): void {
    for (const feature of this.#features.all) feature.reload?.(keys);
    if (keys.some((key) => key === 'trunks' || key.startsWith('sip.protection.'))) {
      this.#admission = this.#createAdmission();
    }
    this.pipeline?.reload();
  }

  stop(): void {
    for (const each of [this.pipeline, this.windows, ...this.#features.all]) each?.stop?.();
  }

  /**
   * Receives a message from a listener. A peer that has not joined yet, or has closed its links, could only reject
   * requests that other peers can serve. It drops them instead, so that the retransmission may reach another peer.
   * Nobody retransmits on a connection (RFC 3261 section 17.1.2.2), so its messages are served as far as possible.
   */
  receive(message: Buffer, arrival: Arrival): void {
    const { life } = this.#node;
    // A module may wait for a response before it is ready, and the peer joins only after that.
    const isEarly = !life.hasJoined && message.toString('latin1', 0, 4) !== 'SIP/';
    const isSilent = arrival.transport === 'UDP' && (life.isEnding || isEarly);
    if (isSilent) this.#world.counters.count('sip_drops', 'not-serving');
    else if (this.#admission.admits(message, arrival, this.#world.clock.now())) {
      this.pipeline?.receive(message, arrival);
    }
  }

  /**
   * Receives a request from a SIP server, or a response that the server sent on a flow that it opened.
   *
   * @param instance the server's instance; undefined is taken to mean the local one
   */
  serverRequest(message: Buffer, arrival: Arrival, instance: string | undefined): void {
    const { transport, address, port, flow } = arrival;
    const response = this.#node.servers.heartbeat(message, address, true);
    if (response === undefined)
      this.pipeline?.receive(message, arrival, this.#delivery.senderOf(instance));
    else this.#world.sipServers?.answer(flow, { message: response, transport, address, port });
  }

  /** Must be called when a link to a peer has come up. */
  peerUp(peer: string): void {
    this.#node.detours.peerUp();
    this.pipeline?.transactions.peerUp(peer);
    this.#delivery.peerUp(peer);
  }

  /** Receives a response from a SIP server. `instance` is as for {@link serverRequest}. */
  serverResponse(message: Buffer, instance: string | undefined): void {
    if (this.#node.audit.probes.takeResponse(message)) return;
    this.pipeline?.receiveResponse(message, this.#delivery.senderOf(instance));
  }

  /** Reroutes a request that was accepted for a SIP server but could not be delivered to it. */
  serverUnreachable(message: Buffer, instance: string): void {
    const parsed = parseSipMessage(message);
    if (parsed.ok) this.#node.tracking.undelivered(instance, parsed.message);
    this.pipeline?.undelivered(message, instance);
  }

  /** Receives a request that another peer has routed, for the local instance or on a detour to another one. */
  receiveRelayed(message: Buffer, envelope: Envelope): void {
    this.#delivery.relayedFailures.request(message);
    if (!this.#node.detours.isInTransit(envelope))
      return this.pipeline?.receiveRelayed(message, envelope);
    if (this.#node.detours.passOn(message, envelope)) return;
    const parsed = parseSipMessage(message);
    if (parsed.ok && !isRetransmitted(parsed.message))
      this.pipeline?.undelivered(message, envelope.instance);
    else this.#world.counters.count('sip_drops', 'instance-silent');
  }

  /** Receives a response from another peer. Behind an inner sprayer, all responses of a server may arrive this way. */
  receiveRelayedResponse(message: Buffer): void {
    if (maySendFromInternal(this.#node.config.sip.floating)) {
      if (this.#world.sipServers?.takesRelayed(message) === true) return;
      const parsed = parseSipMessage(message);
      const instance = parsed.ok ? this.windows?.responderOf(parsed.message) : undefined;
      if (instance !== undefined) this.#world.sipServers?.respondedElsewhere(instance, message);
    }
    this.pipeline?.receiveResponse(message);
  }

  /** Receives, from another peer, a rewritten response for the local application. */
  receiveForApplication(message: Buffer): void {
    const parsed = parseSipMessage(message);
    if (parsed.ok && this.#delivery.respondLocally(message, parsed.message, false)) return;
    this.#world.counters.count('sip_drops', 'application-lost');
  }

  /** Receives, from another peer, a message that must leave on one of this peer's flows. */
  receiveForFlow(message: Buffer, named: string, target: FlowTarget): void {
    const { counters, sip: sockets } = this.#world;
    this.#delivery.relayedFailures.request(message);
    const flow = this.#node.detours.passToFlow(named, target, message);
    if (flow === undefined) return;
    if (flow === callTableFlow) this.#observeCopy(message);
    else if (flow.startsWith(returnedFlowPrefix)) this.pipeline?.returnedByFlow(message, flow);
    else if (this.#isOldInvite(message, target?.trunk)) counters.count('sip_drops', 'stood-still');
    else if (target?.trunk !== undefined)
      this.pipeline?.sendToTrunk(message, { ...target, listener: flow });
    else if (!sockets.sendOnFlow(flow, target, message)) this.pipeline?.flowGone(message, flow);
  }

  /** A call to a trunk may not be retransmitted, so it passes for as long as its ingress peer can cancel it. */
  #isOldInvite(message: Buffer, trunk: string | undefined): boolean {
    const { stalls } = this.#world.sip;
    const mayBeOld = trunk === undefined || stalls.isResuming(transactionLimits.timeoutMs);
    return mayBeOld && this.pipeline?.isOldInvite(message) === true;
  }

  /**
   * Updates the call table with a message of the local server that passed through the holder of the floating addresses.
   * The holder copies only a server's own requests and the responses to them.
   */
  #observeCopy(copy: Buffer): void {
    const { instance, tracking } = this.#node;
    const parsed = parseSipMessage(copy);
    if (!parsed.ok) return;
    tracking.observe(instance, parsed.message, parsed.message.isRequest ? 'from' : 'to');
  }

  /**
   * Handles a datagram that reached `sip.internal` from an unknown source. If the cluster has sent it to itself, because
   * a server's outbound proxy has a name that is not an alias, the result is the response to send.
   */
  rejectLooped(message: Buffer): Buffer | undefined {
    const parsed = parseSipMessage(message);
    if (!parsed.ok || !parsed.message.isRequest || !isAnswerable(parsed.message)) return undefined;
    const name = returnedBy(parsed.message, this.#node.stamper);
    if (name === undefined) return undefined;
    this.options?.events.loopDetectedAt(name);
    if (parsed.message.method === 'ACK') return undefined;
    this.#world.counters.count('sip_refusals', loopDetected.cause);
    return answerRequest(parsed.message, undefined, loopDetected);
  }

  #createAdmission(): Admission {
    const { sip, application, trunks } = this.#node.config;
    const carriers = trunks.flatMap(sourceNetworks);
    const allow = [...sip.protection.allow, ...carriers, ...applicationSources(application)];
    return new Admission({
      protection: { ...sip.protection, allow },
      ...(trunks.length > 0 && {
        isExempt: (address) => this.#features.trunks.table.at(address).length > 0,
      }),
      counters: this.#world.counters,
    });
  }
}
