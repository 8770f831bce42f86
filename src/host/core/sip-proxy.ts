import { BoundedCache } from '../../base/bounded-cache.ts';
import { LimitedLog } from '../../base/limited-log.ts';
import { formatHostPort } from '../../base/network.ts';
import { dialogLimits } from '../../cluster/calls/limits.ts';
import type { Direction } from '../../cluster/calls/dialogs.ts';
import { isAlone, livingPeers, processesOf, type ClusterView } from '../../cluster/view/index.ts';
import { applicationSources, poolHealth } from '../config/index.ts';
import { maySendFromInternal } from '../config/sections/floating.ts';
import { SipTraceBuffer } from '../../observability/diagnostics/trace/index.ts';
import { StoredValueMessages } from '../../sessions/replication/stored-value-messages.ts';
import { returnedEnvelope, type Envelope } from '../../cluster/routing/envelope.ts';
import {
  isAnswerable,
  parseSipMessage,
  TransactionMemory,
  type DialogState,
  type SipMessage,
} from '../../protocol/sip/index.ts';
import { Admission } from '../../proxy/sip-proxy/admission/admission.ts';
import { Shedding } from '../../proxy/overload/shedding.ts';
import { sipNames, type Arrival, type ListenerNames } from '../../proxy/sip-proxy/arrival.ts';
import { loopDetected, returnedBy, unknownSource } from '../../proxy/sip-proxy/classify.ts';
import { combineEvents, requestMetrics, type SipEvents } from '../../proxy/sip-proxy/events.ts';
import { answerRequest } from '../../proxy/sip-proxy/local-response.ts';
import { callTableFlow, isApplicationFlow } from '../../proxy/sip-proxy/flows/flow-id.ts';
import { InstanceWindows } from '../../proxy/overload/sip-windows.ts';
import { readReturnPath, readUnverified } from '../../proxy/sip-proxy/rewrite/return-path.ts';
import { moduleArrival, moduleFlow } from '../../proxy/sip-proxy/module-flow.ts';
import { isTrustedDestination } from '../../proxy/sip-proxy/outgoing/trusted-destination.ts';
import { Pipeline } from '../../proxy/sip-proxy/pipeline.ts';
import { RelayedFailures } from '../../proxy/sip-proxy/relayed-failures.ts';
import { ResponseRelay } from '../../proxy/sip-proxy/response-relay.ts';
import { MovedFlows } from '../../proxy/sip-proxy/flows/moved-flows.ts';
import { SharedFlows } from '../../proxy/sip-proxy/flows/shared-flows.ts';
import type { PipelineOptions, PipelinePorts, StageServices } from '../../proxy/sip-proxy/ports.ts';
import { isRetransmitted } from '../../proxy/sip-proxy/rewrite/return-path.ts';
import type { ResponseTarget } from '../../proxy/sip-proxy/sip-target.ts';
import { trunkOfDialog } from '../../proxy/sip-proxy/trunks/trunk-dialogs.ts';
import { sourceNetworks } from '../../proxy/sip-proxy/trunks/trunks.ts';
import { throughRegistrant } from '../../proxy/sip-proxy/trunks/account/registered-path.ts';
import type { ApplicationOutlet } from './application.ts';
import { acceptedLogins } from './accepted-logins.ts';
import { Bans } from './bans.ts';
import { ClosedPages } from './closed-pages.ts';
import type { ClusterNode } from './cluster-node.ts';
import { throughHolder } from './floating.ts';
import { MediaService } from './media.ts';
import { ModuleLegs } from './module-legs.ts';
import { Recovery } from './recovery.ts';
import type { SipFeature } from './sip-feature.ts';
import { TrunkService } from './trunk-service.ts';
import type { World } from './world.ts';

/**
 * Connects the SIP pipeline to the rest of the peer. It admits messages from the sockets, and delivers routed messages
 * to the local application, to a remote server or over a link. Every message to or from an application passes through
 * this class. The class uses these messages to update the call table, the call counts and the routing keys in use.
 */
