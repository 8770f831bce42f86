import type { RequestHead, RequestReceiver, ResponseReceiver } from '../../protocol/http/index.ts';
import type { Envelope } from '../../cluster/routing/envelope.ts';
import type { DialogState, SipMessage } from '../../protocol/sip/index.ts';
import type { ResponseTarget } from '../../proxy/sip-proxy/sip-target.ts';
import type { SessionAccess } from '../../sessions/module/session-access.ts';
import type { ClosedFlows } from '../../sessions/module/supervision/call-supervisor.ts';
import type { RunningRequests } from '../../sessions/replication/running-requests.ts';

/**
 * The application of the local instance: an embedded module, or upstream servers in sidecar mode. It receives messages
 * that are already routed and rewritten.
 */
export interface Application {
  /** The number of active or queued HTTP exchanges and tunnels. A drain waits for them. */
  readonly exchanges: number;
  /** The sessions of an embedded module; undefined for other applications. */
  readonly sessions?: SessionAccess | undefined;
  /** Binds the sockets or loads the module. Rejects with a message for the operator if that fails. */
  start(): Promise<void>;
  /**
   * Called once the peer can send SIP, before the instance gets sessions. A module that waits for a SIP response while it
   * starts can finish only now. Rejects like `start`.
   */
  finishStart?(): Promise<void>;
  /** Delivers a SIP request. Returns false if the request was not sent. */
  deliverSip(message: Buffer, envelope: Envelope): boolean;
  /**
   * Delivers a SIP response to the application. The request came from this application, or from a failed one whose call
   * it has taken over. Returns false if the response was not sent.
   */
  deliverResponse(message: Buffer): boolean;
  /**
   * Sends a response on the flow on which the application sent the request. If the flow is gone, the response is
   * dropped and counted.
   */
  answer(flow: string, target: ResponseTarget): void;
  /** Serves one HTTP exchange. A failure is reported through `response.reset`. */
  serveHttp(request: RequestHead, envelope: Envelope, response: ResponseReceiver): RequestReceiver;
  stop(): Promise<void>;
}

/** Connects an embedded module to the peers that end its ringing legs after its death. */
export interface LegOutlet {
  /** Receives the CANCEL or the 500 that another peer has sent while it took this process for dead. */
  onEnded: ((ending: SipMessage) => void) | undefined;
  /** Reports that this instance has taken over the 2xx to an INVITE, which therefore must not be rejected. */
  answerResumed(invite: Buffer): void;
}

/** Connects an embedded module to the peers' reports of browsers that have closed their pages. */
export interface PageOutlet {
  onClosed: ((flows: ClosedFlows) => void) | undefined;
}

/** Receives the SIP messages that an embedded module sends, and passes them to the pipeline. */
export interface ApplicationOutlet {
  readonly legs?: LegOutlet;
  readonly pages?: PageOutlet;
  readonly running?: Pick<RunningRequests, 'interruptedAt' | 'ended'> | undefined;
  /** Receives a response, whose top Via is the one that the ingress peer added. */
  sipResponse(message: Buffer): void;
  /** Receives a request. Its responses return through `answer`, or through `deliverResponse` after a failover. */
  sipRequest(message: Buffer): void;
  /** Returns the time since which the proxy has waited for the last target of an INVITE, if it has its transaction. */
  lastTargetSinceMs?(invite: Buffer): number | undefined;
  /** Returns whether a new call would go to a trunk or stay in the cluster. Without this method, none does. */
  isTrustedDestination?(uri: string, routes: readonly string[]): boolean;
  /** Returns the public `host:port` of the cluster, or an empty string until SIP has started. */
  publicAddress(): string;
  /** Reports that another instance has taken over a call, so that this peer will not see the call end. */
  callTaken?(callId: string): void;
  /** Reports that this instance has taken over an answered call, so that it is counted here. */
  callResumed?(dialog: DialogState, isIncoming: boolean): void;
}
