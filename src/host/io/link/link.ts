import type {
  RequestHead,
  RequestReceiver,
  ResponseReceiver,
} from '../../../protocol/http/index.ts';
import type { LinkFindings } from '../../../base/link-findings.ts';
import type { Envelope } from '../../../cluster/routing/envelope.ts';
import type { SipTarget } from '../../../proxy/sip-proxy/sip-target.ts';
import type { Assignment } from '../../../protocol/sip/index.ts';
import type { PeerAsk } from '../../../cluster/messages/index.ts';
import type { RelayLinks } from '../../../cluster/routing/detours.ts';

/**
 * The connections from this peer to all other peers, which are addressed by member name.
 *
 * Any peer can receive a request whose instance belongs to another peer, and must relay it at little cost. Each link
 * therefore consists of two long-lived gRPC streams, called lanes: one for SIP and cluster messages, and one for HTTP
 * exchanges (a request with its response). Frames are sent in batches, and the SIP lane has its own TCP connection, so
 * that a large HTTP body never delays signalling. Gossip supplies the member list through `setPeers`.
 *
 * A send never blocks, and all queues are bounded. If a method returns false or undefined, nothing was sent, so the
 * caller can safely try another instance.
 *
 * Links do not retransmit. When a link breaks, its queued SIP messages are lost, its HTTP exchanges are reset, and it
 * reconnects with backoff.
 */
export interface Links extends RelayLinks {
  /** Starts the link server. Rejects if the address cannot be bound. */
  start(): Promise<void>;
  /** Replaces the list of live members, excluding this peer. Links to members that are no longer listed are closed. */
  setPeers(peers: readonly LinkPeer[]): void;
  /** Returns the last connection failure of a peer. */
  findings(peer: string): LinkFindings;
  /**
   * Sends a one-way `Note` frame, such as a directory entry. If there is no link, the frame is dropped and counted.
   * @param isShared true if every peer would make the same routing decision without this frame, so that the frame can
   *   wait longer to be batched
   */
  sendNote(peer: string, transaction: string, assignment: Assignment, isShared?: boolean): void;
  /** Sends a frame of the shared tables. Returns false if it was not sent. */
  sendTables(peer: string, json: Buffer): boolean;
  /**
   * Queries several peers in parallel for the instance to which a SIP transaction is assigned. `answered` is called
   * exactly once, and never before this method returns. It receives the first assignment that a peer reports, or
   * undefined if no reachable peer reports one within `transactionLimits.askTimeoutMs`. `unanswered` then names the
   * peers that were too slow, or whose link was too full for the query.
   */
  ask(
    questions: readonly PeerAsk[],
    answered: (assignment: Assignment | undefined, unanswered?: readonly string[]) => void,
  ): void;
  /**
   * Reports to a peer that an HTTP client's connection that used NTLM or Negotiate has closed; see
   * {@link Envelope.client}. If there is no link, the report is lost, and that peer's state for the client expires by
   * timeout.
   */
  clientGone(peer: string, client: string): void;
  /**
   * Announces to every peer that this one is leaving, waits up to `deadlineMs` for open exchanges, and closes the
   * links.
   *
   * @param lastExchangeOpened resolves once this peer will open no more exchanges
   */
  stop(deadlineMs: number, lastExchangeOpened?: Promise<void>): Promise<void>;
}

export interface LinkPeer {
  readonly name: string;
  /** The start epoch of the peer's process. A peer that restarts under the same name gets a higher one. */
  readonly epoch: number;
  /** The `host:port` of the peer's link server, with an IPv6 address in brackets. */
  readonly address: string;
}

/** The callbacks for messages that arrive over links. */
export interface LinkHandler {
  sipRequest(message: Buffer, envelope: Envelope): void;
  sipResponse(message: Buffer): void;
  /** Handles a final response for this peer's application. */
  toApplication(message: Buffer): void;
  /** Handles a request from another peer's application for a client flow of this peer. */
  toFlow(message: Buffer, flow: string, target: SipTarget | undefined): void;
  /** Handles a frame of the shared tables. */
  tables(json: Buffer): void;
  /** Handles a one-way `Note` frame, such as a directory entry. */
  note(transaction: string, assignment: Assignment): void;
  /**
   * Returns the instance assigned to a SIP transaction, in reply to another peer's directory query (`Ask` frame).
   * `claim` is a proposed assignment, which the directory stores if it has no entry for the transaction yet.
   */
  ask(transaction: string, proposal: Assignment | undefined): Assignment | undefined;
  http(request: RequestHead, envelope: Envelope, response: ResponseReceiver): RequestReceiver;
  /**
   * Called when another peer reports that an HTTP client's connection that used NTLM or Negotiate has closed; see
   * {@link Envelope.client}.
   */
  clientGone(client: string): void;
}
