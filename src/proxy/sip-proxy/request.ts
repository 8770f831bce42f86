import type { NumberPlan } from '../../base/number-formats.ts';
import {
  messageOf,
  type Assignment,
  type Edits,
  type Rejection,
  type SipMessage,
} from '../../protocol/sip/index.ts';
import type { Arrival, ListenerNames, SipNames } from './arrival.ts';
import type { Located } from '../../cluster/routing/locate.ts';
import type { Key } from '../../cluster/routing/routing-key.ts';
import type { Stamper } from '../../cluster/routing/stamp.ts';
import { recognise, type Recognised } from './recognise.ts';
import { branchToKeep, keepBranch } from './rewrite/branch.ts';
import type { Trunk } from './trunks/trunks.ts';

/**
 * What the peer knows about a request besides its text. The ingress peer creates the context once, and the transaction
 * carries it, so a retransmission, a failover and a CANCEL are treated like the first copy even after a reload. The
 * pool is part of the routing key that the transaction's destination keeps.
 */
export interface RequestContext {
  readonly arrival: Arrival;
  /** The instance whose application sent the request; undefined for a request from outside the cluster. */
  readonly sender: string | undefined;
  /** The trunk from whose source networks the request has arrived, or that has logged in. */
  readonly trunk: Trunk | undefined;
  /** Set if a server's call takes an outbound route, or names a trunk with a fallback. */
  readonly route?: TrunkRoute | undefined;
  /** The numbers that make an INVITE an emergency call. */
  readonly emergencyNumbers?: ReadonlySet<string> | undefined;
  /** The `edit` functions of the stages that were configured when the request arrived. */
  readonly editors: readonly RequestEditor[];
  /** The text that follows the branch in our Via, to tell the responses of several attempts apart. */
  readonly attempt: string;
  /** Our branch for the request as it was received. It is set once a request without a magic cookie has been rewritten. */
  readonly keptBranch?: string | undefined;
  /** Set if the request may have to be translated for a carrier, or has been translated from one. */
  readonly translation?: RequestTranslation | undefined;
  /** Set if the request negotiates media that an engine relays. */
  readonly media?: RequestMedia | undefined;
  /** Set if the peer sends the request in the name of a server or of its party, to hang up or repair their call. */
  readonly isStandIn?: true;
  /** The routing key of a lost call that is offered again. The rules could no longer derive it. */
  readonly routingKey?: Key;
  /** Set if a feature's stage has decided about the request, or about its INVITE. */
  readonly decided?: Decided;
}

/** The choices of a feature's stage, which take precedence over the rules and the trunks. */
export interface Decided {
  /** The name of the pool, in lower case. */
  readonly pool: string | undefined;
  /** The text of the routing key. */
  readonly key: string | undefined;
  /** The names of the chosen trunks, for the trace. The request's `route` applies them. */
  readonly trunks?: readonly string[] | undefined;
  /** The headers that the stage sets or removes, so that a trunk does not set them too. */
  readonly headerNames: readonly string[];
  /** The request before the stage changed its Request-URI. A request that an instance returns passes the stage again. */
  readonly received: Buffer | undefined;
  /** Corrects what the Routes and the Request-URI of the changed request say, wherever that would undo the decision. */
  readonly reroute?: ((read: Recognised, message: SipMessage) => Recognised) | undefined;
  /** Set if the stage has failed, and lets the request pass unchanged. */
  readonly hasFailed?: true | undefined;
  /** Whether another peer may have delivered or rejected a copy of the request, so that the directory must be queried. */
  readonly mayHaveRival?: boolean | undefined;
  /** Returns whether a CANCEL has entered at any peer since the decision. */
  readonly isCancelled?: (() => boolean) | undefined;
}

/** See `trunks/outbound-routes.ts`. */
export interface TrunkRoute {
  /** The names of the trunks in the order in which the call tries them, and the position of the present one. */
  readonly trunks: readonly string[];
  readonly at: number;
  /** In an emergency call that names a trunk, the position after that trunk and its `fallback`, where the spare trunks begin. */
  readonly sparesAt?: number;
  /** What the route is for, such as `the prefix +44`. */
  readonly reason: string;
  /** The country in which all trunks read the server's national numbers, so that they all call the same party. */
  readonly country: NumberPlan['country'] | undefined;
}

/** See `media/anchoring.ts`. `received` is the request before the peer has added its headers. */
export interface RequestMedia {
  readonly engine: string;
  /** Gives a copy that is about to be sent the engine's SDP. */
  finish(bytes: Buffer, received: SipMessage): Buffer;
  /** Must be called if the peer responds to the request itself. */
  rejected(received: SipMessage, status: number): void;
}

/** See `trunks/translation/translation-stage.ts`. */
export interface RequestTranslation {
  /** Makes the last changes to a copy that is ready to be sent. */
  finish(bytes: Buffer, request: SipRequest, outside: OutsideReceiver | undefined): Buffer;
  /** Returns the request with the From and To that its sender has written. */
  original(message: SipMessage): SipMessage;
}

