/** Batches of UDP datagrams that are received or sent with one system call. */
export const datagramLimits = {
  batchMax: 64,
  /** The number of datagrams that Node (libuv) reads from one socket in one turn of the event loop. */
  readsPerTurn: 32,
  /**
   * The slot size for a received datagram. It slightly exceeds the largest datagram, so that slots map to different CPU
   * cache sets.
   */
  receivedBytesMax: 66_624,
  /** The slot size for an outgoing datagram. A longer datagram is sent on its own. */
  sentBytesMax: 4_160,
  /** The number of datagrams that are received one at a time after a batch read has found the socket empty. */
  singleReads: 32,
  /** The time per event-loop turn after which batch reads stop, so that timers, links and gossip can run. */
  turnMs: 10,
  /** With `koffi`, a wildcard socket is polled at this interval for datagrams to a new local address. */
  wildcardPollMs: 20,
  /**
   * When a UDP socket hands its port over to the other sockets that share it, it keeps reading its queued datagrams for
   * this long.
   */
  leaveMs: 50,
  /**
   * The port of the discard service (RFC 863). A closing UDP socket is connected to this port so that it receives no
   * more datagrams; the kernel then delivers them to the other sockets that share its local port.
   */
  discardPort: 9,
} as const;
