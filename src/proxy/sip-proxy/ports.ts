import type { Algorithm } from '../../base/algorithm.ts';
import type { Clock } from '../../base/clock.ts';
import type { Counters } from '../../base/counters.ts';
import type { KeyDigest } from '../../base/key-digest.ts';
import type { PipelineConfig } from './settings.ts';
import type { SipMessage, TransactionMemory } from '../../protocol/sip/index.ts';
import type { OwnPresence, Presence } from '../../cluster/presence/index.ts';
import type { ClusterView } from '../../cluster/view/index.ts';
import type { Arrival, SipNames } from './arrival.ts';
import type { CallCounts } from '../../cluster/calls/call-counts.ts';
import type { KeyOverrides } from '../../cluster/affinity/key-overrides.ts';
import type { Envelope } from '../../cluster/routing/envelope.ts';
import type { BoundedCache } from '../../base/bounded-cache.ts';
import type { KeyDeriver } from '../../cluster/routing/routing-key.ts';
import type { ResponseTarget, SipDestination, SipTarget } from './sip-target.ts';
import type { SipRequest } from './request.ts';
import type { Outcome, SipResponse, SipStage } from './stage.ts';
import type { Stamper } from '../../cluster/routing/stamp.ts';
import type { Shedding } from '../overload/shedding.ts';
import type { SipEvents } from './events.ts';
import type { KeyState, Messenger } from '../../cluster/messages/index.ts';
import type { PipelineWindows } from '../overload/sip-windows.ts';
import type { FlowId } from './flows/flow-id.ts';
import type { TrunkAdmission } from './trunks/limits/settings.ts';
import type { AccountStatus } from './trunks/account/account-status.ts';
import type { Bindings } from './trunks/account/bindings.ts';
import type { InviteRounds } from './trunks/translation/invite-rounds.ts';
import type { Trunk, Trunks } from './trunks/trunks.ts';

/** The store for the session values that an application attaches to its messages. */
export interface SessionValues {
  /** Returns a message without its values, or undefined if it has none. */
  without(message: SipMessage): Buffer | undefined;
  /**
   * @param instance the instance whose application sent the message
   * @param replicated called when the values are replicated, synchronously or later
   */
  store(message: SipMessage, instance: string, replicated: () => void): void;
}

/** The connections on which clients have registered, by their `flowNameOf`. */
export interface FlowRegistry {
  /** @param client the hash of the address of record and the Contact */
  registered(client: string, flow: string): void;
  /** Returns the latest flow of the client that registered on a flow. It may be undefined if that is the same flow. */
  latestOf(flow: string): string | undefined;
}

/**
 * The I/O that the pipeline performs. A real peer implements it with sockets and links, and the simulator in memory.
 */
export interface PipelinePorts extends Messenger {
  /**
   * Sends a rewritten request to an instance, directly or over the link to its peer. Returns false if nothing was sent.
   *
   * @param request the parsed request as it was received
   * @param peer the peer that delivers to the instance
   */
  deliver(message: Buffer, envelope: Envelope, request: SipMessage, peer: string): boolean;
  /**
   * Returns an undelivered request to its ingress peer for rerouting. Returns false if there is no link to that peer.
   */
  returnRequest(peer: string, message: Buffer): boolean;
  /** Relays a response to the peer that holds its flow. Returns false if there is no link to that peer. */
  relayResponse(peer: string, message: Buffer): boolean;
  /** Relays a response that only its ingress peer can handle, if that peer returns from a pause. */
  keepResponse(peer: string, message: Buffer): void;
  /**
   * Sends a rewritten response to the application of an instance. Returns false if nothing was sent.
   *
   * @param response the parsed response as it was received
   * @param isFailedOver the request came from another instance, which is gone
   */
  deliverResponse(
    instance: string,
    message: Buffer,
    response: SipMessage,
    isFailedOver?: boolean,
  ): boolean;
  /**
   * Sends a response on one of this peer's flows, to the client or application whose request arrived on it.
   *
   * @param response the parsed response as it was received
   */
  answer(flow: FlowId, target: ResponseTarget, response: SipMessage): void;
  /**
   * Sends a request on one of this peer's flows. Returns false if the flow is gone.
   *
   * @param target the destination for a UDP flow; a connection needs none
   */
  sendOnFlow(flow: FlowId, target: SipTarget | undefined, message: Buffer): boolean;
  /** Sends a request on a flow of another peer. Returns false if there is no way to that peer. */
  relayToFlow(peer: string, flow: FlowId, target: SipTarget | undefined, message: Buffer): boolean;
  /**
   * Resolves a destination by RFC 3263. A cached result is returned synchronously, and a failure as an empty list.
   *
   * @param seed orders equivalent targets; the same seed gives the same order (RFC 3263 section 4.4)
   */
  resolve(
    destination: SipDestination,
    seed: string,
    found: (targets: readonly SipTarget[]) => void,
  ): void;
  /** Sends an application's request to a resolved target, and calls `failed` if the target is unreachable. */
  send(target: SipTarget, message: Buffer, failed: () => void): void;
  /** Resolves when the ENUM lookup of a number has finished, whatever its outcome. It never rejects. */
  numberKnown(number: string): Promise<void>;
  /** Reports an unexpected exception, at most once per message. */
  defect(error: unknown): void;
}

