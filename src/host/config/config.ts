import type { ResolvedSettings } from './schema.ts';

export type { ListenAddress } from './address.ts';
export type { AdminConfig } from './sections/admin.ts';
export type {
  ApplicationConfig,
  UpstreamHttpConfig,
  UpstreamHttpTimeoutsConfig,
} from './sections/application.ts';
export type {
  DiscoveryConfig,
  DnsDiscoveryConfig,
  EtcdDiscoveryConfig,
} from './sections/discovery.ts';
export type { HealthConfig } from './sections/health.ts';
export type { HttpListenerConfig } from './sections/http.ts';
export type { InstancesDnsConfig } from './sections/instances.ts';
export type { SipConnectionsConfig, SipListenerConfig } from './sections/sip.ts';
export type { ServerTlsConfig } from './sections/tls.ts';
export type { TrunkConfig, TrunkTlsConfig } from './sections/trunks.ts';

/**
 * The validated configuration of one peer, with defaults filled in, secrets read and paths absolute. Its keys are
 * defined and described in `sections/`. Only `parseConfig` and `loadConfig` create it.
 */
export interface Config extends ResolvedSettings {
  /**
   * The name of the instance to which this worker process delivers requests. It is set only if the process shares the
   * instance of the peer's first worker process.
   */
  readonly instance?: string;
  /** The other worker processes of this peer. Absent when the peer has only one process. */
  readonly others?: readonly OtherProcess[];
  /** Set in a worker process other than the first, which keeps only its gossip keys in the peer's data folder. */
  readonly furtherWorker?: { readonly number: number; readonly dataDir: string | undefined };
  /**
   * The secret that a member needs for gossip and links. It is set if one program starts all members, as for a peer
   * that is meant to be alone, for `sailring cluster` and for Compose. No other process can then join.
   */
  readonly memberSecret?: string;
}

/** Another worker process of the same peer. */
export interface OtherProcess {
  readonly name: string;
  /** The `host:port` of the process's admin server. */
  readonly admin: string;
  /** The `host:port` of the process's gossip socket. */
  readonly gossip: string;
}
