import { BoundedCache } from '../../base/bounded-cache.ts';
import type { KeyDigest } from '../../base/key-digest.ts';
import { callName } from '../../cluster/calls/call-names.ts';
import type { Dialogs } from '../../cluster/calls/dialogs.ts';
import { lastingKey, type Envelope } from '../../cluster/routing/envelope.ts';
import { digestAt } from '../../cluster/routing/instance-pool.ts';
import type { AnnouncedMember } from '../../cluster/view/index.ts';
import type { SipMessage } from '../../protocol/sip/index.ts';
import { isRetransmitted } from '../../proxy/sip-proxy/rewrite/return-path.ts';
import { passedOn, primaryFor, recordForwarding, type ForwardingParts } from './forwarding.ts';
import { sessionLimits } from './limits.ts';
import type { RunningRequests } from './running-requests.ts';

interface SipRouterParts extends ForwardingParts {
  readonly dialogs: Pick<Dialogs, 'has' | 'isRinging'>;
  readonly running: RunningRequests;
}

/** Takes each SIP request for an embedded module to the primary of its session. */
export class SipSessionRouter {
  readonly #parts: SipRouterParts;
  /** The process to which each recent initial request was forwarded. Its transaction stays there if the session moves. */
  readonly #passedTo = new BoundedCache<{ instance: string; epoch: number | undefined }>(
    sessionLimits.requestsRemembered,
  );

  constructor(parts: SipRouterParts) {
    this.#parts = parts;
  }

  /**
   * Forwards a SIP request for the local application to the primary of its session.
   *
   * @param here Delivers the request to the local application.
   * @returns Whether the request was accepted.
   */
  route(message: Buffer, envelope: Envelope, request: SipMessage, here: () => boolean): boolean {
    const { running, gate } = this.#parts;
    if (this.#isForRingingCall(request))
      return running.hold(envelope.keyDigest, request, () => this.#resume(here)) || here();
    const former = envelope.hop < 2 ? this.#instanceWith(envelope.transaction) : undefined;
    if (former !== undefined && this.#send(former, message, envelope)) return true;
    const isInDialog = request.toTag !== undefined;
    const toPrimary = (): boolean => this.#toPrimary(message, envelope, request, here);
    if (gate.isOpen(envelope.keyDigest, isInDialog)) return toPrimary();
    return gate.hold(envelope.keyDigest, { isInDialog, proceed: () => this.#resume(toPrimary) });
  }

  /** Routes a request that has waited. Its sender has moved on, so a failed delivery is only counted. */
  #resume(route: () => boolean): void {
    if (!route()) this.#drop('application-lost');
  }

  /** Returns the instance to which a transaction was forwarded, unless a restart has ended the transaction there. */
  #instanceWith(transaction: string): string | undefined {
    const { instance, epoch } = this.#passedTo.peek(transaction) ?? {};
    return instance !== undefined && epoch === this.#parts.peers.epochOf(instance)
      ? instance
      : undefined;
  }

  /** A ringing call is not replicated, so it stays at this instance even if its session has moved. */
  #isForRingingCall({ method, callId }: SipMessage): boolean {
    const mayBeEarly = method === 'CANCEL' || method === 'PRACK' || method === 'UPDATE';
    return mayBeEarly && this.#parts.dialogs.isRinging(callName(callId));
  }

  /**
   * Transactions are not replicated, so only this instance can absorb a retransmission or the ACK of its own rejection.
   * The check parses the request again, so it is made only for a request that would otherwise leave.
   */
  #hasTransaction(message: Buffer): boolean {
    return this.#parts.store.activity?.hasTransaction(message) === true;
  }

  #toPrimary(
    message: Buffer,
    envelope: Envelope,
    request: SipMessage,
    here: () => boolean,
  ): boolean {
    const { store, gate, running, search, cluster } = this.#parts;
    const { keyDigest } = envelope;
    if (store.hasLeft(keyDigest) && this.#hasTransaction(message)) return here();
    const primary = primaryFor(this.#parts, envelope);
    if (primary !== undefined && this.#pass(primary, message, envelope)) return true;
    const again = (): boolean => this.route(message, envelope, request, here);
    const witnessed = (): void =>
      this.#resume(
        store.holderOf(keyDigest) === undefined && !store.hasLeft(keyDigest) ? serve : again,
      );
    const serve = (): boolean => {
      if (gate.hasShut(keyDigest, request.toTag !== undefined)) return again();
      if (running.hold(keyDigest, request, witnessed)) return true;
      if (request.toTag === undefined) store.admitted(keyDigest);
      return here();
    };
    if (!this.#mayBeElsewhere(envelope, request) || this.#hasTransaction(message)) return serve();
    // The other peers may still take this one for the primary after its restart, so the last hop makes a replica take over.
    const mayBeNamed = request.toTag === undefined || search.isRestoring;
    const gone = mayBeNamed ? cluster.view.self : undefined;
    const onward = gone === undefined ? envelope : ({ ...envelope, hop: 2 } as const);
    const unknown = (): void => {
      if (this.#mayBeOutOfReach(request, keyDigest)) this.#drop('session-out-of-reach');
      else if (!(store.holderOf(keyDigest) === undefined ? serve() : again()))
        this.#drop('application-lost');
    };
    const pass = (to: string): boolean =>
      store.whereIs(keyDigest) === undefined ? this.#pass(to, message, onward) : again();
    search.ask(keyDigest, pass, unknown, gone);
    return true;
  }

  /**
   * Returns whether a request for a dialog that is unknown here should be dropped, because the dialog may exist on the
   * other side of a network partition. A retransmission of the request may reach a peer on that side. A 481 response
   * would instead end only the client's half of the call.
   */
  #mayBeOutOfReach(request: SipMessage, keyDigest: KeyDigest): boolean {
    const { cluster, links, peers, store } = this.#parts;
    // A joining peer may lack the links for its query.
    if (request.toTag === undefined)
      return peers.ownStatus === 'joining' && isRetransmitted(request);
    const isReached = ({ name, state }: AnnouncedMember): boolean =>
      name === cluster.view.self || state === 'left' || (state !== 'dead' && links().isUp(name));
    const mayHaveIt = (member: AnnouncedMember): boolean =>
      !isReached(member) && digestAt(cluster.view, member.name, keyDigest) === keyDigest;
    return store.isUsed && isRetransmitted(request) && cluster.members().some(mayHaveIt);
  }

  #drop(reason: string): void {
    this.#parts.counters.count('sip_drops', reason);
  }

  #pass(primary: string, message: Buffer, envelope: Envelope): boolean {
    const isPassed = this.#send(primary, message, envelope);
    if (isPassed && envelope.transaction !== '')
      this.#passedTo.set(envelope.transaction, {
        instance: primary,
        epoch: this.#parts.peers.epochOf(primary),
      });
    recordForwarding(this.#parts, envelope, isPassed);
    return isPassed;
  }

  #send(instance: string, message: Buffer, envelope: Envelope): boolean {
    const { links, detours } = this.#parts;
    const passed = passedOn(envelope, instance);
    return (
      links().sendSipRequest(instance, message, passed) ||
      detours.sendRequest(instance, message, passed)
    );
  }

  /** Whether a request belongs to no local session or call, while another peer may have its session. */
  #mayBeElsewhere(envelope: Envelope, { toTag, callId }: SipMessage): boolean {
    const { cluster, dialogs, store, search, time } = this.#parts;
    const { keyDigest, hop, reason } = envelope;
    if (keyDigest === '' || (hop === 2 && !store.hasLeft(keyDigest))) return false;
    if (toTag === undefined) return lastingKey(envelope) !== '' && search.mayHaveLost(envelope);
    // A stamp proves that the dialog existed, so a stamped request justifies a query even while the ring is stable. The
    // link to a failed instance breaks before gossip declares the instance dead and changes the ring.
    const isStamped = reason === 'stamp' || reason === 'stamp-key';
    if (!isStamped && cluster.view.convergingUntilMs <= time.now()) return false;
    return store.whereIs(keyDigest) === undefined && !dialogs.has(callName(callId));
  }
}
