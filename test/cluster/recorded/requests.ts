import type { callsRequest } from '../../../src/cluster/calls/call-query.ts';
import type { PeerRequest } from '../../../src/cluster/messages/index.ts';
import type { keyUseRequest } from '../../../src/host/core/stamp-rotation.ts';
import type { logReportsRequest } from '../../../src/observability/diagnostics/logs/sip-logs.ts';
import type { PeerReport, reportRequest } from '../../../src/observability/status/report.ts';
import type { pathRequest } from '../../../src/observability/diagnostics/paths/ports.ts';
import type { traceRequest } from '../../../src/observability/diagnostics/trace/index.ts';
import type { catalogRequest } from '../../../src/sessions/catalog/catalog.ts';
import type { testimonyRequest } from '../../../src/sessions/recovery/witness.ts';
import type { replicationRequest } from '../../../src/sessions/replication/index.ts';
import recorded from './requests.json' with { type: 'json' };

/*
 * `requests.json` holds JSON requests and replies that simulated peers of a release have sent, and `outcomes.json` holds
 * what that release made of them in `../messages/replay.ts`. Released peers depend on them, so never change either file to
 * match the current code. Add exchanges for whatever is new.
 */

type Exchanges<Request> =
  Request extends PeerRequest<infer Content, infer Reply>
    ? readonly { readonly content: Content; readonly reply: Reply }[]
    : never;

/** The members of a report that `requests.json` lacks. */
const laterReport: Partial<PeerReport> = {
  probes: [{ instance: 'p2', protocol: 'sip', status: 403, ageMs: 800, acceptedAgeMs: 9_000 }],
  registers: [
    {
      instance: 'p2',
      acceptedAgeMs: 60_000,
      rejections: [[5_000, 403, 3]],
      users: [[5_000, 'k2m4']],
    },
  ],
  history: [[180_000_001, 23, 10, 1, 9, 100, 3]],
  copiedHistory: [
    ['p3', [180_000_000, 23, 10, 1, 9, 100]],
    ['p3', [180_000_001, 23, 10, 1, 9, 100, 3]],
  ],
  absentSeeds: [{ seed: '10.0.0.3:7946', name: 'p3', forMs: 12_000 }],
  floating: {
    addresses: [
      { address: '192.0.2.10', isHeld: true, forMs: 9_000 },
      { address: '192.0.2.20', isHeld: true, isSprayed: true },
    ],
    holdersForMs: 9_000,
    moves: [{ atUnixMs: 1_800_000_000_000, from: 'p3', to: 'p2' }],
  },
  fileError: 'peer.yaml:3:1: error: unknown key',
};

const call = { callId: 'call-1@client', ageMs: 9_000, isRinging: false, silentMs: 4_000 };
const shard = { instance: 'p2', rank: 0, isOwner: true, isCaughtUp: true, isComplete: true };
const failures = ['p2', 'calls', [9, 0, 0, 0, 503, 4], [['503 overload', 3]]] as const;

const port = {
  role: 'proxy',
  transport: 'udp',
  address: '192.0.2.20',
  port: 5070,
  isFloating: true,
  isRequired: false,
} as const;
const pathResult = { hasWorked: true, failure: { cause: 'no response', forMs: 8_000 } };

const outcomes = ['recovered', 'hung-up', 'declined', 'unreachable', 'moved', 'not-moved'] as const;

/** The members of a report about paths, gossip and findings. */
const latestReport: Partial<PeerReport> = {
  paths: [{ ...port, results: [{ ...pathResult, from: 'p1' }] }],
  gossipGaps: [{ process: 'p3', address: '10.0.0.3:7946' }],
  findings: [
    {
      severity: 'critical',
      kind: 'certificate',
      text: 'cannot accept new links: the certificate in link.pem expired',
      ageMs: 15_000,
      advice: 'Renew it.',
    },
    ...(['disk', 'restart', 'limit', 'other'] as const).map((kind) => ({
      severity: 'warning' as const,
      kind,
      text: 'has a fault',
    })),
  ],
  repairs: outcomes.map((outcome) => ({ instance: 'p2', outcome, calls: 3, ageMs: 2_000 })),
  furtherRepairs: [{ instance: 'p2', outcome: 'cancelled', calls: 3, ageMs: 2_000 }],
  traffic: [failures],
  trunkTraffic: [failures],
  trunks: [
    { name: 'acme', inPerSecond: 0, outPerSecond: 0, gateways: [], border: 'topology hidden' },
  ],
  hops: [{ from: 'p1', to: 'p2', status: 403, callee: '1HNeOiZeFu7', ageMs: 2_000 }],
  settings: { digests: { trunks: 'T1PNoYwr' }, ageMs: 61_000 },
  shards: [
    {
      ...shard,
      calls: 1,
      registrations: 0,
      oldestCalls: [call],
      unconfirmed: [['acme', 1]],
    },
  ],
};

