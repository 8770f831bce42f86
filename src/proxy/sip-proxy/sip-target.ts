import type { SipTransport } from './arrival.ts';

/** The parts of a SIP URI that are the input of a DNS lookup (RFC 3263 section 4). */
export interface SipDestination {
  /** The scheme in lower case: `sip` or `sips`. */
  readonly scheme: string;
  /** The `maddr` parameter or else the host, without brackets. */
  readonly host: string;
  readonly port: number | undefined;
  /** The `transport` parameter in upper case, if it names a supported transport. */
  readonly transport: SipTransport | undefined;
}

/** A resolved address to which a request can be sent. */
export interface SipTarget {
  readonly transport: SipTransport;
  /** The IP address, without brackets. */
  readonly address: string;
  readonly port: number;
  /** The name that the target's TLS certificate must contain. */
  readonly serverName: string;
  /** The name of the trunk to which the target belongs. A TLS connection uses that trunk's `tls` settings. */
  readonly trunk?: string;
  /** Set if the address is a carrier's although `trunk` is not: a gateway outside all `sources`, or a shared source. */
  readonly isCarrier?: true;
  /** The entry of the trunk's `gateways` that resolved to this target, if the request named the trunk. */
  readonly gateway?: string;
  /**
   * The flow name of the listener that must send the request, such as `u1`. See `namedListener` for a listener
   * that has another transport or address family than the target.
   */
  readonly listener?: string | undefined;
  /** Set if the carrier has named the target in a redirection, so that it is tried first. */
  readonly isRedirected?: true;
  /** The process that must send the request, because the carrier accepts it only from the address that has registered. */
  readonly sendingPeer?: string;
  /** Whether the target has the trunk's registration. The other gateways may reject a call, so only probes demote it. */
  readonly isRegistrar?: true;
  /**
   * Set if the request can fall back to UDP when the connection to this target fails. The connection attempt then times
   * out early and is not repeated for a while.
   */
  readonly isOptional?: boolean;
}

/** A response without our Via, and its destination. */
export interface ResponseTarget {
  readonly message: Buffer;
  readonly transport: string;
  /** The name that the certificate must contain if a new TLS connection is needed. The default is `address`. */
  readonly serverName?: string;
  readonly address: string;
  readonly port: number;
}
