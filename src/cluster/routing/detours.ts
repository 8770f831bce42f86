import type { Counters } from '../../base/counters.ts';
import { presenceLimits } from '../limits.ts';
import type { DetourOffer, DetourQuery, Messenger } from '../messages/index.ts';
import type { LinkFacts } from '../presence/index.ts';
import { hostOf } from '../tables/index.ts';
import { peerByHash, peersOf, workersOf, type ClusterView } from '../view/index.ts';
import type { RequestHead, RequestReceiver, ResponseReceiver } from '../../protocol/http/index.ts';
import { hash64 } from '../../protocol/sip/index.ts';
import type { SipTarget } from '../../proxy/sip-proxy/sip-target.ts';
import type { Envelope } from './envelope.ts';

/** The methods of the links that carry requests and responses; see `io/link/link.ts`. */
export interface RelayLinks extends LinkFacts {
  /**
   * Relays a fully rewritten SIP request to the instance's peer. Returns false if it was not sent: try the next
   * instance.
   */
  sendSipRequest(peer: string, message: Buffer, envelope: Envelope): boolean;
  /** Relays a SIP response to the peer that has the client's flow. Returns false if it was not sent. */
  sendSipResponse(peer: string, message: Buffer): boolean;
  /**
   * Relays a final SIP response to another peer, which passes it to its application. Returns false if it was not sent.
   */
  sendToApplication(peer: string, message: Buffer): boolean;
  /** Relays a SIP request to the peer that has the client's flow. Returns false if it was not sent. */
  sendToFlow(peer: string, flow: string, target: SipTarget | undefined, message: Buffer): boolean;
  /** Relays an HTTP request to the instance's peer. Returns undefined if it was not sent: try the next instance. */
  openHttp(
    peer: string,
    request: RequestHead,
    envelope: Envelope,
    response: ResponseReceiver,
  ): RequestReceiver | undefined;
}

export interface DetoursOptions {
  readonly links: () => RelayLinks;
  readonly messenger: Messenger;
  readonly counters: Counters;
  readonly view: () => ClusterView;
  readonly now: () => number;
}

/** What this peer knows about the way to a peer that it has no link to. */
interface Detour {
  /** The third peer that has offered to pass messages on; undefined if no peer has. */
  via: string | undefined;
  /** The time of that offer, or of the query that got none. */
  learnedAtMs: number;
  isQuerying: boolean;
  /** Whether an HTTP request on the detour has been reset since the latest query. */
  isDoubted: boolean;
  /** The callbacks that wait for the running query. */
  readonly waiting: (() => void)[];
}

/**
 * Carries the SIP messages of existing calls and of flows, and HTTP requests with affinity, through a third peer while the link between
 * two live peers is down. Gossip probes indirectly, so it never declares such a peer dead, and the calls and sessions
 * must stay at its instance.
 *
 * The ingress peer queries the other peers for one that has a link to the target. That peer also notifies the target,
 * which then sends its responses the same way. A peer that has offered a detour to a target takes only a later one to it,
 * so no SIP message can circle for longer than a query takes. An HTTP response returns on the exchange of its request.
 */
export class Detours {
  /** Called when a query for a detour has ended. */
  onSearched: (() => void) | undefined;
  readonly #options: DetoursOptions;
  readonly #byPeer = new Map<string, Detour>();
  /** The time of this peer's latest offer to pass messages on to each peer. */
  readonly #offeredAtMs = new Map<string, number>();

  constructor(options: DetoursOptions) {
    this.#options = options;
  }

  /** Sends a request through a third peer. Returns false if there is a direct link, or no detour is known yet. */
  sendRequest(peer: string, message: Buffer, envelope: Envelope): boolean {
    const { links, counters } = this.#options;
    if (links().isUp(peer) || links().hasEnded(peer)) return false;
    this.#refreshed(peer);
    const via = this.#via(peer, presenceLimits.requestsMs);
    if (via === undefined) return false;
    const isSent = links().sendSipRequest(via, message, { ...envelope, hop: 2 });
    if (isSent) counters.count('sip_slow_links', 'detour');
    return isSent;
  }

  /** Sends a response over the link or a detour. Returns false if there is neither. */
  sendResponse(peer: string, message: Buffer): boolean {
    const links = this.#options.links();
    // A response normally returns on the connection that this peer has accepted, whose failure shows seconds later.
    const isInUse = this.#via(peer, presenceLimits.requestsMs) !== undefined && !links.isUp(peer);
    if (isInUse && this.#respondOnDetour(peer, message)) return true;
    return links.sendSipResponse(peer, message) || this.#respondOnDetour(peer, message);
  }

  /** Sends a response through a third peer, preferably the one that has passed its request on. Returns false if there is none. */
  #respondOnDetour(peer: string, message: Buffer): boolean {
    if (this.#hasOffered(peer)) {
      this.#refreshed(peer);
      return false;
    }
    const via = this.#via(peer, presenceLimits.responsesMs) ?? this.wayTo(peer) ?? peer;
    return via !== peer && this.#options.links().sendSipResponse(via, message);
  }

