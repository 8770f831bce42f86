/** Limits and timeouts of the conference demo. They are independent of the peer's own limits. */
export const demoLimits = {
  /** The number of web visitors tracked across all conferences. Above it, the least recently seen is evicted. */
  visitorsMax: 50_000,
  /** A visitor is no longer counted after this time without a request. */
  visitorIdleMs: 600_000,
  /** The number of participants that one page or JSON response lists. */
  participantsShownMax: 200,
  /** The time for which changes are collected before the open pages of a conference are updated. */
  updateDelayMs: 100,
  /** The interval at which an open page checks its WebSocket. It reconnects if the previous check got no reply. */
  heartbeatMs: 5_000,
  /** The mean pause before a page reconnects. */
  reconnectMs: 1_000,
  /** The time for which a button ignores the pointer after it has moved. It exceeds the pause within a double click. */
  movedButtonMs: 700,
  /** The longest conference name that is shown. Longer names are truncated. */
  nameCharactersMax: 64,
  /** The delay between the 180 and the 200 of a call. */
  answerDelayMs: 20,
  /** The time that a call to the user `ring` rings before it gets 480. */
  ringMs: 30_000,
  /** The first retransmission interval of a reliable 180 (RFC 3262 section 3). The interval doubles each time. */
  reliableRepeatMs: 500,
  /** The last retransmission interval of a reliable 180. If no PRACK has arrived after it, the INVITE gets 504. */
  reliableRepeatMsMax: 16_000,
  /** The longest duration of a call, after which the demo hangs up. */
  callMsMax: 14_400_000,
  /** The longest time that a call placed from the web page may ring. */
  phoneRingMs: 30_000,
  /** The largest form body. A larger one gets 413. */
  formBytesMax: 4_096,
  /** The total size of the participant list in one NOTIFY, which must fit into a UDP datagram. */
  noticeBytesMax: 32_768,
  /** The interval between checks for expired SIP registrations and web visitors. */
  sweepMs: 1_000,
  /**
   * The maximum number of SIP addresses of record in the demo's registrar. Above it, the least recently registered
   * address is evicted.
   */
  recordsMax: 10_000,
  /** The number of bindings for one address of record. */
  bindingsMax: 10,
  /** The longest lifetime of a binding, and the default when a REGISTER requests none. */
  expiresSecondsMax: 300,
} as const;
