import { Server } from '@grpc/grpc-js';
import type { LinkFindings } from '../../../base/link-findings.ts';
import { Queries, type Answered } from '../../../cluster/queries.ts';
import { parseHostPort } from '../../config/address.ts';
import type {
  RequestHead,
  RequestReceiver,
  ResponseReceiver,
} from '../../../protocol/http/index.ts';
import type { Envelope } from '../../../cluster/routing/envelope.ts';
import type { SipTarget } from '../../../proxy/sip-proxy/sip-target.ts';
import type { Assignment } from '../../../protocol/sip/index.ts';
import type { ShownCertificate } from '../certificate-files.ts';
import { systemClock } from '../system-clock.ts';
import { AcceptedLinks } from './accepted-links.ts';
import { OutboundLink } from './outbound-link.ts';
import type { Lane, LaneContext } from './lane.ts';
import { LinkCertificates } from './link-certificates.ts';
import type { LinkPeer, Links } from './link.ts';
import { defaultLimits, type LinkOptions, type LinkTlsFiles } from './options.ts';
import { relayMethod, serverOptions } from './service.ts';
import { isFlowTarget } from './sip-frames.ts';
import { isLoopback, plaintextTrust, tlsTrust, type Trust } from './trust.ts';
import type { PeerAsk } from '../../../cluster/messages/index.ts';

/** The gRPC implementation of {@link Links}: a server for inbound lanes, and one outbound link to each member. */
export class GrpcLinks implements Links {
  readonly #context: LaneContext;
  readonly #server: Server;
  readonly #outbound = new Map<string, OutboundLink>();
  #peers: ReadonlyMap<string, LinkPeer> = new Map();
  #trust: Trust = plaintextTrust;
  #certificates: LinkCertificates | undefined;
  #accepted: AcceptedLinks | undefined;
  #port = 0;
  #isStopped = false;
  #whenIdle: (() => void) | undefined;

  constructor(options: LinkOptions) {
    const limits = { ...defaultLimits, ...options.limits };
    const queries = new Queries({ ...options, limits, clock: systemClock, defer: queueMicrotask });
    this.#context = { ...options, limits, queries };
    this.#server = new Server(serverOptions(this.#context.limits));
  }

  /** The address that the link server listens on. */
  get address(): string {
    return this.#context.listen.address;
  }

  /** The port that the link server listens on, or 0 before `start`. */
  get port(): number {
    return this.#port;
  }

  async reloadCertificates(): Promise<void> {
    await this.#certificates?.refresh();
  }

  /** The certificates in use. The list is empty without TLS and before `start`. */
  get certificates(): ShownCertificate[] {
    return this.#certificates?.inForce ?? [];
  }