/** A SIP request in the pipeline, with the results of the stages so far. */
export interface SipRequest extends RequestContext {
  readonly message: SipMessage;
  readonly recognised: Recognised;
  /** Set if the peer sends the request to cancel, acknowledge or end an attempt, so that no client awaits its response. */
  readonly isOwn?: true;
  /** Set on a further copy of a CANCEL, for an instance that may have got its INVITE earlier. */
  readonly isFurtherCopy?: true;
  /** The token of the client's new flow, if the client has reconnected during the call. */
  readonly movedTo?: string | undefined;
  /**
   * The results of the lookups (ENUM, or queries to other peers) that the request has waited for; undefined if it has
   * not waited for any.
   */
  readonly lookedUp?: LookupResults | undefined;
  /** The time at which the request was first held for an unreachable instance; undefined if it never was. */
  readonly heldSinceMs?: number | undefined;
  /** Set if there was no room to hold the request. */
  readonly cannotWait?: true;
  /** The time at which the request first entered the admission queue; undefined if it never did. */
  readonly queuedSinceMs?: number | undefined;
  /** Keeps the call's place on its trunk. `waiting.ts` calls it at intervals, wherever the request waits. */
  readonly renewReservation?: () => void;
  /** Set on a CANCEL or ACK from a former or unproven trunk. The request gets this response unless the cluster knows its INVITE. */
  readonly rejectionIfUnknown?: Rejection;
  /** Set on a BYE without a stamp from an unproven trunk. The request gets this response unless the cluster knows its dialog. */
  readonly rejectionWithoutDialog?: Rejection | undefined;
  /** Set on a server's CANCEL or ACK whose INVITE may have taken a route. It takes over unless an instance has that INVITE. */
  readonly leaveIfUnknown?: () => void;
  /** The replacement for a Route header that names an instance which is out of service. */
  readonly readdress?: Readdress;
}

/**
 * Records changes to one copy of a request. It runs for each attempt, and for the CANCEL and ACK that the peer sends
 * itself. Two editors may remove the same header line, but other ranges must not overlap.
 *
 * @param outside the receiver if the request leaves the cluster; undefined if an instance receives it
 */
export type RequestEditor = (edits: Edits, request: SipRequest, outside?: OutsideReceiver) => void;

/** The receiver of a request that leaves the cluster. */
export interface OutsideReceiver {
  readonly trunk: Trunk | undefined;
  /** The entry of the trunk's `gateways` that receives the request, if the request named the trunk. */
  readonly gateway?: string | undefined;
  /** The listener that sends the request, under the name that the trunk advertises. */
  readonly listener?: ListenerNames | undefined;
  /** The 401 and 407 responses that this copy answers with the trunk's credentials. */
  readonly challenges?: readonly SipMessage[] | undefined;
  /** Whether topology hiding must replace the host of the Request-URI. */
  readonly hasInsideTarget?: boolean;
  /** The settings that take an inside host out of From, and the inside host in To. */
  readonly hiddenParties?:
    | { readonly trunk: Trunk; readonly toHost: string | undefined }
    | undefined;
}

/** Returns a request's message with the From and To that its sender has written. */
export function asReceived({ message, translation }: SipRequest): SipMessage {
  return translation?.original(message) ?? message;
}

/** Returns the address that a `SourceQuota` charges for a request. The cluster's own servers are trusted. */
export function chargedAddress({ sender, arrival }: RequestContext): string | undefined {
  return sender === undefined ? arrival.address : undefined;
}

/** Returns a request with the given context and text, whose Routes have been read. The new text keeps the branch of the former one. */
export function withMessage(
  context: RequestContext & Partial<Pick<SipRequest, 'message'>>,
  message: SipMessage,
  { names, stamper }: { readonly names: SipNames; readonly stamper: Stamper },
): SipRequest {
  const keptBranch = context.keptBranch ?? branchToKeep(context.message);
  const read = recognise(message, names, stamper);
  const recognised = context.decided?.reroute?.(read, message) ?? read;
  return { ...context, keptBranch, message: keepBranch(message, keptBranch), recognised };
}

/** The results of the lookups that a request has waited for. */
export interface LookupResults {
  /** The {@link assignmentKey} of the request. */
  readonly transaction: string;
  /** The number of ENUM lookups that the request has waited for. */
  readonly numbersAwaited?: number;
  /** The result of querying other peers for the request's transaction or call; undefined if there is no result. */
  readonly queried?: QueryResult | undefined;
  /** Set if a search found no instance with the call that the request belongs to or refers to. */
  readonly isCallUnknown?: boolean;
  /** Set once other peers have been queried for the instance that has the routing key in use. */
  readonly isKeyQueried?: boolean;
  /** The instance that has the routing key in use; undefined if there is none. */
  readonly holder?: string | undefined;
  /** Whether the routing key is in use at its silent instance; undefined until that has been looked up. */
  readonly isInUse?: boolean | undefined;
  /** Set once the directory has been asked to confirm a rejection. `stale` means that it has not done so in time. */
  readonly rejection?: Rejection | 'stale';
}

/** The result of querying other peers about a transaction. */
export interface QueryResult {
  /**
   * The instance assignment that a peer already has for the transaction; undefined if no peer knows the transaction.
   */
  readonly known: Assignment | undefined;
  /**
   * The instance to use if no peer knows the transaction. It is undefined for a CANCEL or ACK, which cannot start a
   * transaction.
   */
  readonly proposal: Located | undefined;
}

/** The replacement for one Route value. */
export interface Readdress {
  readonly start: number;
  readonly end: number;
  readonly text: string;
}

/** A decision to deliver the request to an instance. */
export interface SipRoute {
  readonly kind: 'route';
  readonly located: Located;
  /**
   * The name of the transaction ({@link assignmentKey}) under which the decision is remembered. It is empty for a
   * request routed by its stamp. It is also empty for a CANCEL or ACK of an unknown transaction, because another peer
   * may still know where the INVITE went.
   */
  readonly transaction: string;
  /** The instance assignment that the transaction had before this decision, if any. */
  readonly known: Assignment | undefined;
}

/** Copies a request that is kept, because a slice of a receive buffer or of Node's pool keeps that whole buffer alive. */
export function detached(request: SipRequest): SipRequest {
  const { bytes } = request.message;
  const copy = Buffer.allocUnsafeSlow(bytes.length);
  copy.set(bytes);
  return { ...request, message: keepBranch(messageOf(copy), request.keptBranch) };
}
