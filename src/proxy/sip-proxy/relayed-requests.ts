import { isReturned, type Envelope } from '../../cluster/routing/envelope.ts';
import { compareRings } from '../../cluster/routing/ring-comparison.ts';
import { parseSipMessage, type Rejection, type SipMessage } from '../../protocol/sip/index.ts';
import { sipSocketLimits, transactionLimits } from '../../protocol/sip/limits.ts';
import type { Arrival } from './arrival.ts';
import { isForOwnInstance, noInstance } from './deliver.ts';
import { answerRequest } from './local-response.ts';
import { returnedFlowOf } from './outgoing/returnable-requests.ts';
import { flowGone, mayReconnect, resendReturned, sendOnNewConnection } from './outgoing/to-flow.ts';
import type { PipelineOptions } from './ports.ts';
import { isRetransmitted, readReturnPath } from './rewrite/return-path.ts';
import type { SipTarget } from './sip-target.ts';
import type { StageParts } from './stages.ts';
import { withRestoredVias } from './trunks/border/restore.ts';
import { failsFast } from './failover/fail-fast.ts';

/** The entry points of the pipeline that {@link RelayedRequests} calls. None of them throws. */
export interface RelayHost {
  receive(bytes: Buffer, arrival: Arrival): void;
  receiveResponse(bytes: Buffer): void;
  guard(step: () => void): void;
}

const tooLarge: Rejection = {
  status: 513,
  reason: 'Message Too Large',
  cause: 'datagram-too-large',
};
// RFC 3261 section 16.9: a transport error counts as 503.
const gatewayUnreachable: Rejection = {
  status: 503,
  reason: 'Unreachable',
  cause: 'outgoing-unreachable',
};
const unreachable: Rejection = { ...noInstance, cause: 'application-unreachable' };

/**
 * Handles the requests that have passed the stages at their ingress peer, and so already have our Via. A request that
 * cannot be delivered returns to its ingress peer, which routes it again without that instance. If no instance is left,
 * the client gets 500.
 */
export class RelayedRequests {
  readonly #options: PipelineOptions;
  readonly #parts: StageParts;
  readonly #host: RelayHost;

  constructor(options: PipelineOptions, parts: StageParts, host: RelayHost) {
    this.#options = options;
    this.#parts = parts;
    this.#host = host;
  }

  /** Delivers a request that another peer has routed to this peer's instance. It is not routed again. */
  receive(bytes: Buffer, envelope: Envelope): void {
    const { names, view, counters, events, ports } = this.#options;
    const { directory, transactions, movedFlows } = this.#parts;
    if (isReturned(envelope, names.self)) return this.#reroute(bytes, envelope.instance);
    if (compareRings(envelope, view(), counters, 'sip') === 'unknown') events.otherRingSeen();
    const parsed = parseSipMessage(bytes);
    if (!parsed.ok) return this.#drop(parsed.fault);
    const { message } = parsed;
    const tooOld = this.#tooOld(message);
    if (tooOld !== undefined) return this.#drop(tooOld);
    if (transactions.diverted.isLateCopy(message, envelope)) return this.#drop('duplicate-invite');
    // The envelope may be faster than the shared table, but only the ingress peer can prove a return to the first flow.
    if (envelope.flow !== undefined) movedFlows?.learn(message, envelope.flow);
    const isOurs = isForOwnInstance(message, envelope, view());
    const isDelivered = isOurs && ports.deliver(bytes, envelope, message, names.self);
    if (!isDelivered) return this.undelivered(bytes, view().instance);
    if (message.method === 'INVITE') transactions.diverted.relayed(envelope);
    directory.learn(envelope);
    transactions.diverted.reportConflicts(envelope.transaction);
  }

  /** Sends a request that an instance did not accept back to its ingress peer. */
  undelivered(bytes: Buffer, instance: string): void {
    const { view, stamper, names, ports, counters } = this.#options;
    const isDatagram = view().instances.get(instance)?.sipTransport === 'UDP';
    const isTooLarge = isDatagram && bytes.length > sipSocketLimits.datagramBytesMax;
    if (isTooLarge) return this.#reject(bytes, tooLarge);
    const parsed = parseSipMessage(bytes);
    const path = parsed.ok ? readReturnPath(parsed.message, stamper) : undefined;
    if (path?.ingressPeer === names.self) return this.#reroute(bytes, instance);
    const isSentBack = path !== undefined && ports.returnRequest(path.ingressPeer, bytes);
    if (isSentBack) counters.count('sip_failovers', 'given-back');
    else this.#reject(bytes, unreachable);
  }

  /**
   * Whether a new call for a client or trunk has waited while this peer was paused, and its sender or ingress peer retransmits it.
   * The call may have ended meanwhile, so that nobody would cancel this copy.
   */
  isOldInvite(bytes: Buffer): boolean {
    const parsed = this.#options.peer.isResumingInCluster() ? this.#parse(bytes) : undefined;
    if (parsed?.ok !== true) return false;
    const { method, toTag, topVia, secondVia } = parsed.message;
    const isRepeated = topVia?.transport === 'UDP' || secondVia?.transport === 'UDP';
    return method === 'INVITE' && toTag === undefined && isRepeated;
  }