/** The dependencies of the pipeline. `core/sip-options.ts` supplies them for real, simulated and offline peers alike. */
export interface PipelineOptions {
  readonly config: PipelineConfig;
  readonly names: SipNames;
  readonly stamper: Stamper;
  readonly counters: Counters;
  readonly keys: () => KeyDeriver;
  readonly view: () => ClusterView;
  /** Returns the current load-balancing algorithm of a pool, for initial requests that no rule matches. */
  readonly algorithm: (pool?: string) => Algorithm;
  /** Returns monotonic time in ms. */
  readonly now: () => number;
  readonly schedule: Clock['schedule'];
  readonly ports: PipelinePorts;
  readonly events: SipEvents;
  readonly peer: PeerState;
  readonly presence: Pick<
    Presence,
    | 'ofInstance'
    | 'ofLink'
    | 'ofFlows'
    | 'wayTo'
    | 'awaitDetour'
    | 'latestLinkTo'
    | 'waitsForSip'
    | 'silenceOf'
    | 'seemsDead'
    | 'mayResume'
    | 'isInMinority'
    | 'hiddenPeers'
    | 'awayPeers'
  >;

  /** The instance of each transaction that this peer has routed or holds a directory entry for. */
  readonly memory: TransactionMemory;
  /** The number of calls of each instance, for `least-calls`. */
  readonly callCounts: CallCounts;
  /** For each call that this peer has routed to or from a remote server, the name of that server, by `callName`. */
  readonly callsAtServers: BoundedCache<string>;
  /** The routing keys that are held at an instance other than their owner on the ring. */
  readonly keyOverrides: KeyOverrides;
  readonly tracked: TrackedCalls;

  // The following features are absent in some peers, and in a dry run.
  /** Rejects or drops initial requests while this peer is overloaded. */
  readonly shedding?:
    | Pick<Shedding, 'rejectionOf' | 'dropsStale' | 'confirmationDueMs'>
    | undefined;
  /** The overload window of each instance. Without it, no instance counts as overloaded. */
  readonly windows?: PipelineWindows | undefined;
  readonly trunks?: Trunks | undefined;
  readonly accounts?: TrunkAccounts | undefined;
  /** A reload sets this when it adds the first media engine. */
  media?: MediaAnchoring | undefined;
}

/** A stage that `stages.ts` knows only by its place in the list. */
export interface PlacedStage {
  /**
   * At `screen`, a request is well-formed, and nothing has been spent on it. At `decide`, its trunk is known,
   * but no limit has counted it and no media is reserved.
   */
  readonly place: 'screen' | 'decide';
  /** Runs at the start and after each reload. Returns undefined if the configuration turns the feature off. */
  readonly create: (options: PipelineOptions) => SipStage | undefined;
}

/** The dependencies that only one stage has. A peer or a dry run that lacks one does without its feature. */
export interface StageServices {
  readonly placed?: readonly PlacedStage[] | undefined;
  readonly sessionValues?: SessionValues | undefined;
  /** Handles the response to a gateway probe or to the cluster's own REGISTER, and returns false for any other response. */
  readonly takesProbeResponse?: (response: SipMessage, arrival: Arrival | undefined) => boolean;
  readonly trunkAdmission?: TrunkAdmission | undefined;
  readonly trunkLogins?: TrunkLogins | undefined;
  /** See `flows/moved-flows.ts`. */
  readonly movedFlows?: {
    follow(request: SipRequest, options: PipelineOptions): SipRequest;
    learn(request: SipMessage, token?: string): void;
  };
  readonly flowRegistry?: FlowRegistry | undefined;
  readonly lineRegistry?: FlowRegistry | undefined;
  readonly resumePoints?: (options: PipelineOptions) => SipStage;
  readonly recovery?: (options: PipelineOptions) => RecoveryStages | undefined;
}

