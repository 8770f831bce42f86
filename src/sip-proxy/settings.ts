import type { FallbackKey } from '../base/fallback-key.ts';

/**
 * The configuration keys that the SIP pipeline reads. The pipeline receives the peer's running `Config` object, so it
 * sees reloaded values. To use a further configuration key, declare it here under the name that it has in
 * `config/sections/`.
 */
export interface PipelineConfig {
  readonly sip: {
    /** The size limit of a request body. */
    readonly bodyBytesMax: number;
    /** The source of the routing key of a request that no rule matches. */
    readonly fallbackKey: FallbackKey;
    /** Whether our Via in requests that leave the cluster names the sprayer instead of this peer. */
    readonly useIpLoadBalancerAddressInViaHeaders: boolean;
    /** Whether Path is added even if the client does not list `path` in Supported. */
    readonly pathUnasked: boolean;
    readonly failover: FailoverSettings;
    /** Requests whose User-Agent starts with one of `droppedUserAgents` are dropped. Case is ignored. */
    readonly protection: { readonly droppedUserAgents: readonly string[] };
    /** The header in which servers receive the source address of a request from outside. */
    readonly sourceHeader?: string;
    /** `internal` is the `host:port` at which the servers reach whichever peer holds the floating addresses. */
    readonly floating?: { readonly internal?: string };
  };
  readonly stamps: {
    /** The treatment of a stamp that this cluster did not sign. */
    readonly onInvalid: 'ignore' | 'reject';
  };
}

/** The conditions under which a new call is offered to the next instance. */
export interface FailoverSettings {
  /** The responses of a server after which the next instance is tried. */
  readonly statuses: readonly number[];
  /** Whether these retries stop while they do not help. */
  readonly budget: boolean;
  /** The time without a response after which a call leaves a server that fails its health check; 0 for never. */
  readonly silenceMs: number;
}