  /**
   * Starts the link server and connects to the known peers. Rejects if the address cannot be bound, if the TLS files
   * are unusable, or if a non-loopback address has neither TLS nor `insecure`.
   */
  async start(): Promise<void> {
    const { tls, insecure, listen } = this.#context;
    if (tls === undefined && insecure !== true && !isLoopback(listen.address)) {
      throw new Error(
        `links on ${listen.address} need TLS: without it, any host that reaches the port can inject requests; set link.tls, or link.insecure on a trusted network`,
      );
    }
    if (tls !== undefined) await this.#readCertificates(tls);
    const accepted = new AcceptedLinks(this.#context, this.#trust, {
      goodbye: (peer) => this.#outbound.get(peer)?.leaving(),
      exchangeClosed: this.#exchangeClosed,
    });
    accepted.setMembers(this.#peers);
    this.#accepted = accepted;
    this.#server.addService(
      { Relay: relayMethod },
      {
        Relay: (call: Parameters<AcceptedLinks['relay']>[0]) => accepted.relay(call),
      },
    );
    const host = listen.address.includes(':') ? `[${listen.address}]` : listen.address;
    this.#port = await new Promise<number>((resolve, reject) => {
      this.#server.bindAsync(`${host}:${listen.port}`, this.#trust.server(), (error, port) => {
        if (error === null) resolve(port);
        else reject(error);
      });
    });
    this.#connectAll();
  }

  setPeers(peers: readonly LinkPeer[]): void {
    const linkable = peers.filter((peer) => isConnectable(peer.address));
    this.#context.counters.count('link_failures', 'bad_address', peers.length - linkable.length);
    this.#peers = new Map(linkable.map((peer) => [peer.name, peer]));
    this.#accepted?.setMembers(this.#peers);
    for (const [name, link] of this.#outbound) {
      const peer = this.#peers.get(name);
      if (peer !== undefined) {
        link.update(peer);
      } else {
        this.#outbound.delete(name);
        link.close();
      }
    }
    if (this.#accepted !== undefined) this.#connectAll();
  }

  isUp(peer: string): boolean {
    return this.#outbound.get(peer)?.isUp === true;
  }

  isSilent(peer: string): boolean {
    return this.#outbound.get(peer)?.isSilent === true;
  }

  isCongested(peer: string): boolean {
    return this.#outbound.get(peer)?.sip?.outbox.isCongested === true;
  }

  hasEnded(peer: string): boolean {
    return this.#outbound.get(peer)?.hasEnded === true;
  }

  findings(peer: string): LinkFindings {
    const link = this.#outbound.get(peer);
    if (link === undefined) return { failure: undefined };
    const isOneWay = link.isUp && this.#accepted?.sip(peer) === undefined;
    return isOneWay ? { ...link.findings, isOneWay } : link.findings;
  }

  sendSipRequest(peer: string, message: Buffer, envelope: Envelope): boolean {
    const link = this.#outbound.get(peer);
    const lane = link?.isUp === true ? link.sip : undefined;
    if (lane !== undefined) return lane.outbox.sipRequest(message, envelope);
    this.#context.counters.count('link_sip_drops', 'not_up');
    return false;
  }

  /**
   * Relays a SIP response to a peer. It prefers the lane on which that peer sends its requests, so that the response
   * does not depend on a second connection.
   */
  sendSipResponse(peer: string, message: Buffer): boolean {
    const lane = this.#accepted?.sip(peer) ?? this.#outbound.get(peer)?.sip;
    if (lane !== undefined) return lane.outbox.sipResponse(message);
    this.#context.counters.count('link_sip_drops', 'not_up');
    return false;
  }

  sendToApplication(peer: string, message: Buffer): boolean {
    const lane = this.#laneTo(peer);
    if (lane !== undefined) return lane.outbox.toApplication(message);
    this.#context.counters.count('link_sip_drops', 'not_up');
    return false;
  }

  sendToFlow(peer: string, flow: string, target: SipTarget | undefined, message: Buffer): boolean {
    const { counters, limits } = this.#context;
    const lane = this.#laneTo(peer);
    const isNamed = flow !== '' && flow.length <= limits.flowCharactersMax;
    if (!isNamed || (target !== undefined && !isFlowTarget(target))) {
      counters.count('link_sip_drops', 'bad_flow');
      return false;
    }
    if (lane === undefined) {
      counters.count('link_sip_drops', 'not_up');
      return false;
    }
    return lane.outbox.toFlow(message, flow, target);
  }

  sendNote(peer: string, transaction: string, assignment: Assignment, isShared?: boolean): void {
    const lane = this.#laneTo(peer);
    if (lane === undefined) this.#context.counters.count('link_note_drops', 'not_up');
    else lane.outbox.note(transaction, assignment, isShared);
  }

  sendTables(peer: string, json: Buffer): boolean {
    return this.#laneTo(peer)?.outbox.tables(json) === true;
  }

  ask(questions: readonly PeerAsk[], answered: Answered): void {
    this.#context.queries.ask(questions, (peer) => this.#laneTo(peer), answered);
  }

  /**
   * Measures the round-trip time to each peer for {@link Counters.roundTrip}, even on idle links. It does so by sending
   * a directory query for a SIP transaction that cannot exist.
   */
  measure(): void {
    for (const [peer, link] of this.#outbound) {
      if (!link.isUp) continue;
      this.ask([{ peer, transaction: 'nobodyknows', proposal: undefined }], () => undefined);
    }
  }

  openHttp(
    peer: string,
    request: RequestHead,
    envelope: Envelope,
    response: ResponseReceiver,
  ): RequestReceiver | undefined {
    const link = this.#outbound.get(peer);
    const exchanges = link?.isUp === true ? link.exchanges : undefined;
    if (exchanges !== undefined) return exchanges.openExchange(request, envelope, response);
    this.#context.counters.count('link_http_refusals', 'not_up');
    return undefined;
  }

  clientGone(peer: string, client: string): void {
    this.#outbound.get(peer)?.exchanges?.outbox.post({ kind: 'client-gone', client });
  }

  /**
   * Closes all links, after waiting up to `deadlineMs` from now for open exchanges. The promise never rejects, and the
   * links cannot be used afterwards.
   */
  async stop(
    deadlineMs: number,
    lastExchangeOpened: Promise<void> = Promise.resolve(),
  ): Promise<void> {
    const endMs = performance.now() + deadlineMs;
    this.#certificates?.close();
    for (const link of this.#outbound.values()) link.sip?.sendGoodbye();
    this.#accepted?.sayGoodbye();
    await this.#idle(deadlineMs, lastExchangeOpened);
    this.#isStopped = true;
    for (const link of this.#outbound.values()) link.close();
    this.#outbound.clear();
    this.#accepted?.close();
    await this.#shutServer(endMs - performance.now());
  }

  async #readCertificates(files: LinkTlsFiles): Promise<void> {
    const { self, limits, counters, log } = this.#context;
    const refreshMs = limits.certificateRefreshMs;
    const options = { files, peer: self.name, refreshMs, counters, log };
    this.#certificates = await LinkCertificates.read(options);
    this.#trust = tlsTrust(this.#certificates);
  }

  /**
   * Returns an inbound or outbound SIP lane to a peer, even if the link keeps breaking or the peer is leaving. It is
   * used for messages that only that peer can handle, such as directory entries.
   */
  #laneTo(peer: string): Lane | undefined {
    return this.#outbound.get(peer)?.sip ?? this.#accepted?.sip(peer);
  }

  #connectAll(): void {
    if (this.#isStopped) return;
    for (const [name, peer] of this.#peers) {
      if (this.#outbound.has(name)) continue;
      const link = new OutboundLink(this.#context, this.#trust, peer, this.#exchangeClosed);
      this.#outbound.set(name, link);
    }
  }

  #exchangeCount(): number {
    let count = this.#accepted?.exchangeCount ?? 0;
    for (const link of this.#outbound.values()) count += link.exchanges?.count ?? 0;
    return count;
  }

  readonly #exchangeClosed = (): void => {
    if (this.#whenIdle !== undefined && this.#exchangeCount() === 0) this.#whenIdle();
  };

  /** Resolves when no exchange is open and none will be opened, or at the deadline. */
  async #idle(deadlineMs: number, lastExchangeOpened: Promise<void>): Promise<void> {
    await new Promise<void>((resolve) => {
      const timer = setTimeout(resolve, deadlineMs);
      const idle = (): void => {
        clearTimeout(timer);
        resolve();
      };
      const waitForIdle = (): void => {
        this.#whenIdle = idle;
        this.#exchangeClosed();
      };
      lastExchangeOpened.then(waitForIdle, waitForIdle);
    });
  }

  async #shutServer(deadlineMs: number): Promise<void> {
    if (this.#port === 0) return;
    await new Promise<void>((resolve) => {
      const timer = setTimeout(
        () => {
          this.#server.forceShutdown();
          resolve();
        },
        Math.max(deadlineMs, 0),
      );
      this.#server.tryShutdown(() => {
        clearTimeout(timer);
        resolve();
      });
    });
  }
}

/**
 * Validates an address from gossip, which can be any text. gRPC accepts URIs of many schemes, throws on some strings,
 * and uses a default port if none is given. A member without a valid address gets no link.
 */
function isConnectable(address: string): boolean {
  const parsed = parseHostPort(address);
  return parsed !== undefined && parsed.port > 0;
}
