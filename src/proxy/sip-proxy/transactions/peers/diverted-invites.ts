import { BoundedCache, own } from '../../../../base/bounded-cache.ts';
import { SourceUsage, type SourceEntries } from '../../../../base/source-usage.ts';
import { Timer } from '../../../../base/timer.ts';
import { callOf } from '../../../../cluster/calls/call-names.ts';
import type {
  DirectoryEntry,
  InviteConflict,
  InviteDiverted,
} from '../../../../cluster/messages/index.ts';
import type { Envelope } from '../../../../cluster/routing/envelope.ts';
import {
  attemptParameter,
  hash64,
  viaParameter,
  type SipMessage,
} from '../../../../protocol/sip/index.ts';
import { deliverTo } from '../../deliver.ts';
import { peerByHash, peersOf } from '../../../../cluster/view/index.ts';
import { slowLinkLimits } from '../../limits.ts';
import type { PipelineOptions } from '../../ports.ts';
import type { SipRequest, SipRoute } from '../../request.ts';
import { branchOf } from '../../rewrite/branch.ts';
import { isRetransmitted, readReturnPath } from '../../rewrite/return-path.ts';
import type { Verdict } from '../../stage.ts';
import { OwnRequests, type Attempt } from '../own-requests.ts';
import { poolFailover } from '../../failover/pool-failover.ts';
import { soleDestination, type Destination } from '../destination.ts';
import { StoredRequest } from '../stored-request.ts';
import type { QueryTools } from './queries.ts';

/*
 * Keeps one INVITE from ringing at two instances.
 *
 * A UDP caller retransmits while its INVITE waits in a slow peer or link, and the retransmission may enter at another
 * peer. If that peer skips the usual instance, or its directory query times out, it cannot know whether a copy has gone
 * elsewhere. It does not wait, because one slow peer would then delay new calls at all peers. Instead:
 *
 * 1. It announces the diverted INVITE to all peers, and keeps the request.
 * 2. A peer drops a copy for another instance that reaches it after the announcement.
 * 3. A peer that has already delivered a copy to another instance reports the conflict.
 * 4. The diverting peer then cancels its own copy, as a forking proxy cancels a branch (RFC 3261 section 16.7 step 10).
 *    If the caller already has a final response from that copy, it cancels the other copy instead.
 */

/** An INVITE that this peer has diverted. */
interface Diverted {
  readonly invite: StoredRequest;
  readonly route: SipRoute;
  readonly instance: string;
  readonly untilMs: number;
  readonly source: SourceEntries;
  /** Which copy is being cancelled; undefined until a conflict is reported. */
  loser?: 'ours' | 'theirs';
  /** This peer's copy, or the other one once that is the loser. */
  copy: { readonly destination: Destination; state: Attempt['state'] };
  hasFinalResponse?: true;
  isCancelledByCaller?: true;
}

/** The parts of a peer that {@link DivertedInvites} needs. */
export interface DivertedTools extends QueryTools {
  /** Deletes the transaction with this branch. */
  readonly forget: (branch: string) => void;
}

/** The INVITEs that this peer has diverted, and those that other peers have announced. */
export class DivertedInvites {
  readonly #options: PipelineOptions;
  readonly #tools: DivertedTools;
  readonly #own: OwnRequests;
  readonly #timer: Timer;
  /** This peer's diverted INVITEs by the branch of our Via, oldest first. */
  readonly #ours = new Map<string, Diverted>();
  /** The branches of these INVITEs, by the name of their transaction in the directory. */
  readonly #branches = new Map<string, string>();
  /** The announcements that wait for room in a link. */
  readonly #unsent: { message: InviteDiverted; peers: readonly string[]; untilMs: number }[] = [];
  readonly #usage = new SourceUsage();
  #bytes = 0;
  /** The announcements of all peers, by the name of the transaction in the directory. */
  #announced: BoundedCache<readonly InviteDiverted[]> | undefined;
  /** The hash of the ingress peer of each INVITE that a replica has forwarded to the local module, by transaction. */
  #forwardedFrom: BoundedCache<InviteDiverted['peer']> | undefined;

