import type { FailoverPolicy } from '../../base/failover-policy.ts';
import type { FallbackKey } from '../../base/fallback-key.ts';
import type { MediaSetting } from '../../base/media-profile.ts';
import type { NumberPlan } from '../../base/number-formats.ts';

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
    /** The event packages whose subscriptions get 481 once their routing key has moved. */
    readonly resubscribeEvents?: readonly string[];
    readonly aliases?: readonly string[];
    readonly country?: NumberPlan['country'];
    readonly emergencyNumbers?: readonly string[];
    /** `internal` is the `host:port` at which the servers reach whichever peer holds the floating addresses. */
    readonly floating?: { readonly internal?: string };
  };
  /** With `proxyKeep`, another server can continue a session from its stored values. */
  readonly application?: { readonly kind: string; readonly proxyKeep?: boolean };
  readonly outbound?: readonly OutboundRoute[];
  readonly pools?: Readonly<
    Record<
      string,
      {
        readonly media?: MediaSetting;
        readonly sip?: { readonly failover?: Partial<FailoverPolicy> };
      }
    >
  >;
  /** `silentMs` is the time after which a server that sends nothing fails its health check. */
  readonly health?: { readonly silentMs: number };
  readonly stamps: {
    /** The treatment of a stamp that this cluster did not sign. */
    readonly onInvalid: 'ignore' | 'reject';
  };
}

/** One entry of `outbound`. `config/sections/outbound.ts` describes the keys. */
export interface OutboundRoute {
  readonly prefixes?: readonly string[];
  readonly trunks: readonly string[];
}

/** The keys of `sip.failover`. `failover/pool-failover.ts` turns them into the policy of a pool. */
interface FailoverSettings extends Required<Omit<FailoverPolicy, 'responseMs'>> {
  readonly responseMs?: number;
  readonly budget?: boolean | undefined;
  readonly failFast?: boolean;
}
