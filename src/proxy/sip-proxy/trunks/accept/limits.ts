/** The limits of trunks that log in at the peers. */
export const loginLimits = {
  /** The time for which a nonce is valid. It also covers the difference between the clocks of two peers. */
  nonceMs: 300_000,
  /** The number of INVITEs whose trunk the peers share, because their CANCEL would not show it. */
  invitesMax: 50_000,
  /** The time for which they share it. */
  inviteMs: 600_000,
} as const;