  constructor(options: PipelineOptions, tools: DivertedTools) {
    this.#options = options;
    this.#tools = tools;
    this.#timer = new Timer(options, () => tools.guard(() => this.#wake()));
    this.#own = new OwnRequests(options, (atMs) => this.#timer.noLaterThan(atMs));
  }

  stop(): void {
    this.#timer.stop();
  }

  /**
   * Announces a delivered INVITE if another peer may have sent a copy elsewhere. Call it before the directory entry is
   * sent, because that entry replaces the one by which another peer recognises the conflict.
   */
  delivered(request: SipRequest, route: SipRoute, instance: string): void {
    this.moved(request, instance);
    if (!this.#isUncertain(request, route, instance)) return;
    const { now } = this.#options;
    const name = branchOf(request.message);
    if (this.#ours.has(name)) return;
    const invite = new StoredRequest(name, request, this.#options);
    const copy = { destination: this.#destination(route, instance), state: 'silent' } as const;
    const untilMs = now() + slowLinkLimits.divertedMs;
    this.#makeRoom(invite.bytes);
    const source = this.#usage.add(request.arrival.address, name, invite.bytes);
    this.#ours.set(name, { invite, route, instance, untilMs, source, copy });
    this.#branches.set(route.transaction, name);
    this.#timer.noLaterThan(untilMs);
    this.#announceAt(instance, route.transaction, callOf(request.message), untilMs);
  }

  /** Forgets a diverted INVITE that the transaction table moves to another instance. */
  moved({ message }: SipRequest, instance: string): void {
    const diverted = this.#ours.size > 0 ? this.#ours.get(branchOf(message)) : undefined;
    if (diverted && diverted.instance !== instance) this.#forget(diverted.invite.name);
  }

  /** Handles another peer's announcement. */
  announced(message: InviteDiverted): void {
    this.#store(message);
    const { transaction, call, instance } = message;
    this.reportConflicts(transaction);
    const { directory, searcher } = this.#tools;
    const known = directory.recall(transaction);
    if (known === undefined || searcher.instanceOfCall(call) === known.instance) return;
    directory.store(transaction, { ...known, instance });
  }

  /** Whether a directory entry was written for a copy of an INVITE that has since been diverted. */
  isOutdated({ transaction, assignment }: DirectoryEntry): boolean {
    const announcements = this.#announced?.peek(transaction);
    return announcements?.every(({ instance }) => instance !== assignment.instance) === true;
  }

  /** Whether a relayed INVITE is a late copy of one that has since been diverted to another instance. */
  isLateCopy(
    invite: SipMessage,
    { transaction, instance, reason, ingressPeer }: Envelope,
  ): boolean {
    const announcements = this.#announced?.peek(transaction);
    if (announcements === undefined || invite.method !== 'INVITE') return false;
    // A peer that knows the transaction moves it on purpose, after a rejection or the loss of its instance.
    const isFailover =
      viaParameter(invite.topVia?.parameters ?? '', attemptParameter) !== undefined;
    if (reason === 'memory' || isFailover || !isRetransmitted(invite)) return false;
    return announcements.every((it) => it.instance !== instance && it.peer !== hash64(ingressPeer));
  }

  /**
   * Must be called for a relayed INVITE before the directory learns of it. An instance with a replica forwards a diverted
   * INVITE to its session's primary, where it is the first copy and must not be reported as a second one.
   */
  relayed({ transaction, instance, reason, ingressPeer }: Envelope): void {
    if (reason !== 'memory' || transaction === '') return;
    const isModule = this.#options.view().instances.get(instance)?.applications.length === 0;
    if (!isModule || this.#tools.directory.recall(transaction)?.instance === instance) return;
    this.#forwardedFrom ??= new BoundedCache(slowLinkLimits.lookupsRemembered);
    this.#forwardedFrom.set(own(transaction), hash64(ingressPeer));
  }

  /** Notifies the peers that have diverted an INVITE if this peer has delivered it to another instance. */
  reportConflicts(transaction: string): void {
    const announcements = this.#announced?.peek(transaction);
    if (announcements === undefined) return;
    const { directory, searcher } = this.#tools;
    const instance = directory.recall(transaction)?.instance;
    if (instance === undefined) return;
    // If both copies were diverted, the lower instance name wins, so that the two peers do not both cancel.
    const isDiverted = announcements.some((it) => it.instance === instance);
    for (const { call, peer: hash, instance: other } of announcements) {
      const isLoser = isDiverted ? other > instance : other !== instance;
      if (isLoser && searcher.instanceOfCall(call) === instance)
        this.#report(hash, { kind: 'invite-conflict', transaction, instance });
    }
  }

  #report(peerHash: InviteDiverted['peer'], conflict: InviteConflict): void {
    const { view, names, ports } = this.#options;
    const peer = peerByHash(view(), peerHash);
    const isSameCopy = this.#forwardedFrom?.peek(conflict.transaction) === peerHash;
    if (peer !== undefined && peer !== names.self && !isSameCopy) ports.notify(peer, conflict);
  }

  /** Cancels one of the two copies of an INVITE. */
  conflict({ transaction: name, instance }: InviteConflict): void {
    const branch = this.#branches.get(name) ?? '';
    const diverted = this.#ours.get(branch);
    if (diverted === undefined || diverted.loser !== undefined) return;
    if (diverted.instance === instance) return;
    const { invite, route } = diverted;
    this.#options.counters.count('sip_slow_links', 'duplicate-cancelled');
    if (diverted.hasFinalResponse) {
      diverted.loser = 'theirs';
      diverted.copy = { destination: this.#destination(route, instance), state: 'responded' };
    } else {
      diverted.loser = 'ours';
      this.#tools.forget(branch);
      this.#announceAt(instance, name, callOf(invite.request().message), diverted.untilMs);
      this.#tools.directory.correct(route.transaction, {
        instance,
        keyDigest: route.located.keyDigest,
      });
    }
    this.#own.cancel(invite, diverted.copy);
  }

  /**
   * Absorbs a retransmission of an INVITE whose copy this peer has cancelled. The responses of both instances have the
   * same branch, so those of the remaining instance must not come through this peer.
   */
  request(request: SipRequest): SipRequest | Verdict {
    const { message } = request;
    if (this.#ours.size === 0 || (message.method !== 'INVITE' && message.method !== 'CANCEL'))
      return request;
    const diverted = this.#ours.get(branchOf(message));
    if (diverted?.loser !== 'ours') return request;
    if (message.method === 'INVITE') return { kind: 'drop', reason: 'duplicate-invite' };
    diverted.isCancelledByCaller = true;
    return request;
  }

  /** Observes a response. Returns true if it belongs to a cancelled copy and must not reach the caller. */
  response(response: SipMessage): boolean {
    if (this.#ours.size === 0 && this.#own.isEmpty) return false;
    const branch = response.topVia?.branch ?? '';
    const diverted = this.#ours.get(branch);
    if (diverted === undefined) return this.#own.byeResponse(response, branch);
    const { stamper, names } = this.#options;
    if (readReturnPath(response, stamper)?.ingressPeer !== names.self) return false;
    return this.#receive(diverted, response);
  }

  #receive(diverted: Diverted, response: SipMessage): boolean {
    const { invite, route, loser, copy } = diverted;
    const { status } = response;
    if (response.cseqMethod === 'CANCEL') {
      if (loser === undefined) return false;
      this.#own.response(invite, copy, response);
      return !diverted.isCancelledByCaller;
    }
    if (loser === 'ours') {
      this.#own.response(invite, copy, response);
      if (status >= 200 && status < 300) this.#own.hangUp(invite, copy, response);
      return true;
    }
    copy.state = 'responded';
    if (status >= 200) diverted.hasFinalResponse = true;
    // The transaction table moves a rejected call to another instance, which is then not a second copy.
    const { statuses } = poolFailover(route.located.keyDigest, this.#options);
    if (statuses.includes(status)) this.#forget(invite.name);
    return false;
  }

  #isUncertain(
    { message, arrival, lookedUp, isStandIn }: SipRequest,
    { located, transaction }: SipRoute,
    instance: string,
  ): boolean {
    const isSkipped =
      located.instance !== instance ||
      located.spilledFrom !== undefined ||
      located.disputedUntilMs === Infinity;
    if (!isSkipped && lookedUp === undefined) return false;
    // All copies of a peer's own INVITE enter at that peer.
    if (isStandIn) return false;
    if (!located.isNew || message.method !== 'INVITE' || arrival.transport !== 'UDP') return false;
    return isSkipped || this.#tools.searcher.unanswered.peersOf(transaction).length > 0;
  }

  #destination(route: SipRoute, instance: string): Destination {
    // Without a transaction name the instance's peer stores no directory entry for the cancelled copy.
    const unrecorded = { ...route, transaction: '' };
    return soleDestination(false, (request) => {
      deliverTo(instance, request, unrecorded, this.#options);
    });
  }

  #announceAt(instance: string, transaction: string, call: string, untilMs: number): void {
    const view = this.#options.view();
    const peer = hash64(view.self);
    const message = { kind: 'invite-diverted', transaction, call, instance, peer } as const;
    const others = peersOf(view).filter((name) => name !== view.self);
    this.#store(message);
    this.#announce(message, others, untilMs);
  }

  /** Sends an announcement. A full link would drop it, so the peers behind such a link get it once there is room. */
  #announce(message: InviteDiverted, peers: readonly string[], untilMs: number): void {
    const { ports, presence, now } = this.#options;
    if (this.#announced?.peek(message.transaction)?.includes(message) !== true) return;
    const blocked = peers.filter((peer) => presence.ofLink(peer) !== 'up');
    for (const peer of peers) if (!blocked.includes(peer)) ports.notify(peer, message);
    if (blocked.length === 0 || now() >= untilMs || !this.#branches.has(message.transaction))
      return;
    this.#unsent.push({ message, peers: blocked, untilMs });
    this.#timer.noLaterThan(now() + slowLinkLimits.retryMs);
  }

  #store(message: InviteDiverted): void {
    this.#announced ??= new BoundedCache(slowLinkLimits.lookupsRemembered);
    const others = this.#announced
      .peek(message.transaction)
      ?.filter(({ peer }) => peer !== message.peer);
    this.#announced.set(own(message.transaction), [...(others ?? []), message]);
  }

  #makeRoom(bytes: number): void {
    this.#bytes += bytes;
    const { divertedBytesMax, divertedSourceBytes } = slowLinkLimits;
    while (this.#bytes > divertedBytesMax && this.#ours.size > 0) {
      this.#options.counters.count('sip_slow_links', 'diverted-forgotten');
      this.#forget(
        this.#usage.oldestOfLargest(divertedSourceBytes) ?? this.#ours.keys().next().value!,
      );
    }
  }

  #forget(name: string): void {
    const diverted = this.#ours.get(name);
    if (diverted === undefined) return;
    this.#bytes -= diverted.invite.bytes;
    this.#usage.delete(diverted.source, name, diverted.invite.bytes);
    this.#branches.delete(diverted.route.transaction);
    this.#ours.delete(name);
  }

  #wake(): void {
    const nowMs = this.#options.now();
    for (const [name, { untilMs }] of this.#ours) {
      if (untilMs > nowMs) {
        this.#timer.noLaterThan(untilMs);
        break;
      }
      this.#forget(name);
    }
    for (const { message, peers, untilMs } of this.#unsent.splice(0))
      this.#announce(message, peers, untilMs);
    if (this.#own.dueAt <= nowMs) this.#own.wake();
    this.#timer.noLaterThan(this.#own.dueAt);
  }
}