/** The members of a report about the module and failed handshakes. */
const moduleReport: Partial<PeerReport> = {
  module: { pool: 'default', running: '3f2a9c01', installed: '7be04d55' },
  failedHandshakes: { 'tls-cipher': 20 },
};

/** The member of a report about a module's errors. */
const errorReport: Partial<PeerReport> = { moduleErrors: { thrown: 4, reported: 1, uncaught: 1 } };

/** The members of reports and replication items that concern full instances and takeovers. */
const roomReport: Partial<PeerReport> = {
  sessionRoom: { fill: { sessions: 0.5, characters: 1.125 }, stranded: 3 },
};
const [replicated] = recorded['POST /sessions'];
const guardedItem = {
  ...replicated!.content.keeps[0],
  key: 'Zk3vQ1cWb8m2Ty0uHq5LxA',
  takeover: { crashes: 3, atUnixMs: 1_800_000_000_000, delayMs: 9_000, isOnTrial: true },
  isUnclaimed: true,
  isUrgent: true,
};

/** Adds the members that `requests.json` lacks, and that released peers send in every report. */
const reports = recorded['POST /report'].map(({ content, reply }) => ({
  content,
  reply: {
    ...{ trunkTraffic: [], unacknowledged: [], settings: { digests: {}, ageMs: 0 } },
    ...reply,
    traffic: reply.traffic.map(([instance, kind, row]) => [instance, kind, row, []]),
    findings: reply.notices.map((text) => ({ severity: 'warning', kind: 'other', text })),
    oldestCalls: [],
    shards: (reply.shards ?? []).map((each) => ({
      ...each,
      oldestCalls: each.oldestCalls.map((listed) => ({ ...listed, silentMs: 0 })),
    })),
  },
}));
const filters = { instance: 'p2', trunk: 'acme', digests: ['1HNeOiZeFu7gP1lxi5tdAw'] };

/** The members that recoveries add to the traces and the call records. */
const [traced] = recorded['GET /trace'].slice(1) as { reply: { hops: object[] } }[];
const [logged] = recorded['POST /log-reports'][0]!.content.reports as { request?: object }[];
const repair = { atMs: 1_800_000_000_000, instance: 'p2', newInstance: 'p3', status: 403 };
const repairedHop = { ...traced!.reply.hops[0], repair: 'hang-up in the name of p2' };
const hiddenHop = {
  ...traced!.reply.hops[0],
  sender: 'p2',
  border: 'trunk acme (topology hidden)',
  script: 'status 302, headers Contact',
  withheld: 'amplification',
};
const repairedReport = {
  ...logged,
  request: { ...logged!.request, isStandIn: true },
  script: 'pool blue',
  repairs: outcomes.map((outcome) => ({ ...repair, outcome })),
};

/** A route in a report that marks a failover. */
const failover = { atMs: 1_800_000_000_000, instance: 'p3', reason: 'fallback', isFailover: true };

/** The members that say why a call has failed, and the filters that find it. */
const stated = { reasonPhrase: 'Forbidden', reasonHeader: 'Q.850;cause=21', warning: '399 a "b"' };
const atMs = 1_800_000_000_000;
const outcome = { statuses: ['failed'], trunk: 'acme', sinceMs: 0, untilMs: atMs, nowMs: atMs };
const failedHop = {
  ...traced!.reply.hops[0],
  trunk: 'acme',
  reasonHeader: stated.reasonHeader,
  answer: { status: 403, afterMs: 3, ...stated, isFailedOver: true },
};
const failedReport = {
  ...logged,
  request: { ...logged!.request, endReason: stated.reasonHeader },
  responses: [{ atMs, status: 403, dialog: '', stated }],
  failovers: [{ atMs, from: 'p2', status: 503, stated }],
};
const balancerReport: Partial<PeerReport> = {
  isOutOfRotation: true,
  missingAcks: {
    answered: 12,
    missing: { trunk: 5, 'private-address': 7 },
    address: '10.0.0.1:5060',
  },
};

