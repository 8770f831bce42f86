/** The timing of one gossip profile. All peers of a cluster must use the same profile. */
export interface GossipProfile {
  /** The interval at which a member starts a probe. */
  readonly probeIntervalMs: number;
  /** The time after which an unanswered direct ping is retried through other members (relays) and over TCP. */
  readonly probeTimeoutMs: number;
  /** The interval between gossip rounds while broadcasts are queued. */
  readonly gossipIntervalMs: number;
  /** The number of members that receive the broadcasts of one round. */
  readonly gossipFanout: number;
  /** The time for which a failed member is still notified of its failure, so that it can refute it. */
  readonly gossipToDeadMs: number;
  /** The interval between full syncs with a random member. It grows above 32 members. */
  readonly syncIntervalMs: number;
  /** The shortest suspicion timeout is this multiplier x log10(number of members) x the probe interval. */
  readonly suspicionMult: number;
  /** The longest suspicion timeout, as a multiple of the shortest. */
  readonly suspicionMaxFactor: number;
  /**
   * Whether a ping or ack to a suspect or dead member also carries the suspect or dead message about that member. The
   * member can then refute the message immediately.
   */
  readonly buddyRule: boolean;
  /**
   * The highest local health score; 0 disables the score. A peer multiplies its probe timeouts by its score plus one.
   */
  readonly healthMax: number;
  /** The number of members that are asked to ping an unresponsive target indirectly. */
  readonly relays: number;
  /** Whether an unresponsive target is also pinged over TCP. */
  readonly streamProbe: boolean;
  /** Each member sends a broadcast at most this multiplier x ceil(log10(number of members + 1) + 1/2) times. */
  readonly retransmitMult: number;
  /** The time after which an unfinished TCP stream is closed. */
  readonly streamTimeoutMs: number;
  /**
   * The interval at which a peer tries to reconnect to one failed member or to a seed that is not a member. The
   * probability of an attempt is the ratio of failed to live members. Infinity disables this.
   */
  readonly reconnectIntervalMs: number;
  /** The interval at which the host names of seeds are resolved again, with a probability of 3 / number of members. */
  readonly seedPollIntervalMs: number;
}

const everywhere = {
  suspicionMaxFactor: 6,
  buddyRule: true,
  healthMax: 8,
  relays: 3,
  streamProbe: true,
  retransmitMult: 4,
  reconnectIntervalMs: 10_000,
  seedPollIntervalMs: 30_000,
} as const;

/** `lan` and `wan` use the timings of HashiCorp memberlist. `fast` detects a dead peer in about 3 s. */
export const gossipProfiles: Readonly<Record<'fast' | 'lan' | 'wan', GossipProfile>> = {
  fast: {
    probeIntervalMs: 500,
    probeTimeoutMs: 200,
    gossipIntervalMs: 100,
    gossipFanout: 3,
    gossipToDeadMs: 30_000,
    syncIntervalMs: 15_000,
    suspicionMult: 4,
    streamTimeoutMs: 5_000,
    ...everywhere,
  },
  lan: {
    probeIntervalMs: 1_000,
    probeTimeoutMs: 500,
    gossipIntervalMs: 200,
    gossipFanout: 3,
    gossipToDeadMs: 30_000,
    syncIntervalMs: 30_000,
    suspicionMult: 4,
    streamTimeoutMs: 10_000,
    ...everywhere,
  },
  wan: {
    probeIntervalMs: 5_000,
    probeTimeoutMs: 3_000,
    gossipIntervalMs: 500,
    gossipFanout: 4,
    gossipToDeadMs: 60_000,
    syncIntervalMs: 60_000,
    suspicionMult: 6,
    streamTimeoutMs: 30_000,
    ...everywhere,
  },
};

/** The valid sizes of a gossip key, for AES-128, AES-192 and AES-256. */
export const gossipKeyBytes: readonly number[] = [16, 24, 32];

