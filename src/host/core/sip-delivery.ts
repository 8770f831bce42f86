import { formatHostPort } from '../../base/network.ts';
import type { Direction } from '../../cluster/calls/dialogs.ts';
import { processesOf } from '../../cluster/view/index.ts';
import { returnedEnvelope, type Envelope } from '../../cluster/routing/envelope.ts';
import type { SipMessage } from '../../protocol/sip/index.ts';
import { callTableFlow, isApplicationFlow } from '../../proxy/sip-proxy/flows/flow-id.ts';
import { moduleFlow } from '../../proxy/sip-proxy/module-flow.ts';
import type { Pipeline } from '../../proxy/sip-proxy/pipeline.ts';
import { RelayedFailures } from '../../proxy/sip-proxy/relayed-failures.ts';
import { ResponseRelay } from '../../proxy/sip-proxy/response-relay.ts';
import type { PipelinePorts } from '../../proxy/sip-proxy/ports.ts';
import type { ResponseTarget } from '../../proxy/sip-proxy/sip-target.ts';
import type { ClusterNode } from './cluster-node.ts';
import type { World } from './world.ts';
import type { Features } from './features.ts';

/**
 * Sends what the pipeline has routed: to the local application, to a remote server, over a link or to a client. Every
 * message to an application passes through this class, which updates the call table and the call counts with it.
 */
export class SipDelivery {
  readonly relayedFailures: RelayedFailures;
  readonly #node: ClusterNode;
  readonly #world: World;
  readonly #features: Pick<Features, 'legs' | 'recovery' | 'storedValues'>;
  readonly #pipeline: () => Pipeline | undefined;
  readonly #responses: ResponseRelay;

  constructor(node: ClusterNode, features: Features, pipeline: () => Pipeline | undefined) {
    this.#node = node;
    this.#world = node.world;
    this.#features = features;
    this.#pipeline = pipeline;
    this.#responses = new ResponseRelay(node);
    this.relayedFailures = new RelayedFailures(node, (message) =>
      pipeline()?.receiveResponse(message),
    );
  }

  /** Must be called when a link to a peer has come up. */
  peerUp(peer: string): void {
    this.#responses.peerUp(peer);
    this.relayedFailures.peerUp(peer);
  }

  /** Returns the functions through which the pipeline sends. */
  ports(): PipelinePorts {
    const { view, instance: own, messenger, detours, tracking } = this.#node;
    const { links, sip: sockets, rules, log } = this.#world;
    const [{ recovery }, self] = [this.#features, this.#node.config.name];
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
          return this.respondLocally(message, response, !isFailedOver);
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
    if (this.#features.legs.ended.takesAck(request)) return true;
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
    this.#pipeline()?.searcher.relayedKeys.add(request, envelope);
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
    const final = this.#features.storedValues?.withValues(message, envelope, request) ?? message;
    const isDelivered = application.deliverSip(final, envelope);
    if (!isDelivered) tracking.undelivered(instance, request);
    else if (ingressPeer === config.name) paths.here++;
    else paths.fromPeer++;
    return isDelivered;
  }

  /** @param isOwn false if the response may have failed over from another instance, so that it must begin no call */
  respondLocally(message: Buffer, response: SipMessage, isOwn: boolean): boolean {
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
    const instance = this.senderOf(applications.get(formatHostPort(target.address, target.port)));
    if (instance !== undefined) this.observe(instance, response, 'to');
    const message = this.#sanitized(target.message, response);
    const final = message === target.message ? target : { ...target, message };
    // A peer with an embedded module may also be the outbound proxy of remote servers.
    if (flow === moduleFlow || sipServers === undefined) application.answer(flow, final);
    else sipServers.answer(flow, final);
  }

  /** Records a message to or from an instance in the call table. */
  observe(instance: string, message: SipMessage, direction: Direction): void {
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
  senderOf(instance: string | undefined): string | undefined {
    const { config, instance: own } = this.#node;
    return instance ?? (config.application.kind === 'none' ? undefined : own);
  }

  /** Removes the `proxy-keep` headers (stored session values), which a server must receive only from its own peer. */
  #sanitized(final: Buffer, message: SipMessage): Buffer {
    return this.#features.storedValues?.cleaned(final, message) ?? final;
  }
}

/** Whether only the chosen instance can serve a request. Other new sessions take no detour, because any instance will do. */
function isBound({ toTag, method }: SipMessage, { reason }: Envelope): boolean {
  return toTag !== undefined || method === 'CANCEL' || reason === 'memory' || reason === 'claim';
}
