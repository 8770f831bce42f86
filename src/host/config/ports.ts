/** The default ports. They have a file of their own so that commands can read them without loading the schema. */
export const defaultPorts = {
  gossip: 7_946,
  link: 7_947,
  admin: 7_948,
  sip: 5_060,
  sipInternal: 5_070,
  http: 8_080,
  https: 8_443,
  /** The port to which Restcomm servers send HTTP heartbeats by default. */
  heartbeat: 2_610,
} as const;

/** The default of `application.audio.ports`. It is above Asterisk's range, and below rtpengine's and the ephemeral ports. */
export const defaultAudioPorts = '22000-25999';
