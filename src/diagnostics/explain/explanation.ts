import type { TrunkDirection } from '../../calls/trunk-legs.ts';
import type { RegistrationStatus } from '../../sip-proxy/trunks/account/account-status.ts';
import type { TrunkUsage } from '../../sip-proxy/trunks/limits/settings.ts';
import type { KeyDigest } from '../../base/key-digest.ts';
import type { TraceStep } from '../../dcr/index.ts';

/** The source address that is assumed for a saved request. */
export interface Source {
  /** The IP address without brackets, or an empty string if it is unknown. */
  readonly address: string;
  readonly port: number;
}

/** The result of routing a request: where it is sent, or why it is not forwarded. */
export type Outcome =
  | {
      readonly kind: 'instance';
      readonly instance: string;
      /** Why the instance was chosen: a `RoutingReason` for SIP, or an `HttpBasis` for HTTP. */
      readonly by: string;
      /** The preferred instances that were skipped because they are unreachable. */
      readonly passedOver: readonly string[];
    }
  /** No routing key determines the instance, so any of these can get the request. */
  | { readonly kind: 'any'; readonly instances: readonly string[]; readonly by: string }
  /** The request goes to a client through `peer`. `at` is the client's address, or the flow id of its connection. */
  | { readonly kind: 'client'; readonly peer: string; readonly at: string }
  /** The request goes to a host outside the cluster, which is the preferred gateway if `trunk` is present. */
  | {
      readonly kind: 'outside';
      readonly host: string;
      readonly trunk?: string;
      /** What has selected the trunks that the call may try, and their order. */
      readonly route?: { readonly reason: string; readonly trunks: readonly string[] };
      /** The further gateways, in the order in which the request would try them. */
      readonly failover?: string[];
    }
  /** The peer responds to the request itself. */
  | { readonly kind: 'answer'; readonly status: number; readonly reason: string }
  | { readonly kind: 'drop'; readonly cause: string };

/** The stamp (affinity token) found in a request, and whether its signature is valid. */
export type SeenStamp =
  | { readonly state: 'none' }
  | { readonly state: 'valid'; readonly instance: string; readonly digest: KeyDigest }
  | { readonly state: 'invalid'; readonly instance: string; readonly why: string };

/** The flow token found in a SIP request (RFC 5626). */
export type SeenFlow =
  | { readonly state: 'none' }
  | { readonly state: 'valid'; readonly peer: string; readonly flow: string }
  | { readonly state: 'invalid' };

/** Whether the media of a call is anchored, and with which profile on each side. */
export type SeenMedia =
  | { readonly state: 'none'; readonly why: string }
  | {
      readonly state: 'anchored';
      readonly engine: string;
      readonly outside: string;
      readonly inside: string;
    };

/** A routing key and the instances that serve it. */
export interface KeyLocation {
  /** The routing key. It is omitted if only the digest is known. */
  readonly key?: string;
  readonly digest: KeyDigest;
  /** The instance that owns the key on the ring. It is omitted if the ring is empty. */
  readonly owner?: string;
  /** The instance that gets new sessions with this key now, which is not always the owner. */
  readonly instance?: string;
  /** The failover targets of the owner, in the order in which they are tried. */
  readonly successors: readonly string[];
  /** The instance to which the key is pinned or leased, if that differs from the owner. */
  readonly home?: string;
  /** The reason for `home`: an operator's pin, or an affinity lease because the key is in use there. */
  readonly homeBy?: 'pin' | 'use';
}

/** The version and members of the ring that the peer used to explain the request. */
export interface SeenRing {
  readonly version: string;
  readonly members: readonly string[];
}

/** The pool of a request or routing key. */
export interface SeenPool {
  readonly name: string;
  /** Whether the pool is configured or an instance names it. Requests for an unknown pool get 404. */
  readonly isKnown: boolean;
  /** The ready instances of the pool. */
  readonly instances: readonly string[];
  /** Set if the pool has ready instances, but none of them accepts new sessions. */
  readonly isUnhealthy?: true;
  /** The pools to which sessions may fail over, in order of preference. */
  readonly fallbacks: readonly string[];
  /** The fallback pool of the selected instance. It is omitted if that instance is in the pool itself. */
  readonly servedBy?: string;
}

/** The location of a routing key according to one peer. */
export interface LocatedKey extends KeyLocation {
  readonly peer: string;
  readonly ring: SeenRing;
  /** It is omitted in a cluster without pools. */
  readonly pool?: SeenPool;
}

/** The routing decision for a request, with its reasons. This object is the JSON output of `sailring explain`. */
export interface Explanation {
  readonly protocol: 'sip' | 'http';
  /** The method and the Request-URI or request target. */
  readonly request: string;
  /** The peer whose cluster view, rules and tables were used. */
  readonly peer: string;
  readonly source: Source & {
    readonly transport: string;
    /** The instance whose application sent the request. It is omitted for a request from outside the cluster. */
    readonly sender?: string;
    /** The trunk whose sources contain the address. */
    readonly trunk?: string;
  };
  /** The calls and limits of the trunk, if the request begins a call on one. */
  readonly trunkUsage?: TrunkUsage & { readonly trunk: string; readonly direction: TrunkDirection };
  /** The cluster's registration at the trunk of an initial request, if that trunk has `register`. */
  readonly trunkRegistration?: RegistrationStatus;
  /** The `borderSummary` of that trunk. */
  readonly trunkBorder?: string;
  /** The values that the trunk's `numbers` change. */
  readonly numbers?: readonly {
    readonly field: string;
    readonly before: string;
    readonly after: string;
  }[];
  /** Present if the request was captured after a peer (`by`) had forwarded it to an instance (`to`). */
  readonly delivered?: { readonly by: string; readonly to?: string };
  /** Present with `media`, for an initial INVITE and for a request whose Route names an engine. */
  readonly media?: SeenMedia;
  readonly flow: SeenFlow;
  readonly stamp: SeenStamp;
  /** It is omitted in a cluster without pools, and if the request needs no instance. */
  readonly pool?: SeenPool;
  /** The steps of the evaluation of the pool rules. It is omitted if none were evaluated. */
  readonly poolSteps?: readonly TraceStep[];
  /** The steps of the rule evaluation, in order. The list is empty if the rules were not evaluated. */
  readonly steps: readonly TraceStep[];
  /** The routing key and its location. It is omitted if routing needed no key. */
  readonly key?: KeyLocation;
  /**
   * The outcome for a new request of the same kind. It is present if the peer already knows this transaction or call.
   */
  readonly anew?: Outcome;
  readonly ring: SeenRing;
  /**
   * The peers that would be queried before the request is routed. The explanation assumes that none of them knows the
   * request.
   */
  readonly asks: readonly string[];
  /** The instance that would get the request if its overload window had room. */
  readonly overloaded?: string;
  readonly outcome: Outcome;
  /**
   * The outcomes if the chosen instance were draining, or gone (`ifGone`). They are omitted if no instance is chosen.
   */
  readonly ifDraining?: Outcome;
  readonly ifGone?: Outcome;
  /** The explanation as a sentence or two. */
  readonly summary: string;
}
