import type { IncomingMessage } from 'node:http';
import type { Logger } from 'pino';
import type { Counters } from '../../../base/counters.ts';
import type { NetworkSet } from '../../../base/network.ts';
import type { SipConnectionsConfig } from '../../config/config.ts';
import type { TrunkConfig } from '../../config/sections/trunks.ts';
import type { sipSocketLimits } from '../../../protocol/sip/limits.ts';
import type { Arrival } from '../../../proxy/sip-proxy/arrival.ts';
import type { DescriptorBudget } from '../descriptor-budget.ts';
import type { SipMirror } from '../sip-mirror.ts';
import type { IssuedPairs } from '../accept/tls-credentials.ts';

export type SipSocketLimits = Readonly<Record<keyof typeof sipSocketLimits, number>>;

/** The trusted HTTP proxies in front of WebSocket listeners. */
export interface WebSocketProxies {
  has(address: string): boolean;
  /** Returns the address of the client on whose behalf `remoteAddress` sent the upgrade request. */
  clientOf(request: IncomingMessage, remoteAddress: string): string;
}

/** The state that all SIP transports of a peer share. */
export interface TransportContext {
  readonly receive: (message: Buffer, arrival: Arrival) => void;
  /** Called with the flow of a WebSocket that its client has closed with "going away", as a browser does for a closed page. */
  readonly wentAway?: ((flow: string) => void) | undefined;
  readonly mirror: SipMirror;
  readonly counters: Counters;
  /** Returns the monotonic time in ms. */
  readonly now: () => number;
  readonly log: Pick<Logger, 'info' | 'warn'>;
  readonly connections: SipConnectionsConfig;
  /** The sources that are exempt from the per-source connection limit. */
  readonly unlimited: NetworkSet;
  /** The HTTP proxies whose forwarding headers name the client of a WebSocket. */
  readonly trustedProxies?: WebSocketProxies | undefined;
  /** Returns the trunks of the running configuration, which a reload may replace. */
  readonly trunks?: (() => readonly Pick<TrunkConfig, 'name' | 'tls'>[]) | undefined;
  /** The addresses of `sip.floating`, if it is set. */
  readonly floating?: FloatingSources | undefined;
  /** Whether a sprayer spreads the packets for a listener's address over several hosts, as with direct server return. */
  readonly isSprayed?: ((address: string) => boolean) | undefined;
  readonly issued?: IssuedPairs | undefined;
  readonly limits: SipSocketLimits;
  /** The file descriptor budget that the whole peer shares. Without one, the file descriptor limit is not checked. */
  readonly descriptors?: DescriptorBudget | undefined;
}

/** The floating addresses, as far as a transport needs them to choose its source address. */
export interface FloatingSources {
  readonly public: readonly string[];
  /** Whether this host has the addresses now. */
  readonly isHeld: boolean;
  /** Returns the floating address from which to send to a destination, if there is one. */
  sourceFor(destination: string): string | undefined;
}