  /** Handles a request for a flow that no longer exists. If the client may be reachable otherwise, the ingress peer takes over. */
  flowGone(bytes: Buffer, flow: string): void {
    const { stamper, names, ports } = this.#options;
    const parsed = this.#parse(bytes);
    const mayReturn =
      parsed.ok && mayReconnect(parsed.message, parsed.message.topVia?.transport ?? '');
    const peer = mayReturn ? readReturnPath(parsed.message, stamper)?.ingressPeer : undefined;
    const returned = returnedFlowOf(names.self, flow);
    if (peer === undefined || !ports.relayToFlow(peer, returned, undefined, bytes))
      this.#reconnect(bytes);
  }

  /** Handles a request that another peer has returned in {@link flowGone}. */
  returnedByFlow(bytes: Buffer, flow: string): void {
    const { outgoing } = this.#parts;
    const parsed = this.#parse(bytes);
    if (!parsed.ok) return this.#drop(parsed.fault);
    const original = outgoing.returnable.originalOf(parsed.message, flow);
    if (original === 'stale') return this.#drop('stale-relayed');
    if (original !== undefined) return resendReturned(original, this.#options, outgoing);
    this.#options.counters.count('sip_outgoing', 'returned-unknown');
    this.#reconnect(bytes);
  }

  /** Tries a new connection for a request whose original is not available, or responds 430. */
  #reconnect(bytes: Buffer): void {
    const failed = (): void => this.#host.guard(() => this.#reject(bytes, flowGone));
    const parsed = this.#parse(bytes);
    const isSent = parsed.ok && sendOnNewConnection(parsed.message, bytes, this.#options, failed);
    if (!isSent) failed();
  }

  /** Sends another peer's request to a trunk at which this peer has registered. A failure makes that peer try the next gateway. */
  sendToTrunk(bytes: Buffer, target: SipTarget): void {
    const failed = (): void => this.#host.guard(() => this.#reject(bytes, gatewayUnreachable));
    const parsed = this.#parse(bytes);
    if (!parsed.ok) return this.#drop(parsed.fault);
    this.#parts.transactions.relayed(parsed.message);
    this.#options.ports.send(target, bytes, failed);
  }

  /** Returns the reason to drop a relayed request that has waited too long and will be retransmitted. */
  #tooOld(message: SipMessage): string | undefined {
    if (this.#options.peer.isResumingInCluster())
      return isRetransmitted(message) || this.#isRepeatedInvite(message)
        ? 'stood-still'
        : undefined;
    const isStale = this.#options.shedding?.dropsStale(message, 'streams') === true;
    return isStale && isRetransmitted(message) ? 'stale-relayed' : undefined;
  }

  /** The ingress peer retransmits for a client on a connection if the server uses UDP, or with `failFast` after a long pause. Its call may be over by now. */
  #isRepeatedInvite({ method }: SipMessage): boolean {
    const { instance, instances } = this.#options.view();
    const { applications = [], sipTransport } = instances.get(instance) ?? {};
    if (method !== 'INVITE' || applications.length === 0) return false;
    const { peer } = this.#options;
    const isExpired =
      failsFast(this.#options) && peer.isResumingInCluster(transactionLimits.timeoutMs);
    return sipTransport === 'UDP' || isExpired;
  }

  /** Routes a returned request again, from its original bytes and without the instance that returned it. */
  #reroute(bytes: Buffer, instance: string): void {
    const { events, counters, windows } = this.#options;
    events.requestReturnedBy(instance);
    const parsed = parseSipMessage(bytes);
    if (parsed.ok) windows?.undelivered(parsed.message, instance);
    const original = parsed.ok ? this.#parts.router.originalOf(parsed.message) : undefined;
    if (original === undefined) return this.#reject(bytes, unreachable);
    counters.count('sip_failovers', 'untaken');
    this.#host.receive(original.bytes, original.arrival);
  }

  /** The response follows the return path like any other. */
  #reject(bytes: Buffer, rejection: Rejection): void {
    const parsed = this.#parse(bytes);
    if (!parsed.ok || parsed.message.method === 'ACK') return this.#drop(rejection.cause);
    this.#options.counters.count('sip_refusals', rejection.cause);
    this.#options.events.failed(parsed.message, rejection);
    this.#host.receiveResponse(answerRequest(parsed.message, undefined, rejection));
  }

  /** Reads a request whose ingress peer may have sealed its Vias for a carrier. */
  #parse(bytes: Buffer): ReturnType<typeof parseSipMessage> {
    const parsed = parseSipMessage(bytes);
    return parsed.ok
      ? { ok: true, message: withRestoredVias(parsed.message, this.#options) }
      : parsed;
  }

  #drop(reason: string): void {
    this.#options.counters.count('sip_drops', reason);
  }
}