const sessionData = {
  digest: '1HNeOiZeFu7gP1lxi5tdAw',
  name: 'room-7',
  isCookie: false,
  usedUnixMs: 1_800_000_000_000,
  values: [{ name: 'balance', value: 250, expiresUnixMs: 1_800_000_060_000 }],
  alarms: [{ name: 'bill', atUnixMs: 1_800_000_030_000, id: 'k2m4', failures: 1 }],
};
const edit = (
  change: object,
  reply: object,
  label: object = { name: 'room-7', isCookie: false },
): object => ({
  content: {
    kind: 'edit',
    key: sessionData.digest,
    label,
    change,
  },
  reply,
});

export const requests = {
  ...recorded,
  'POST /sessions': [
    ...recorded['POST /sessions'],
    { ...replicated, content: { ...replicated!.content, keeps: [guardedItem] } },
  ],
  'GET /trace': [
    ...recorded['GET /trace'],
    { ...traced, reply: { ...traced!.reply, hops: [repairedHop, hiddenHop] } },
    { content: { find: { outcome } }, reply: { filtered: [[-1_316_184_376, atMs]] } },
    {
      content: { tell: { calls: [], web: { outcome } } },
      reply: { ...traced!.reply, hops: [failedHop] },
    },
  ],
  'GET /stamp-keys': [
    {
      content: null,
      reply: {
        keys: ['T1PNoY', 'k2m4Zk'],
        retiredUnixMs: { k2m4Zk: atMs },
        oldestCallUnixMs: atMs,
      },
    },
  ],
  'POST /log-reports': [
    ...recorded['POST /log-reports'],
    { content: { log: 'calls', reports: [repairedReport] }, reply: true },
    { content: { log: 'calls', reports: [failedReport] }, reply: true },
    { content: { log: 'calls', reports: [{ ...logged, login: 'acme' }] }, reply: true },
    { content: { log: 'calls', reports: [{ ...logged, routes: [failover] }] }, reply: true },
  ],
  'POST /report': [
    ...reports,
    ...[laterReport, latestReport, moduleReport, roomReport, errorReport, balancerReport].map(
      (members) => ({
        ...reports[0],
        reply: { ...reports[0]!.reply, ...members },
      }),
    ),
  ],
  'POST /calls': ['list', 'check', 'forget'].map((action) => ({
    content: { action, ...filters, callId: call.callId },
    reply: [['p2', 1, [{ ...call, instance: 'p2', canBeAsked: true, trunks: ['acme'] }]]],
  })),
  'POST /catalog': [
    {
      content: { kind: 'state' },
      reply: { result: { peers: 'p1,p2', moves: '1800000000.3', hasOrphans: false } },
    },
    {
      content: {
        kind: 'page',
        selection: { prefix: 'r', hasData: true, force: true },
        cursor: 'q7',
      },
      reply: { result: { sessions: [sessionData], next: 'z3' } },
    },
    edit({ kind: 'get' }, { result: sessionData }),
    ...[true, false].map((wasGuest) =>
      edit({ kind: 'get' }, { result: sessionData }, { hash: sessionData.digest, wasGuest }),
    ),
    edit(
      { kind: 'set', name: 'balance', value: 250, lifeMs: 60_000, create: true },
      { result: 'moved' },
    ),
    edit(
      { kind: 'delete', name: 'balance', alarm: 'bill' },
      { status: 404, error: 'no such value' },
    ),
    edit({ kind: 'import', data: sessionData, mayOverwrite: false }, { result: 'conflict' }),
  ],
  'POST /paths': [{ content: { from: 'p2', ports: [port, port] }, reply: [pathResult, null] }],
  'GET /testimony': ['alive', 'own-closed', 'closed', 'silent', 'unknown'].map((server) => ({
    content: { instance: 'p2', isInDoubt: true, mayProbe: true },
    reply: { owner: 'p1', server, downEngines: ['rtp-1'] },
  })),
} as unknown as {
  readonly 'GET /stamp-keys': Exchanges<typeof keyUseRequest>;
  readonly 'GET /testimony': Exchanges<typeof testimonyRequest>;
  readonly 'POST /catalog': Exchanges<typeof catalogRequest>;
  readonly 'POST /paths': Exchanges<typeof pathRequest>;
  readonly 'POST /sessions': Exchanges<typeof replicationRequest>;
  readonly 'GET /trace': Exchanges<typeof traceRequest>;
  readonly 'POST /log-reports': Exchanges<typeof logReportsRequest>;
  readonly 'POST /calls': Exchanges<typeof callsRequest>;
  readonly 'POST /report': Exchanges<typeof reportRequest>;
};
