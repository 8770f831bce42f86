/** Limits of listing, exporting and importing a module's sessions. */
export const catalogLimits = {
  /** The number of sessions in one page of a listing, and in one batch of an import. */
  pageSessions: 1_000,
  /** The size at which no further session is added to such a page or batch. */
  pageCharacters: 524_288,
  /** The largest page, batch or line of an export file. It holds a full page and the largest session. */
  messageBytesMax: 16_777_216,
  /** The number of sessions that are moved to another pool, or imported into memory, at a time. */
  parallelSessions: 100,
  /** The number of unfinished listings at one peer. Above it, the one that has waited longest is ended. */
  listingsMax: 1_024,
  /** A listing is ended if its next page is not requested within this time. */
  listingIdleMs: 600_000,
  /** The time for which a peer waits for the reply of another. */
  replyMs: 15_000,
  /** The time for which a listing or a change waits for sessions that are moving between instances. */
  moveMs: 10_000,
  /** The interval at which it checks them. */
  movePollMs: 250,
} as const;
