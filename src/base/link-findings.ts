/** The results of the attempts to open a link to a peer. */
export interface LinkFindings {
  /** The reason why there is no link. Undefined if the link is up or has not been tried yet. */
  readonly failure: LinkFailure | undefined;
  /** Set if the link to the peer is up, but the peer has no link to this one. */
  readonly isOneWay?: true;
}

export interface LinkFailure {
  /** The error text from OpenSSL, gRPC or the remote peer. */
  readonly details: string;
  /** True if one side rejects the other's certificate, or if only one side uses TLS. */
  readonly isDistrust: boolean;
  /** The monotonic time at which attempts to open the link began to fail. */
  readonly sinceMs: number;
}
