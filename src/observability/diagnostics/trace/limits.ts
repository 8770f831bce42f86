/** Limits of the trace buffers, which record where requests went, and of `sailring trace`. */
export const traceLimits = {
  /** The number of most recent initial INVITEs that are kept. */
  callsKept: 32_768,
  /** The number of SIP requests other than initial INVITEs that are kept, including in-dialog requests. */
  requestsKept: 32_768,
  /** The number of HTTP records that are kept. Each attempt to deliver a request to an instance takes one record. */
  httpRequestsKept: 32_768,
  /** The bytes available for all text fields of one traced request. Fields that do not fit are truncated. */
  textBytes: 208,
  /** The maximum length of a name, Call-ID or path in a trace record. */
  nameBytesMax: 96,
  /** The maximum length of the user part of From or To. */
  userBytesMax: 32,
  /** The time within which an identical request counts as a retransmission (64*T1, RFC 3261 section 17.1). */
  repeatMs: 32_000,
  /** The maximum number of requests that one peer returns for a query. It returns the most recent ones. */
  hopsReturnedMax: 500,
  /**
   * The maximum number of calls that are shown in full because one of their requests matched. The most recent ones are
   * shown.
   */
  callsReturnedMax: 20,
  /** The timeout of a trace query to another peer. */
  askMs: 2_000,
  /** The maximum size of another peer's reply. */
  answerBytesMax: 2_097_152,
  /** The polling interval of `sailring trace --follow`. */
  followMs: 1_000,
  /** The time after which `sailring trace --follow` exits, in case it was left running. */
  followMsMax: 3_600_000,
} as const;
