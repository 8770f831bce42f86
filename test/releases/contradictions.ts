/**
 * The facts of older releases that the newest release contradicts, so that today's code cannot keep both. Each pattern
 * matches lines that `surface.test.ts` would report. An entry never applies to a fact that the newest release has.
 */
export const contradictions: readonly (readonly [breaks: RegExp, reason: string])[] = [
  [
    /^lost config \.http\.cookies\.(sameSite|sessionCookies): (defaults to|with a minimal file is) /u,
    'The defaults of 0.1.0 lost sessions. Since 0.2.0 a stamp cookie follows the session cookie of the application.',
  ],
  [
    /^lost config \.http\.connections\.perSourceMax: (defaults to|with a minimal file is) 1024$/u,
    'Event streams exhausted the limit of 0.1.0 and 0.2.0.',
  ],
  [
    /^lost config \.application\.http\.connectionsMax: (defaults to|with a sidecar is) 256$/u,
    'Event streams exhausted the limit of 0.1.0 and 0.2.0.',
  ],
  [
    /^lost command .* --admin: defaults to http:\/\/127\.0\.0\.1:7948$/u,
    'Since 0.3.0 the configuration file is read first. Without one, the commands still use this address.',
  ],
  [
    /^lost type Phone\.send\(\)<1>: may be SipAnswer$/u,
    'Since 0.3.0 the result is a ReceivedResponse, which has all members of SipAnswer.',
  ],
  [
    /^lost config \.health\.probeCalls: (defaults to|with a minimal file is) true$/u,
    'The probes that 0.5.0 sent by default crashed some servers, and broke calls behind proxies.',
  ],
  [
    /^lost config \.sip\.failover\.budget: (defaults to|with a minimal file is) true$/u,
    '0.5.0 ignored the key, so the default of false keeps its behaviour.',
  ],
];

/** The facts of the newest release that today's code corrects on purpose. `CHANGELOG.md` must state each of them. */
export const corrections: typeof contradictions = [];
