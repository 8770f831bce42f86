/** The timing of warnings about certificates that expire. */
export const certificateLimits = {
  /**
   * Expiry warnings begin this long before a certificate expires, or later if it is short-lived: see
   * `expiryWarningShare`.
   */
  expiryWarningMs: 1_209_600_000,
  /**
   * Expiry warnings begin only in this final fraction of a certificate's lifetime. Automatic renewal normally replaces
   * the certificate earlier than that.
   */
  expiryWarningShare: 0.25,
  /** The interval at which the warning about an expiring certificate is repeated in the log. */
  warnIntervalMs: 86_400_000,
  /** The interval at which the certificates in use are checked. */
  checkIntervalMs: 3_600_000,
} as const;

export const configLimits = {
  /** The maximum size of a configuration file. */
  fileBytesMax: 1_048_576,
  /** The number of characters that all aliases of one YAML file may expand to. */
  aliasCharactersMax: 1_048_576,
  /**
   * The maximum number of keys, values and punctuation marks in a YAML file. The parser needs about 1 KB of memory for
   * each.
   */
  yamlTokensMax: 150_000,
  /** The maximum nesting depth of a YAML file. */
  yamlDepthMax: 32,
  /** An error message about a YAML file is truncated to this length. */
  messageCharactersMax: 600,
  /** The maximum number of errors that are reported for one file. */
  problemsMax: 100,
  /** The maximum size of a file that holds a secret. */
  secretFileBytesMax: 4_096,
  /** The maximum size of `application.envFile`. */
  envFileBytesMax: 1_048_576,
  /** The maximum size of a certificate, key or CA file. A bundle of all public CAs has about 250 KB. */
  pemFileBytesMax: 4_194_304,
  stampSecretBytesMin: 16,
  adminTokenCharactersMin: 16,
  /** The maximum number of listeners for SIP, and likewise for HTTP. */
  listenersMax: 32,
  /** The maximum length of a list of name servers. */
  nameServersMax: 8,
  /** The maximum number of networks in the `proxyProtocol` list of one listener. */
  proxySourcesMax: 256,
  /** The highest value that `perSourceMax` accepts. */
  connectionsPerSourceMax: 10_000,
  /** The maximum number of networks in `sip.protection.allow` and in `instances.register.from`. */
  allowedSourcesMax: 256,
} as const;

/** The limits of the `trunks` section. */
export const trunkConfigLimits = {
  /** The largest values of a trunk's `limits`. */
  callsPerSecondMax: 10_000,
  callsMax: 250_000,
  callDurationMsMax: 3 * 86_400_000,
  /** Calls are checked once a second. */
  callDurationMsMin: 1_000,
  /** Every scrape, report and round of probes covers all trunks, and more would hardly fit into `yamlTokensMax`. */
  trunksMax: 2_048,
  /** The maximum number of source networks of one trunk. */
  sourcesMax: 1_024,
  /** The maximum number of gateways of one trunk. */
  gatewaysMax: 16,
  gatewayWeightMax: 1_000,
  /** The number of `outbound` routes, of the prefixes of one route, and of the trunks of one route or `fallback`. */
  routesMax: 256,
  routePrefixesMax: 256,
  routeTrunksMax: 8,
  emergencyNumbersMax: 64,
  /** The maximum number of headers that a trunk sets in one direction, and likewise that it removes. */
  headersMax: 32,
  headerValueBytesMax: 1_024,
} as const;

/** The bounds of the `failover` keys. */
export const failoverConfigLimits = {
  /** The sender gives up after this time without a response (RFC 3261 Timer B). */
  responseMsMax: 32_000,
  /** A proxy may give up a call after three minutes without a response (RFC 3261 Timer C). */
  progressMsMax: 180_000,
  attemptsMax: 16,
} as const;

/** The limits for the worker processes of one peer. */
export const processLimits = {
  max: 64,
  /**
   * The distance between the ports of consecutive worker processes. It applies to the gossip, link, internal SIP and
   * admin ports.
   */
  portStep: 100,
  /** The number of other worker processes of the same peer that a starting process uses as gossip seeds. */
  seeds: 3,
  /** A crashed process restarts at once the first time, then after this delay, which doubles up to `restartMaxMs`. */
  restartMs: 500,
  restartMaxMs: 30_000,
  /** The restart delay is reset once a process has run for this long. */
  steadyMs: 60_000,
} as const;
