/** Limits of digest authentication and registration at carriers. */
export const accountLimits = {
  /** The number of challenges that the peer answers for one request. Peers derive CSeq numbers from it, so it must not change. */
  challengesMax: 2,
  /** The number of challenged re-INVITEs that are remembered for their ACK. */
  reinvitesMax: 50_000,
  /** The time for which a challenged re-INVITE is remembered: Timer C and the retransmissions of its 2xx. */
  reinviteMs: 240_000,
  /** The number of registrations that are remembered, each of one server or of the cluster at one trunk. */
  bindingsMax: 50_000,
  /** The interval at which a peer checks whether it has to register. */
  checkMs: 500,
  /** If the responsible peer does not register, each further peer waits this much longer before it does. */
  standInMs: 2_000,
  /** The time for which a request waits while another peer takes the registration over. It is below `hangCheckMs`. */
  successorMs: 5_000,
  /** The time after which a REGISTER without a final response goes to the next gateway. */
  nextGatewayMs: 4_000,
  /** The number of 3xx responses that one attempt to register follows, and of the Contacts that it tries for each. */
  redirectsMax: 3,
  /** The size of the longest Service-Route that is stored. Every peer keeps it, and it lengthens every initial request. */
  serviceRouteBytesMax: 1_024,
  /** The first and the longest wait after no gateway has accepted or rejected a REGISTER. The wait doubles. */
  retryMinMs: 2_000,
  retryMaxMs: 60_000,
  /** The same after a rejection. Carriers lock an account that keeps sending a wrong password. */
  rejectedMinMs: 60_000,
  rejectedMaxMs: 1_800_000,
  /** The shortest time between two registrations because of a closed connection (RFC 5626 section 4.5). */
  reconnectMs: 30_000,
  /** The time for which `status` shows that a login for a server's request has failed. */
  loginFailureMs: 60_000,
  /** The longest lifetime that is accepted from a registrar. */
  lifetimeMaxMs: 86_400_000,
} as const;