export class SipProxy implements ApplicationOutlet {
  /** The record of recent SIP requests for `sailring trace`; undefined if tracing is off. */
  readonly traceBuffer: SipTraceBuffer | undefined;
  /** The SIP pipeline. It is undefined until {@link start} has been called. */
  pipeline: Pipeline | undefined;
  windows: InstanceWindows | undefined;
  readonly trunks: TrunkService;
  readonly media: MediaService;
  readonly bans: Bans;
  readonly recovery: Recovery;
  readonly legs: ModuleLegs;
  readonly pages: ClosedPages;
  readonly running: ApplicationOutlet['running'];
  readonly features: readonly SipFeature[];
  readonly services: StageServices;
  readonly #node: ClusterNode;
  readonly #world: World;
  readonly #responses: ResponseRelay;
  readonly relayedFailures: RelayedFailures;
  /**
   * Handles the `proxy-keep` headers of SIP messages; undefined unless the upstream application stores session values
   * in its peer.
   */
  readonly #stored: StoredValueMessages | undefined;
  #admission: Admission;

  /** @param recorders the recorders of the status checks, which are among the features so that they can observe SIP */
  constructor(node: ClusterNode, recorders: readonly SipFeature[]) {
    const { config, world, stamper, sessions } = node;
    this.#node = node;
    this.#world = world;
    this.traceBuffer = config.trace ? new SipTraceBuffer(world.clock.unixMs) : undefined;
    this.trunks = new TrunkService(node);
    this.media = new MediaService(node);
    this.bans = new Bans(node, this.trunks.table);
    this.recovery = new Recovery(node, this.media);
    this.legs = new ModuleLegs(node);
    if (this.traceBuffer !== undefined) {
      this.traceBuffer.purposeOf = this.recovery.purposeOf;
      this.traceBuffer.borderOf = (name) => this.trunks.borderOf(name);
    }
    const { counters, clock } = world;
    const movedFlows = new MovedFlows({ tables: node.tables, clock, counters });
    const flowRegistry = new SharedFlows({ tables: node.tables, clock, counters });
    this.pages = new ClosedPages(node, movedFlows, flowRegistry);
    this.running = sessions?.running;
    this.features = [
      this.trunks,
      this.media,
      this.bans,
      acceptedLogins(node),
      this.recovery,
      this.recovery.repairLog,
      this.legs,
      this.pages,
      ...recorders,
    ];
    this.#responses = new ResponseRelay(node);
    this.relayedFailures = new RelayedFailures(node, (message) =>
      this.pipeline?.receiveResponse(message),
    );
    this.#admission = this.#createAdmission();
    const values = sessions?.values;
    const count = (reason: string): void => world.counters.count('sessions', reason);
    this.#stored =
      values &&
      new StoredValueMessages({
        values,
        stamper,
        count,
        pool: config.pool,
        view: node.view,
      });
    const lineRegistry = new SharedFlows({ tables: node.tables, clock, counters }, 'lines');
    this.services = this.features.reduce<StageServices>(
      (all, { services }) => ({ ...all, ...services }),
      {
        sessionValues: this.#stored,
        flowRegistry,
        lineRegistry,
        movedFlows,
      },
    );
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
    const node = this.#node;
    const { config, world, membership, affinity, calls, dialogs, presence } = node;
    const { counters, clock, sip: sockets } = world;
    const { name, sip } = config;
    const allListeners = [...listeners, ...(world.sipServers?.listeners ?? [])];
    const windows = new InstanceWindows({
      view: node.view,
      clock,
      notify: (peer, message) => node.messenger.notify(peer, message),
      isCongested: () => sockets.load.isCongested,
      hasOverloadedPeer: (instance) => node.overload.readiness.isAvoided(instance),
      ownLagMs: () => sockets.load.waitMs,
      isEnabled: () => config.sip.overload.windows,
      statuses: (instance) =>
        poolHealth(config, node.view().instances.get(instance)?.pool).statuses,
      isAuthentic: (response) => readReturnPath(response, node.stamper) !== undefined,
      isForThisPeer: ({ topVia }) =>
        topVia !== undefined && readUnverified(topVia).ingressPeer === config.name,
      onInviteDelay: (instance, ms) => counters.requests.of(instance).inviteDelays.add(ms / 1_000),
    });
    this.windows = windows;
    counters.windows.set('sip', () => windows.sizes());
    const shedding = new Shedding({
      retryAfterSeconds: sip.overload.retryAfterSeconds,
      load: sockets.load,
      emergencyNumbers: () => this.pipeline?.emergencyNumbers,
      isAlone: () => isAlone(node.view()),
      isMajorityOverloaded: () => node.overload.readiness.isMajorityOverloaded,
      now: clock.now,
    });
    const ports = throughRegistrant(this.#ports(), name);
    const names = sipNames(name, sip.publicAddress, [...sip.aliases, ...aliases], allListeners);
    const options: PipelineOptions = {
      windows,
      names: world.sipServers ? { ...names, ofPeers: internalAddressesOf(node) } : names,
      stamper: node.stamper,
      counters,
      config,
      algorithm: node.algorithm,
      view: node.view,
      keys: () => node.keySelector.keys,
      now: clock.now,
      schedule: clock.schedule,
      memory:
        world.memory ??
        new TransactionMemory(undefined, (kind, entries) =>
          counters.count('transactions_forgotten', kind, entries),
        ),
      callCounts: calls.counts,
      callsAtServers: new BoundedCache(dialogLimits.callsMax),
      keyOverrides: affinity.keyOverrides,
      tracked: {
        hasCall: (call) => dialogs.has(call),
        instancesWithInvite: (call, invite) =>
          [...node.view().instances.keys()].filter((it) =>
            node.tracker.of(it).hasInvite(call, invite),
          ),
        instanceOfDialog: (call, dialog) =>
          [...node.view().instances.keys()].find((it) =>
            node.tracker.of(it).hasDialog(call, dialog),
          ),
        holderOf: (digest) => affinity.holderOf(digest),
        keyStateAt: (instance, digest) => affinity.shared.stateAt(instance, digest),
        settledKeyStateAt: (instance, digest) => affinity.shared.settledStateAt(instance, digest),
        hasOtherCall: (instance, digest, call) => {
          const { calls = 0 } =
            affinity.keys.get(instance)?.get(digest, node.world.clock.now()) ?? {};
          return calls > Number(node.tracker.of(instance).get(call) !== undefined);
        },
        soleClientAt: (instance, digest) =>
          affinity.shared.instanceKeys.registrationOf(instance, digest)?.soleClient,
        keepersOf: (instance) => node.tables.keepersOf(instance),
      },
      shedding,
      events: this.#events(),
      trunks: this.trunks.table,
      accounts: this.trunks.accounts,
      presence,
      peer: {
        ...presence.own,
        isOfApplication: (arrival) =>
          isApplicationFlow(arrival.flow) || sockets.isApplication(arrival),
        isUnready: () => node.isUnready,
        acceptsCalls: (instance) =>
          world.sipServers?.healthOf(instance) === 'up' && !calls.isFull(instance),
        signsWithOtherKey: (peer) => membership.signsWithUnknownKey(peer),
      },
      ports: node.floating === undefined ? ports : throughHolder(ports, node.floating, listeners),
    };
    this.pipeline = new Pipeline(options, this.services);
    for (const feature of this.features) feature.start?.(this.pipeline);
    this.pipeline.reload();
  }

  /**
   * Applies the configuration keys that a reload has changed. New protection settings reset the rate limit of every
   * source.
   */
  configChanged(keys: readonly string[]): void {
    for (const feature of this.features) feature.reload?.(keys);
    if (keys.some((key) => key === 'trunks' || key.startsWith('sip.protection.'))) {
      this.#admission = this.#createAdmission();
    }
    this.pipeline?.reload();
  }

  stop(): void {
    for (const each of [this.pipeline, this.windows, ...this.features]) each?.stop?.();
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
    if (response === undefined) this.pipeline?.receive(message, arrival, this.#sender(instance));
    else this.#world.sipServers?.answer(flow, { message: response, transport, address, port });
  }

  /** Must be called when a link to a peer has come up. */
  peerUp(peer: string): void {
    this.#node.detours.peerUp();
    this.pipeline?.transactions.peerUp(peer);
    this.#responses.peerUp(peer);
    this.relayedFailures.peerUp(peer);
  }

  /** Receives a response from a SIP server. `instance` is as for {@link serverRequest}. */
  serverResponse(message: Buffer, instance: string | undefined): void {
    if (this.#node.audit.probes.takeResponse(message)) return;
    this.pipeline?.receiveResponse(message, this.#sender(instance));
  }

  /** Reroutes a request that was accepted for a SIP server but could not be delivered to it. */
  serverUnreachable(message: Buffer, instance: string): void {
    const parsed = parseSipMessage(message);
    if (parsed.ok) this.#node.tracking.undelivered(instance, parsed.message);
    this.pipeline?.undelivered(message, instance);
  }

  /** Receives a request that another peer has routed, for the local instance or on a detour to another one. */
  receiveRelayed(message: Buffer, envelope: Envelope): void {
    this.relayedFailures.request(message);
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
    if (parsed.ok && this.#respondLocally(message, parsed.message, false)) return;
    this.#world.counters.count('sip_drops', 'application-lost');
  }

  /**
   * Updates the call table with a message of the local server that passed through the holder of the floating addresses.
   * The holder copies only a server's own requests and the responses to them.
   */
  observeCopy(copy: Buffer): void {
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

  sipResponse(message: Buffer): void {
    this.pipeline?.receiveResponse(message, this.#node.instance);
  }

  sipRequest(message: Buffer): void {
    this.pipeline?.receive(message, moduleArrival(this.publicAddress()), this.#node.instance);
  }

  lastTargetSinceMs(invite: Buffer): number | undefined {
    const parsed = parseSipMessage(invite);
    return parsed.ok ? this.pipeline?.transactions.lastAttemptAt(parsed.message) : undefined;
  }

  isTrustedDestination(uri: string, routes: readonly string[]): boolean {
    return this.options !== undefined && isTrustedDestination(uri, routes, this.options);
  }

  publicAddress(): string {
    return this.options?.names.publicAddress ?? '';
  }

  callResumed(dialog: DialogState, isIncoming: boolean): void {
    const { dialogs, stamper } = this.#node;
    dialogs.resumed(dialog, isIncoming ? 'incoming' : 'outgoing', trunkOfDialog(dialog, stamper));
  }

  callTaken(callId: string): void {
    this.#node.dialogs.takenOver(callId);
  }

  #createAdmission(): Admission {
    const { sip, application, trunks } = this.#node.config;
    const carriers = trunks.flatMap(sourceNetworks);
    const allow = [...sip.protection.allow, ...carriers, ...applicationSources(application)];
    return new Admission({
      protection: { ...sip.protection, allow },
      ...(trunks.length > 0 && { isExempt: (address) => this.trunks.table.at(address).length > 0 }),
      counters: this.#world.counters,
    });
  }

  /** Combines the observers of the pipeline. */
  #events(): SipEvents {
    const { config, stamper, membership, affinity, tracking, sipLogs } = this.#node;
    const { counters, clock } = this.#world;
    const log = new LimitedLog(this.#world.log, clock.now);
    const peer: Partial<SipEvents> = {
      sentBy: (instance, message) => this.#observe(instance, message, 'from'),
      sent: ({ message: { method, toTag, callId }, sender = '' }) => {
        const isNewCall = method === 'INVITE' && toTag === undefined;
        if (isNewCall && this.#node.view().instances.get(sender)?.isServer === true)
          this.pipeline?.searcher.serverHasCall(callId, sender);
      },
      missedBye: (instance, bye) => tracking.missedBye(instance, bye),
      registered: (response) => {
        if (readReturnPath(response, stamper)?.ingressPeer !== config.name) return;
        const registration = affinity.registrations.accepted(response);
        if (registration !== undefined) this.pipeline?.keyMoves.registered(registration);
      },
      otherRingSeen: () => membership.otherRingSeen(),
      requestReturnedBy: (instance) => {
        // A request that a third peer could not pass on says nothing about that peer's own instance.
        if (!this.#node.detours.forgetThrough(instance)) membership.requestReturnedBy(instance);
      },
      rejected: ({ arrival: { address, port, listener } }, rejection) => {
        if (rejection !== unknownSource) return;
        log.warn(
          { address, port, listener: listener.own },
          'an internal listener rejected a request from an unknown source; if the source is your application, add its address to application.sip.extraServerNodes',
        );
      },
      loopDetectedAt: (address) =>
        log.warn(
          { address },
          'routing loop: this address leads back to the cluster; add it to sip.aliases on every peer',
        ),
    };
    const metrics = requestMetrics(counters.requests, clock.now);
    const ofFeatures = this.features.flatMap(({ observers = [] }) => observers);
    return combineEvents(
      [sipLogs?.observer, this.traceBuffer, metrics, ...ofFeatures, peer],
      (err) =>
        log.error(
          { err },
          'internal error while recording a SIP message, which was still forwarded',
        ),
    );
  }

  #ports(): PipelinePorts {
    const { view, instance: own, messenger, detours, tracking } = this.#node;
    const { links, sip: sockets, rules, log } = this.#world;
    const [{ recovery }, self] = [this, this.#node.config.name];
    return {
      ...messenger,
      deliver: (message, envelope, request, peer) => {
        if (request.method === 'REGISTER')
          this.#node.affinity.registrations.sent(request, envelope);
        const edge = envelope.ingressPeer === self ? recovery.running?.edge : undefined;
        const changed = edge?.requestToServer(message, request, envelope);
        return this.#deliver(changed?.bytes ?? message, envelope, changed ?? request, peer);
      },
      returnRequest: (peer, message) =>
        links.sendSipRequest(peer, message, returnedEnvelope(own, peer)),
      relayResponse: (peer, message) => {
        const isRelayed = this.#responses.relay(peer, message);
        this.relayedFailures.response(peer, message, isRelayed);
        return isRelayed;
      },
      keepResponse: (peer, message) => this.#responses.keep(peer, message),
      deliverResponse: (instance, shown, received, isFailedOver = false) => {
        const changed = recovery.running?.edge.responseToServer(shown);
        const [message, response] = [changed?.bytes ?? shown, changed ?? received];
        if (instance === view().instance)
          return this.#respondLocally(message, response, !isFailedOver);
        const isSent = this.#respondElsewhere(instance, message, response);
        // An answer that its caller has not got begins no dialog there, so no BYE would end its record.
        if (!isFailedOver && (isSent || response.status >= 300))
          tracking.observe(instance, response, 'to');
        return isSent;
      },
      answer: (flow, target, response) => {
        if (flow === moduleFlow && recovery.takesResponse(target.message)) return;
        const changed = recovery.running?.edge.responseToServer(target.message);
        const final = changed === undefined ? target : { ...target, message: changed.bytes };
        if (isApplicationFlow(flow)) this.#respondOnFlow(flow, final, changed ?? response);
        else sockets.answer(flow, final);
      },
      sendOnFlow: (flow, target, message) => sockets.sendOnFlow(flow, target, message),
      relayToFlow: (...frame) => links.sendToFlow(...frame) || detours.sendToFlow(...frame),
      resolve: (destination, seed, found) => sockets.resolve(destination, seed, found),
      send: (target, message, failed) => sockets.send(target, message, failed),
      numberKnown: (number) => rules.numberKnown(number),
      defect: (error) =>
        log.error(
          { err: error },
          'internal error while processing a SIP message; the message was dropped',
        ),
    };
  }

  /** Implements {@link PipelinePorts.deliver}. */
  #deliver(message: Buffer, envelope: Envelope, request: SipMessage, peer: string): boolean {
    const { membership, sessions, calls, tracking } = this.#node;
    const { sipServers, counters } = this.#world;
    const { view } = membership;
    const { instance } = envelope;
    if (this.legs.ended.takesAck(request)) return true;
    if (instance === view.instance) {
      if (sessions === undefined) return this.#deliverLocally(message, envelope, request);
      const own = sessions.withKeyOfDialog(envelope, request);
      return sessions.sip(message, own, request, () => this.#deliverLocally(message, own, request));
    }
    if (view.instances.get(instance)?.isServer !== true)
      return this.#relay(message, envelope, request, peer);
    if (this.#node.upstreams.awaitsSip(instance)) return false;
    const final = this.#sanitized(message, request);
    if (sipServers?.deliver(instance, final) !== true) return false;
    tracking.observe(instance, request, 'to', envelope);
    calls.delivered(instance);
    counters.requests.paths.sip.toServer++;
    return true;
  }

  #relay(message: Buffer, envelope: Envelope, request: SipMessage, peer: string): boolean {
    const { links, counters } = this.#world;
    const isSent =
      links.sendSipRequest(peer, message, envelope) ||
      (isBound(request, envelope) && this.#node.detours.sendRequest(peer, message, envelope));
    if (!isSent) return false;
    counters.requests.paths.sip.toPeer++;
    this.pipeline?.searcher.relayedKeys.add(request, envelope);
    return true;
  }

  #deliverLocally(message: Buffer, envelope: Envelope, request: SipMessage): boolean {
    const { config, tracking, calls } = this.#node;
    const { application, counters } = this.#world;
    const { instance, ingressPeer } = envelope;
    const paths = counters.requests.paths.sip;
    // A module may respond synchronously, so the call is recorded before the delivery.
    tracking.observe(instance, request, 'to', envelope);
    calls.delivered(instance);
    const final = this.#stored?.withValues(message, envelope, request) ?? message;
    const isDelivered = application.deliverSip(final, envelope);
    if (!isDelivered) tracking.undelivered(instance, request);
    else if (ingressPeer === config.name) paths.here++;
    else paths.fromPeer++;
    return isDelivered;
  }

  /** @param isOwn false if the response may have failed over from another instance, so that it must begin no call */
  #respondLocally(message: Buffer, response: SipMessage, isOwn: boolean): boolean {
    const { dialogs } = this.#node;
    if (isOwn || dialogs.knows(response.callId)) dialogs.observe(response, 'to');
    return this.#world.application.deliverResponse(this.#sanitized(message, response));
  }

  /** Sends a response to a remote server, or to the peer of another instance. */
  #respondElsewhere(instance: string, message: Buffer, response: SipMessage): boolean {
    const { links, sipServers } = this.#world;
    const view = this.#node.view();
    if (view.instances.get(instance)?.isServer !== true)
      return processesOf(view, instance).some((peer) => links.sendToApplication(peer, message));
    return sipServers?.deliverResponse(instance, this.#sanitized(message, response)) === true;
  }

  /** Sends a response on the flow on which an application sent the request. */
  #respondOnFlow(flow: string, target: ResponseTarget, response: SipMessage): void {
    const { application, sipServers } = this.#world;
    // Another peer's server sends through this one if it has a floating address, or has adopted that server before.
    const { applications } = this.#node.view();
    const instance = this.#sender(applications.get(formatHostPort(target.address, target.port)));
    if (instance !== undefined) this.#observe(instance, response, 'to');
    const message = this.#sanitized(target.message, response);
    const final = message === target.message ? target : { ...target, message };
    // A peer with an embedded module may also be the outbound proxy of remote servers.
    if (flow === moduleFlow || sipServers === undefined) application.answer(flow, final);
    else sipServers.answer(flow, final);
  }

  #observe(instance: string, message: SipMessage, direction: Direction): void {
    const { instance: own, tracking, floating } = this.#node;
    tracking.observe(instance, message, direction);
    if (instance === own || floating === undefined) return;
    // The copy of a server's response would count as the response to an outgoing call. The shared table reports it instead.
    const isReported = direction === 'from' && !message.isRequest;
    if (!isReported) this.#copyToPeer(instance, message);
  }

  /** Without the copy, a drain would take the server for quiet. */
  #copyToPeer(instance: string, message: SipMessage): void {
    const { instances } = this.#node.view();
    const seen = instances.get(instance);
    if (seen === undefined || seen.isServer === true) return;
    if (message.cseqMethod === 'OPTIONS') return;
    const peer = seen.workers?.[0]?.peer ?? instance;
    this.#world.links.sendToFlow(peer, callTableFlow, undefined, message.bytes);
  }

  /** Attributes a message of an unidentified server to the local instance, if this peer has an application. */
  #sender(instance: string | undefined): string | undefined {
    const { config, instance: own } = this.#node;
    return instance ?? (config.application.kind === 'none' ? undefined : own);
  }

  /** Removes the `proxy-keep` headers (stored session values), which a server must receive only from its own peer. */
  #sanitized(final: Buffer, message: SipMessage): Buffer {
    return this.#stored?.cleaned(final, message) ?? final;
  }
}

/** Whether only the chosen instance can serve a request. Other new sessions take no detour, because any instance will do. */
function isBound({ toTag, method }: SipMessage, { reason }: Envelope): boolean {
  return toTag !== undefined || method === 'CANCEL' || reason === 'memory' || reason === 'claim';
}

/** Lists the peers' `sip.internal` addresses. On loopback, a peer of one host may have the address of another host's server. */
function internalAddressesOf({ view, membership }: ClusterNode): () => ReadonlySet<string> {
  let known: { view: ClusterView; addresses: Set<string> } | undefined;
  return () => {
    if (known?.view === view()) return known.addresses;
    const peers = livingPeers(membership.members()).map(({ announced }) => announced);
    known = { view: view(), addresses: new Set(peers.map((it) => it.sipInternal.toLowerCase())) };
    for (const server of peers.flatMap((it) => it.applications)) known.addresses.delete(server);
    return known.addresses;
  };
}
