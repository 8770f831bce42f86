/** The members of each interface that a stub could omit in the previous release, or that are new. */
const stubMembers = {
  ApplicationContext: 'fetch|sessions',
  Browser: 'webSocket',
  Call: 'invite|reason|requests|respond|response|responses|send|status',
  CallAnswer: 'addresses|headers',
  Cluster: 'drain|heal|logs|now|partition|restart|startDatabase|stopDatabase|trunk|webSocket',
  Dialog: 'callId|partner',
  DialogEnd: 'at|id',
  EmbeddedHttpRequest: 'clientAddress|isInternal|isWebSocket|url',
  EmbeddedSipRequest: 'addresses|authenticate|from|source|target|to',
  FetchBindings: 'clientAddress',
  Phone: 'credentials|register|unplug|whenRequested',
  PhoneRequest: 'headers|requestUri',
  ReceivedMessage: 'headers',
  ReceivedResponse: 'headers|reason',
  Session: 'clear|getAlarm|list|name|setAlarm|sync|webSockets',
  SipAnswer: 'addresses|headers',
};

/**
 * The facts of the previous release that today's code corrects on purpose. Each pattern matches lines that
 * `surface.test.ts` would report. `CHANGELOG.md` must state each of them.
 */
export const corrections: readonly (readonly [breaks: RegExp, reason: string])[] = [
  [
    /^lost (metric sailring_differences|schema Status\.differences\[\]\.kind): .*"pools-refused"$/u,
    'Every peer of a cluster supports pools.',
  ],
  [
    /^lost schema Status\.trunks\[\]\.unsupportedKeys(\[\])?: /u,
    'Every peer of a cluster supports all keys of a trunk.',
  ],
  [
    /^lost type (OptionalInStubs: .*|\S+: may be OptionalInStubs)$/u,
    'The interfaces declare their members without OptionalInStubs.',
  ],
  [
    /^lost config \.(instances\.countCalls|sip\.failover\.silenceMs): /u,
    'These keys existed only for old files.',
  ],
  [
    /^lost metric sailring_claims_total: has label reason="former-keys-full"$/u,
    'The table of former spellings no longer exists.',
  ],
  [
    /^lost (metric sailring_(census|media_unrelayed|sip_bans)_total: has label reason="(malformed|older-peer|source-rate|spared-full|grace-full)"|schema Overview\.problems\[\]\.kind: .*"guessing")$/u,
    'Only peers of 0.6.0 or older caused these values.',
  ],
  [
    /^lost config \.(acme\.keyType|health\.(pauseMs|probeCalls|probeUp)|http\.cookies\.issue|media\.recover|sip\.failover\.(budget|failFast)|sip\.floating\.sendFromInternal): (defaults to|with a minimal file is) /u,
    'The former default caused a wrong result or a loss.',
  ],
  ...Object.entries(stubMembers).map(
    ([type, members]) =>
      [
        new RegExp(
          `^(lost type ${type}\\.(${members}): may be object|new type ${type}: may be object; requires member (${members}))$`,
          'u',
        ),
        'A stub must have all members of its interface.',
      ] as const,
  ),
];
