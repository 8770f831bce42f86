import type { Counters } from '../../../base/counters.ts';
import type { Log } from '../../../base/log.ts';
import { linkLimits } from '../../../cluster/limits.ts';
import { transactionLimits } from '../../../protocol/sip/limits.ts';
import type { LinkHandler } from './link.ts';

/** The values of `linkLimits` plus the limits for queries. Tests can override them. */
export type LinkLimits = Readonly<
  Record<keyof typeof linkLimits | 'askTimeoutMs' | 'asksMax', number>
>;

export const defaultLimits: LinkLimits = {
  ...linkLimits,
  askTimeoutMs: transactionLimits.askTimeoutMs,
  asksMax: transactionLimits.asksMax,
};

/** The paths of this peer's PEM files. All peers trust one CA, and the certificate's SAN contains the peer's name. */
export interface LinkTlsFiles {
  readonly certificate: string;
  readonly key: string;
  readonly ca: string;
}

export interface LinkOptions {
  /** The member name of this peer and the start epoch of its process. */
  readonly self: { readonly name: string; readonly epoch: number };
  /** The cluster name. Peers with a different one are rejected. */
  readonly cluster: string;
  /** The address of the link server. Port 0 selects a free port. */
  readonly listen: { readonly address: string; readonly port: number };
  /** The files for mutual TLS. Without them links are plaintext, which needs a loopback address or `insecure`. */
  readonly tls?: LinkTlsFiles;
  /** Allows plaintext on a non-loopback address. The default is false. */
  readonly insecure?: boolean;
  /** A secret of all members. With it, both ends of a link must prove that they know it. */
  readonly secret?: string | undefined;
  readonly handler: LinkHandler;
  readonly counters: Counters;
  readonly log: Log<'info' | 'warn' | 'error'>;
  /** Called when a link breaks or cannot be established, so that gossip can probe the peer immediately. */
  readonly onPeerFailed?: (peer: string) => void;
  /** Called when a peer's process is found to have exited. See {@link Links.hasEnded}. */
  readonly onPeerEnded?: (peer: string) => void;
  /** Called when the link to a peer comes up. */
  readonly onPeerUp?: (peer: string) => void;
  /** Called when a peer announces that it is leaving. Its link then accepts no new requests. */
  readonly onPeerLeaving?: (peer: string) => void;
  /** Called with the number of body bytes sent or received for an exchange that this peer serves. */
  readonly onBodyBytes?: (bytes: number) => void;
  /** Returns how many HTTP requests this peer may have open on one link. It applies if it exceeds `exchangesMax`. */
  readonly raisedExchangesMax?: () => number;
  /** Overrides for the values in `linkLimits` and `transactionLimits`. */
  readonly limits?: Partial<LinkLimits>;
}