/** See `trunks/accept/accept-stage.ts`. */
export interface TrunkLogins {
  readonly unixMs: () => number;
  /** Returns the time in ms by which each peer with a different clock is ahead of this one. */
  readonly clocksAheadMs: () => Iterable<number>;
  /** Shares the trunk of an INVITE with all peers, so that `trunkOf` returns it for the CANCEL and ACK. */
  readonly share: (invite: SipMessage, trunk: string) => void;
  readonly trunkOf: (request: SipMessage) => string | undefined;
}

/** See `recovery/stages.ts`. */
export type RecoveryStages = Readonly<Partial<Record<'edge' | 'wait' | 'route', SipStage>>>;

/** The pipeline's queries for the tracked calls, and for the routing keys that they use. */
export interface TrackedCalls {
  /** Whether the local instance has a given call. `name` is the hash of the Call-ID, from `callName`. */
  readonly hasCall: (name: string) => boolean;
  /** Returns the instances at which an INVITE is open, among those whose calls this peer keeps. */
  readonly instancesWithInvite: (call: string, invite: string) => readonly string[];
  /** Returns the instance that has an answered dialog, among those whose calls this peer keeps. */
  readonly instanceOfDialog: (call: string, dialog: string) => string | undefined;
  /** Returns the instance that has the routing key with this digest in use, as far as this peer knows. */
  readonly holderOf: (digest: KeyDigest) => string | undefined;
  /** Returns how a routing key is used at an instance, or undefined if only `keepersOf` that instance can know. */
  readonly keyStateAt: (instance: string, digest: KeyDigest) => KeyState | undefined;
  /** The same, but without the calls that have not been answered. */
  readonly settledKeyStateAt: (instance: string, digest: KeyDigest) => KeyState | undefined;
  /** Whether a routing key has a call at an instance besides the one with this `callName`. */
  readonly hasOtherCall: (instance: string, digest: KeyDigest, call: string) => boolean;
  /** Returns the `soleClient` of a registration at an instance, or undefined if this peer knows of none. */
  readonly soleClientAt: (instance: string, digest: KeyDigest) => string | undefined;
  readonly keepersOf: (instance: string) => readonly string[];
}

/** See `media/anchoring.ts`. */
export interface MediaAnchoring {
  request(request: SipRequest): Outcome<SipRequest>;
  /** Sees a response at the peer that has received it. */
  received(response: SipResponse): SipResponse;
  /**
   * Handles a verified response that is about to leave the cluster's path. `forward` is called at once or later.
   * @param isStandIn whether the peer has sent the request in the name of a party
   */
  response(
    response: SipMessage,
    forward: (response: SipMessage) => void,
    isStandIn?: boolean,
  ): void;
}

/** The shared state of digest authentication and registration at carriers. */
export interface TrunkAccounts {
  readonly bindings: Bindings;
  readonly rounds: InviteRounds;
  statusOf(trunk: Trunk): AccountStatus;
  /** Whether this peer has the current state of the cluster's registration at a trunk. */
  isKnown(trunk: string): boolean;
  /** Whether another peer is about to have the cluster's registration, or may have taken it during a pause of this one. */
  isMoving(trunk: string, hasRegistrantFailed: boolean): boolean;
  /** Reports that the peer could not answer a trunk's challenge. */
  loginFailed(trunk: string, cause: 'rejected' | 'unsupported'): void;
}

/** The facts about its own peer that the pipeline reads. */
export interface PeerState extends OwnPresence {
  /** Whether a request on an internal listener comes from a known application. */
  readonly isOfApplication: (arrival: Arrival) => boolean;
  /** Whether the peer responds 503 to OPTIONS probes, to get less traffic. */
  readonly isUnready: () => boolean;
  /**
   * Whether this peer itself sees that the SIP server of an instance accepts calls. The health in the view also covers
   * the instance's HTTP server, whose failure must not make carriers avoid the cluster.
   */
  readonly acceptsCalls: (instance: string) => boolean;
  /**
   * Whether the given live peer signs with a stamp key that this peer lacks. This peer then cannot verify the Vias of
   * that peer.
   */
  readonly signsWithOtherKey: (peer: string) => boolean;
}