export const gossipLimits = {
  /** The largest packet that is sent, including the cluster name that prefixes it and the encryption overhead. */
  packetBytesMax: 1_400,
  /** The largest packet that is accepted. Other memberlist implementations can be configured to send larger packets. */
  receivedPacketBytesMax: 8_192,
  /** The largest size of a compressed packet after decompression. */
  expandedPacketBytesMax: 16_384,
  /** The packet rate and burst allowed per source address (per /64 for IPv6). */
  packetsPerSecond: 5_000,
  packetsBurst: 10_000,
  /** The rate and burst of TCP streams allowed per source address (per /64 for IPv6). */
  streamsPerSecond: 50,
  streamsBurst: 256,
  /**
   * The rate and burst of TCP streams from all sources together. Each stream can be a join, the most expensive
   * operation.
   */
  allStreamsPerSecond: 250,
  allStreamsBurst: 1_000,
  /** The capacity of the cache of per-source rate limits. The cache has two generations, each of this size. */
  sourcesRemembered: 4_096,
  /** The maximum number of gossip encryption keys. An undecryptable packet costs one attempt per key. */
  keysMax: 16,
  /** The maximum number of networks in the list of allowed gossip sources. */
  allowedSourcesMax: 1_024,
  /** The longest member name, in UTF-8 bytes. */
  nameBytesMax: 128,
  /** The largest size of a member's encoded tags. */
  metaBytesMax: 512,
  /** The maximum length of the cluster name that prefixes each gossip packet and stream. */
  labelBytesMax: 255,
  /** The largest single element of a message, such as a member's state or a message body. */
  elementBytesMax: 8_192,
  /**
   * The maximum size of the user state in a full sync. The user state consists of Serf's state and the cluster state.
   */
  userStateBytesMax: 6_291_456,
  /**
   * The largest user message (a Serf message inside SWIM). It still fits into one packet after the cluster name and the
   * encryption overhead are added.
   */
  userMessageBytesMax: 1_080,
  /**
   * The maximum number of members to which a leaving peer announces its leave directly, before it broadcasts the leave.
   */
  leaveIntentsMax: 64,
  /**
   * The highest incarnation (the version number of a member's gossip state) that is accepted. Higher values are
   * reserved, so that a member can always refute a suspect or dead message with a higher incarnation.
   */
  incarnationMax: 0xffff_ff00,
  /** The maximum number of known members, including dead ones. */
  membersMax: 4_096,
  /** The maximum number of broadcasts that wait to be gossiped. */
  broadcastsMax: 1_024,
  /** The number of broadcasts that may be skipped as too large before a packet is considered full. */
  broadcastsSkippedMax: 16,
  /**
   * The maximum number of members that metrics list by name as senders of suspect or dead messages. Further senders are
   * counted together.
   */
  accusersMax: 64,
  /** The maximum number of concurrent pings that this peer relays for other members. */
  relayedPingsMax: 256,
  /** The number of non-member addresses that are tracked for diagnostics. Further addresses are not reported. */
  unknownSourcesMax: 64,
  /** The time for which a non-member address is reported after it was last seen. */
  unknownSourceMs: 60_000,
  /** The maximum number of configured seeds, and of addresses used from one DNS lookup. */
  seedsMax: 256,
  /** The number of seeds to which a peer that knows no other live member connects in parallel. */
  joinParallel: 3,
  /**
   * The first and the longest delay between join attempts while a peer knows no other live member. The delay doubles
   * with each attempt.
   */
  joinBackoffMinMs: 500,
  joinBackoffMaxMs: 10_000,
  /** The average delay of the second full sync after a join or a reconnection. */
  secondSyncMs: 1_000,
  /** The longest time that a leaving peer waits for its leave to be broadcast. */
  leaveTimeoutMs: 1_000,
  /** The interval at which departed members are checked for removal. */
  forgetIntervalMs: 10_000,
  /** The time after which a member that left is removed from the list. */
  forgetLeftMs: 60_000,
  /** The time after which a failed member is removed from the list. */
  forgetFailedMs: 3_600_000,
  /** The time after startup during which a peer accepts unknown members that a full sync reports as suspect or dead. */
  newcomerMs: 30_000,
  /**
   * If another live process uses this peer's name, this peer refutes that process's `alive` messages at most once in
   * this interval.
   */
  conflictIntervalMs: 5_000,
  /** The number of bytes read from one stream before it is closed. */
  streamBytesMax: 20_971_520,
  /** The largest size of a compressed stream after decompression. */
  expandedStreamBytesMax: 8_388_608,
  /** The maximum number of concurrent TCP streams in each direction, incoming and outgoing. */
  streamsMax: 128,
  /** The maximum number of concurrent TCP streams per source address (per /64 for IPv6). */
  streamsPerSourceMax: 64,
  /** The total bytes, per direction, that are buffered for incomplete stream messages and unread responses. */
  streamsBytesMax: 33_554_432,
  /**
   * A timer that fires more than this many ms late indicates a stall of the process. All timers are then postponed once
   * by this many ms, so that queued packets are read before any member is suspected.
   */
  timerLateMs: 50,
  /** The largest response to a Serf query, as in Serf itself. */
  serfResponseBytesMax: 1_024,
  /** The maximum number of Serf messages that are queued for broadcast. A new message replaces the oldest one. */
  serfBroadcastsMax: 64,
  /**
   * The window in which duplicate Serf queries and events are recognised: the number of past Lamport times, and the
   * number of message ids that are stored for each time.
   */
  serfTimesMax: 512,
  serfIdsPerTimeMax: 64,
  /** The maximum number of members whose latest Serf announcement of joining or leaving (intent) is stored. */
  serfIntentsMax: 4_096,
  /** The highest Lamport time that is accepted, so that a sender cannot make a clock overflow. */
  lamportTimeMax: 0xffff_ffff_ffff,
  /** The shortest interval at which the Serf state for full syncs is encoded again when Serf messages change it. */
  serfStateIntervalMs: 100,
  /** The maximum number of concurrent cluster-wide operations on the gossip encryption keys. */
  serfQueriesMax: 8,
  /** A Serf query waits for responses for this many gossip intervals x ceil(log10(number of members + 1)). */
  serfQueryTimeoutMult: 32,
  /** The maximum size of the cluster state in a full sync. It leaves room for Serf's own state. */
  ownStateBytesMax: 4_194_304,
  /** The number of attempts to find a port that is free for both UDP and TCP. */
  portAttempts: 16,
  /** The requested size of the UDP socket's receive buffer. */
  receiveBufferBytes: 1_048_576,
} as const;

/**
 * The Unix time of 2020-01-01T00:00:00Z. A process's first incarnation (the version number of its gossip state) is the
 * number of seconds since then, so a restarted process has a higher incarnation than its predecessor.
 */
export const gossipIncarnationEpochSeconds = 1_577_836_800;
