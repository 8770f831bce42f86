/** The limits and intervals of `sailring/audio`. */
export const audioLimits = {
  /** The size of a session description that is read. A larger offer gets 488. */
  sdpBytesMax: 16_384,
  /** The number of attempts to take over a call's audio by re-INVITE, and the pause after each. The call is then hung up. */
  offerAttemptsMax: 15,
  offerPauseMs: 2_000,

  /** The audio that may wait in the jitter buffer. Older audio is dropped. */
  jitterMsMax: 1_000,
  /** The lateness of the audio thread up to which it catches up. Beyond it, the thread skips the time. */
  catchUpMsMax: 200,
  /** The time for which only the port in the SDP may send, before another port of its IP address is taken for a NAT. */
  headStartMs: 300,
  /** The silence of a source after which its stream may continue from another port. */
  rebindingMs: 100,
  /** The time after an offer within which the party's former stream may still arrive. */
  formerStreamMs: 1_000,
  /** The audio that one call may send to addresses from which nothing has come. */
  unconfirmedMsMax: 5_000,
  /** The number of calls that may do so at the same time, to one address and to all addresses. */
  unconfirmedPerAddressMax: 3,
  unconfirmedMax: 20,
  /** The time within which a key counts once if it arrives both in RTP and in an INFO. */
  sameKeyMs: 1_000,

  /** The audio that `play` hands to the audio thread in advance. The module's thread may be busy for that long. */
  aheadMs: 3_000,
  /** The size of all that precedes the samples in a WAV file. */
  wavHeaderBytesMax: 1_048_576,
  sampleRateMin: 4_000,
  sampleRateMax: 192_000,
  /** The audio that may wait for the reader of `listen`, or for the destination of `record`. */
  unreadMsMax: 60_000,
  /** The default time for which `gather` waits for the next key. */
  keyWaitMs: 5_000,
  /** The pause that ends the rest of an entry that a move has interrupted. */
  interruptedEntryMs: 2_000,
  /** The interval at which a step that is due checks whether the move of its call has ended. */
  movePollMs: 20,
  /** The longest pause after a digit that no `gather` has taken, if it is to count for the next one. */
  typeAheadMs: 1_500,
  /** The size of a dialogue's steps as JSON. It leaves room for the other values of the dialog. */
  stepsCharactersMax: 6_144,
  /** The number of sounds between two steps that a replay skips. */
  skippedMax: 100,
  /** The audio that a call must have sent before it counts as one that has received nothing. */
  unheardMsMin: 3_000,
  /** The number of keys after which `gather` returns, whatever its options are. */
  keysMax: 128,
  /** The default length of a recording. */
  recordingMs: 3_600_000,
  /** The time between the end of a dialogue and its BYE, in which the phone plays the last packets. */
  lingerMs: 200,

  /** The number of WebSockets of one call. */
  streamsMax: 4,
  streamConnectMs: 10_000,
  /** The time for which a service may leave pings unanswered. */
  streamSilenceMs: 30_000,
  streamMessageBytesMax: 4_194_304,
  markCharactersMax: 1_024,
  /** The audio of a service that may wait to be played, and the number of its chunks and marks. */
  streamQueueMsMax: 600_000,
  streamQueueItemsMax: 100_000,
} as const;