  /** Sends a request for another peer's flow through a third peer. Returns false if there is none. */
  sendToFlow(peer: string, flow: string, target: SipTarget | undefined, message: Buffer): boolean {
    const { links, counters } = this.#options;
    const via = this.wayTo(peer) ?? peer;
    const isSent =
      via !== peer && links().sendToFlow(via, `${flow}@${hash64(peer)}`, target, message);
    if (isSent) counters.count('sip_slow_links', 'detour');
    return isSent;
  }

  /**
   * Passes on a request of {@link sendToFlow}. Without a link, this peer can still send to an address, whereas the request for a
   * connection is left to the ingress peer's next copy.
   *
   * @returns the flow on which this peer must send the request itself, if any
   */
  passToFlow(named: string, target: SipTarget | undefined, message: Buffer): string | undefined {
    const { links, view } = this.#options;
    const [flow = '', hash] = named.split('@');
    if (hash === undefined) return flow;
    const isSent = links().sendToFlow(peerByHash(view(), hash) ?? '', flow, target, message);
    return isSent || target === undefined ? undefined : flow;
  }

  /**
   * Returns the next peer on the way to a peer's flows. If only one link is down, any third host will do, so a message
   * does not wait for a running query.
   */
  wayTo(peer: string): string | undefined {
    const { links, view } = this.#options;
    if (links().isUp(peer)) return peer;
    if (!this.mayBeAlive(peer)) return undefined;
    const confirmed = this.viaForHttp(peer);
    if (confirmed !== undefined || !this.#mayFind(peer)) return confirmed;
    const ends = [peer, view().self].map(hostOf);
    const thirds = peersOf(view()).filter((name) => !ends.includes(hostOf(name)));
    return [this.#entryOf(peer).via ?? peer, ...thirds].find((name) => links().isUp(name));
  }

  /** Whether neither gossip nor a closed port has shown that another peer is dead. */
  mayBeAlive(peer: string): boolean {
    const { links, view } = this.#options;
    return peer !== view().self && !links().hasEnded(peer) && peersOf(view()).includes(peer);
  }

  /** Returns the third peer for an HTTP request to a peer without a link, or undefined if none is known yet. */
  viaForHttp(peer: string): string | undefined {
    const { links, now } = this.#options;
    const { via, learnedAtMs, isDoubted } = this.#refreshed(peer);
    const isCurrent = !isDoubted && now() - learnedAtMs < presenceLimits.requestsMs;
    return via !== undefined && isCurrent && links().isUp(via) ? via : undefined;
  }

  /** Must be called when a link has come up, because the queries that found no detour say nothing about the network now. */
  peerUp(): void {
    for (const detour of this.#byPeer.values())
      if (detour.via === undefined) detour.learnedAtMs = -Infinity;
  }

  /** Keeps HTTP requests off the detour to a peer until a new query has confirmed or replaced it. */
  doubt(peer: string): void {
    const detour = this.#byPeer.get(peer);
    if (detour?.via !== undefined) detour.isDoubted = true;
  }

  /**
   * Forgets the detours through a peer that has returned a request, because it may have restarted or lost its link since
   * its offer. Returns whether there were any.
   */
  forgetThrough(instance: string): boolean {
    const isInUse = ({ learnedAtMs, isQuerying }: Detour): boolean =>
      isQuerying || this.#options.now() - learnedAtMs < presenceLimits.requestsMs;
    const broken = [...this.#byPeer.values()].filter(
      (detour) => hostOf(detour.via ?? '') === instance && isInUse(detour),
    );
    for (const detour of broken) detour.learnedAtMs = -Infinity;
    return broken.length > 0;
  }

  /**
   * Whether a peer's process has ended. A firewall that resets connections looks the same to one peer, so the
   * link's finding counts only if no third peer reaches that peer.
   */
  hasEnded(peer: string): boolean {
    if (!this.#options.links().hasEnded(peer)) return false;
    return this.viaForHttp(peer) === undefined && !this.#mayFind(peer);
  }

  /** Whether a running query may find a detour, so that SIP requests should wait for its result. */
  isSearching(peer: string): boolean {
    return this.#mayFind(peer) && !this.#options.links().hasEnded(peer);
  }

  /** Searches for a detour, or confirms the known one. Returns true if the query may find one, and then calls `done` at its end. */
  awaitSearch(peer: string, done: () => void): boolean {
    if (!this.mayBeAlive(peer)) return false;
    this.doubt(peer);
    const { waiting } = this.#refreshed(peer);
    if (!this.isSearching(peer)) return false;
    waiting.push(done);
    return true;
  }

  #mayFind(peer: string): boolean {
    const detour = this.#byPeer.get(peer);
    if (detour?.isQuerying !== true) return false;
    const ageMs = this.#options.now() - detour.learnedAtMs;
    return detour.via !== undefined || ageMs >= presenceLimits.absentMs;
  }

  /** Whether a relayed request is on a detour through this peer. A returned request has no routing key digest. */
  isInTransit({ hop, instance, keyDigest }: Envelope): boolean {
    return hop === 2 && keyDigest !== '' && instance !== this.#options.view().instance;
  }

  /** Passes a request in transit on to the peer of its instance. Returns false if it was not sent. */
  passOn(message: Buffer, envelope: Envelope): boolean {
    const { links, view } = this.#options;
    const instance = view().instances.get(envelope.instance);
    if (instance === undefined) return false;
    return workersOf(instance, envelope.keyDigest).some(({ name, peer = name }) =>
      links().sendSipRequest(peer, message, envelope),
    );
  }

  /** Answers another peer's query with this peer's name if it has links to both ends. */
  offer({ from: hash, to }: DetourQuery): string | undefined {
    const { links, messenger, view, now } = this.#options;
    const from = peerByHash(view(), hash);
    if (from === undefined || !links().isUp(from) || !links().isUp(to)) return undefined;
    this.#forgetDeparted();
    this.#offeredAtMs.set(from, now()).set(to, now());
    messenger.notify(to, { kind: 'detour', peer: from, via: hash64(view().self) });
    return view().self;
  }

  /** Records that requests of a peer may arrive through a third peer. */
  learn({ peer, via }: DetourOffer): void {
    const { view, now } = this.#options;
    if (!peersOf(view()).includes(peer)) return;
    Object.assign(this.#entryOf(peer), { via: peerByHash(view(), via), learnedAtMs: now() });
  }

  #via(peer: string, ageMsMax: number): string | undefined {
    const detour = this.#byPeer.get(peer);
    if (detour === undefined || this.#hasOffered(peer)) return undefined;
    return this.#options.now() - detour.learnedAtMs < ageMsMax ? detour.via : undefined;
  }

  /** Whether this peer's recent offer of a way to a peer is later than what it knows of other ways. */
  #hasOffered(peer: string): boolean {
    const offeredAtMs = this.#offeredAtMs.get(peer) ?? -Infinity;
    const isLatest = offeredAtMs >= (this.#byPeer.get(peer)?.learnedAtMs ?? -Infinity);
    return isLatest && this.#options.now() - offeredAtMs < presenceLimits.responsesMs;
  }

  /** Returns the entry of a peer, and starts a query if the entry is due for one. */
  #refreshed(peer: string): Detour {
    const detour = this.#entryOf(peer);
    const isOld = this.#options.now() - detour.learnedAtMs >= presenceLimits.refreshMs;
    if (isOld || detour.isDoubted) this.#search(peer, detour);
    return detour;
  }

  #search(to: string, detour: Detour): void {
    const { links, messenger, view, now } = this.#options;
    if (detour.isQuerying) return;
    const others = peersOf(view()).filter((peer) => peer !== to && links().isUp(peer));
    if (others.length === 0) return;
    detour.isQuerying = true;
    messenger.query(others, { kind: 'find-detour', from: hash64(view().self), to }, (found) => {
      Object.assign(detour, { via: found?.instance, learnedAtMs: now() });
      detour.isQuerying = detour.isDoubted = false;
      for (const done of detour.waiting.splice(0)) done();
      this.onSearched?.();
    });
  }

  #entryOf(peer: string): Detour {
    const known = this.#byPeer.get(peer);
    if (known !== undefined) return known;
    this.#forgetDeparted();
    const detour: Detour = {
      via: undefined,
      learnedAtMs: -Infinity,
      isQuerying: false,
      isDoubted: false,
      waiting: [],
    };
    this.#byPeer.set(peer, detour);
    return detour;
  }

  #forgetDeparted(): void {
    const living = new Set(peersOf(this.#options.view()));
    for (const table of [this.#byPeer, this.#offeredAtMs]) {
      for (const peer of table.keys()) if (!living.has(peer)) table.delete(peer);
    }
  }
}
