import type { AdminOptions } from '../admin-client.ts';
import type { OfflineMember } from './offline-peer.ts';

/** The options that choose whether a running peer or a configuration file is used to explain the routing. */
export interface SourceOptions extends AdminOptions {
  /** The `--peer` option: the URL of a peer's admin server. It is an alias of `--admin` and takes precedence. */
  readonly peer?: string;
  /** A configuration file to evaluate offline instead of querying a running peer. */
  readonly config?: string;
  readonly members?: readonly OfflineMember[];
}

export interface LocateOptions extends SourceOptions {
  readonly pool?: string;
}

export interface ExplainOptions extends SourceOptions {
  readonly runScript?: boolean;
  /** The client's `host:port`. */
  readonly from?: string;
  /** The name of the listener at which the request arrives. */
  readonly listener?: string;
}
