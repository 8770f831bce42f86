import recorded from './tables.json' with { type: 'json' };

/*
 * `tables.json` holds entries that simulated peers have sent in the scripts of `table-writers.ts`, and what they have
 * computed from them.
 * Released peers depend on them, so never change an entry to match the current code. Add entries for whatever is new.
 */

export interface RecordedEntry {
  /** The cluster protocol level from which the value is written, if that is above the level of its table. */
  readonly level?: number;
  /** Set if the scripts do not write such a value, although a peer must read it. */
  readonly isOnlyRead?: boolean;
  readonly shard: string;
  readonly key: string;
  readonly version: number;
  readonly value: unknown;
  /** Null if the entry never expires. */
  readonly lifeMs: number | null;
  readonly bucket: number;
  readonly digest: number;
}

export const tables: Readonly<
  Record<string, { readonly level?: number; readonly entries: readonly RecordedEntry[] }>
> = recorded;

const atMs = 1_700_000_000_000;
const ban = recorded.bans.entries[0]!.value;
const binding = recorded['trunk-bindings'].entries[0]!.value;
const attempt = recorded['trunk-registrants'].entries[0]!.value;
const saved = recorded['saved-calls'].entries[0]!.value;
const translation = recorded['recovered-calls'].entries[0]!.value;
const timed = recorded['timed-calls'].entries[0]!.value.outgoing[2] as object;
const proxied = [-1, 0, { ...timed, innerRoutes: ['<sip:10.0.2.1;lr>'] }];
const offer = { uri: 'sip:42@example.com', headers: [['X-Pin', '12']], proof: '0a1b' };
const numbering = { own: 200_000, after: 7, offset: 199_993, formerOffset: 100_001, base: 2 ** 24 };

/** Values with the words and members that the types declare, but that the scripts do not reach. */
export const rareValues: Readonly<Record<string, readonly unknown[]>> = {
  'active-keys': [['yielding', atMs, false]],
  rooms: [['p1', 1, 'yielding', atMs]],
  'auth-failures': [
    {
      account: 'bruno',
      phone: 'dcf62k899fgqi',
      isRegister: false,
      isAnswer: true,
      kind: 'forbidden',
    },
  ],
  bans: [{ ...ban, account: undefined, spared: ['2a9n7cln8s8lg'] }],
  'media-sessions': [{ outside: '0sim', fork: { party: '0a1b2c', isFinal: true } }],
  'recovered-calls': [{ ...translation, flow: 'fl~p1', server: numbering, party: numbering }],
  'saved-calls': [
    {
      ...{ answerReceived: saved.answerSent, isRejected: [1, 0, true], flow: [0, atMs, 'fl~p1'] },
      ...{ partySequence: [1, 0, 1], serverSequence: [1, 0, 1], byes: [0, atMs, ['party']] },
      byeCount: [0, atMs, 1],
      timer: [0, atMs, { seconds: 1_800, refresher: 'server' }],
      invite: [1, 0, { digest: '', routeCount: 2, offer }],
    },
    ...[
      'none',
      'invalid',
      { destination: 'room', digest: '1HNeOiZeFu7gP1lxi5tdAw', value: 'muted' },
    ].map((point) => ({ resume: [2, 0, { tag: '2a9n7cln8s8lg', point }] })),
    {
      serverAudio: [1, atMs, '2a9n7cln8s8lg'],
      partyAudio: [1, atMs, ''],
      partners: [0, atMs, ['2a9n7cln8s8lgva0hjqh99q0960']],
    },
    ...['answerSent', 'answerReceived'].map((name) => ({
      [name]: [0, atMs, { ...(saved.answerSent[2] as object), wasOutgoing: true }],
    })),
    { hasUriHeaders: [0, 0, true], task: [0, atMs, { cause: 'server', step: 1, isLate: true }] },
    { task: [0, atMs, { cause: 'server', step: 1, firstAnswer: 'v=0\r\n' }] },
    { isOver: [0, 0, true] },
    { endedTag: [0, atMs, '2a9n7cln8s8lg'] },
    {
      leaving: [0, atMs, { engine: 'rtp-1', sdpHash: '2a9n7cln8s8lg' }],
      relayedSdp: [0, atMs, 'v=0\r\n'],
      task: [0, atMs, { cause: 'engine', step: 2, isReturn: true }],
    },
    { leaving: [0, atMs, null] },
  ],
  'timed-calls': [
    { incoming: proxied, outgoing: proxied, flow: [0, atMs, 'fl~p1'] },
    { isOver: [0, 0, true] },
  ],
  'registered-keys': [['p1', atMs, 600, '', 1_500]],
  'server-tests': ['confirms-all', 'denies-all'],
  'trunk-bindings': [{ ...binding, serviceRoute: '<sip:edge.acme.example;lr>' }],
  'trunk-registrants': [
    { ...attempt, state: 'unreachable', isPassedOn: true },
    { ...attempt, listed: 2 },
  ],
};

/** The letters for the stages of a call's legs. Their order decides a merge. */
export const stageLetters = {
  trying: 'a',
  ringing: 'b',
  cancelled: 'c',
  presumed: 'd',
  rejected: 'e',
  answered: 'f',
  confirmed: 'g',
  ended: 'h',
  challenged: 'i',
};

/** The keepers of some shards, in clusters of sidecar peers that are named `p1`, `p2` and so on. */
export const placements = [
  { hosts: 5, workers: 1, keepers: { p2: 'p2 p4 p1', s1: 'p4 p1 p3', '#22': 'p2 p4 p1' } },
  { hosts: 9, workers: 1, keepers: { p2: 'p2 p7', s1: 'p7 p4', '#22': 'p2 p7' } },
  { hosts: 4, workers: 2, keepers: { p2: 'p2 p2.2 p4 p1', s1: 'p4 p1 p3', '#22': 'p2 p4 p1' } },
];

/** A re-INVITE, with the hashes that name its call, its transaction, its dialog and its entry in `trunk-reinvites`. */
export const hashedMessage = {
  lines: [
    'INVITE sip:bob@example.com SIP/2.0',
    'Via: SIP/2.0/UDP 192.0.2.1;branch=z9hG4bK1',
    'From: <sip:ann@example.com>;tag=one',
    'To: <sip:bob@example.com>;tag=another',
    'Call-ID: call-1@client',
    'CSeq: 2 INVITE',
  ],
  hashes: ['5inrb9k92kcls', '92sf6ogdih63u', 'cm844glic2so0', 'trunk-reinvites vq2m2koo0rjk6'],
};

/** The frames of twelve peers after `p1` has written into a shard that it does not keep. */
export const frames = [
  '{"entries":[["t","s2","k",1000000003000,0,"v"]],"from":"p1","offer":1000000000001}',
  '{"entries":[],"from":"p6","acks":[1000000000001]}',
  '{"entries":[],"from":"p6","totals":[["s2",-1876839728]]}',
];

/** The frames with which the peers `p1` and `p2` begin and end their copies. */
export const copyFrames = [
  '{"entries":[],"from":"p2","totals":[],"marks":[["2jjh7459ej16o",0,true]]}',
  '{"entries":[],"from":"p1","marks":[["2jjh7459ej16o",1,true]]}',
  '{"entries":[],"from":"p1","marks":[["2jjh7459ej16o",3,true]]}',
  '{"entries":[],"from":"p2","marks":[["2jjh7459ej16o",4,true]]}',
];
