import { z } from 'zod';

/*
 * The body of `GET /overview`: the health and traffic of the whole cluster, as `sailring status` and the dashboard show
 * it. Import this file with `import type` only, so that the schemas are not built until `/openapi.json` is requested.
 */

const text = z.string();
const count = z.int().min(0);
const ratio = z.number().min(0).max(1);
const severity = z.enum(['ok', 'warning', 'critical']);

/** The members that every row with a state has. */
const condition = {
  severity,
  cause: text.exactOptional().describe('why it is in this state; omitted while all is well'),
  forMs: count.exactOptional().describe('time in this state; omitted if it is unknown'),
};

const traffic = z.object({
  calls: count.nullable().describe('active calls; null if no peer counts them'),
  connections: count.describe('active HTTP requests, WebSockets and event streams'),
  requestsPerSecond: z.number().min(0),
  errorRatio: ratio.nullable().describe('failed share of the requests; null without requests'),
  responseMs: z
    .number()
    .min(0)
    .nullable()
    .describe('mean response time, without the time for which phones ring; null without responses'),
});

const problem = z.object({
  severity: z.enum(['warning', 'critical']),
  kind: z.enum([
    'floating',
    'instance',
    'pool',
    'peer',
    'link',
    'path',
    'trunk',
    'media',
    'settings',
    'requests',
    'file',
    'disk',
    'certificate',
    'restart',
    'limit',
    'gossip',
    'other',
  ]),
  subject: text.describe(
    'name of the instance, pool, peer, trunk or media engine, or the floating address; empty for the whole cluster',
  ),
  text: text.describe('what is wrong, such as "peer-1 DOWN for 16 s: connection refused"'),
  advice: text.exactOptional().describe('what to do next'),
});

const pool = z.object({
  name: text,
  state: z.enum(['up', 'degraded', 'down']),
  ...condition,
  instancesUp: count,
  instancesTotal: count,
  fallbacks: z.array(text),
  ...traffic.shape,
  share: ratio.nullable().describe("share of the cluster's requests; null without requests"),
});

const instance = z.object({
  name: text,
  pool: text,
  state: z
    .enum([
      'up',
      'slow',
      'failing',
      'full',
      'down',
      'unreachable',
      'joining',
      'draining',
      'disabled',
    ])
    .describe(
      'failing: it responds with errors; full: it has reached callsMax; unreachable: other peers have no link to its peer',
    ),
  ...condition,
  override: z
    .enum(['enabled', 'draining', 'disabled'])
    .exactOptional()
    .describe('the status that an operator has set, which a failure hides in `state`'),
  servers: z.array(text).describe('host:port of its SIP and HTTP servers; empty for a module'),
  weight: z.number().min(0),
  ...traffic.shape,
  share: ratio.nullable().describe("share of its pool's requests; null without requests"),
  oldestCalls: z
    .array(
      z.object({
        callId: text,
        ageMs: count,
        isRinging: z.boolean(),
        silentMs: count.describe('time since the call was last confirmed'),
      }),
    )
    .exactOptional()
    .describe('the oldest calls of a draining instance'),
  registrations: count
    .exactOptional()
    .describe('routing keys whose registration leads calls to its SIP server'),
  strandedSessions: count
    .exactOptional()
    .describe('its sessions for which no other instance has room; omitted if there are none'),
  probes: z
    .array(
      z.object({
        protocol: z.enum(['sip', 'http']),
        status: count.describe('0 if there was no response'),
        ageMs: count,
      }),
    )
    .exactOptional()
    .describe('the latest health probe of its SIP and HTTP servers; omitted if none was sent'),
  uncertainty: z
    .object({
      cause: text,
      advice: text,
      isLasting: z.boolean().describe('whether waiting will not help'),
    })
    .exactOptional()
    .describe(
      'why a draining or disabled instance may have more calls or connections than are counted',
    ),
});

/** The usage of one direction of a trunk. */
export const trunkUsage = z.object({
  calls: z.int().min(0).describe('ringing and answered calls in the whole cluster'),
  callsMax: z.int().exactOptional(),
  callsPerSecond: z.int().exactOptional().describe('the configured limit'),
  rejected: z.object({ callsMax: z.int().min(0), callsPerSecond: z.int().min(0) }),
});

export const trunkBorder = text
  .exactOptional()
  .describe("a description of the trunk's hideTopology, accept and callDurationMs");

export const trunkRegistration = z
  .object({
    state: z
      .enum(['waiting', 'registering', 'registered', 'rejected', 'unreachable'])
      .describe('the result of the latest attempt'),
    leftMs: z.int().min(0).describe('the time until the registration expires; 0 without one'),
    peer: text.exactOptional().describe('the process that has made the latest attempt'),
    address: text.exactOptional().describe('the gateway that has accepted the registration'),
    cause: text.exactOptional().describe('why the latest attempt has failed'),
  })
  .exactOptional()
  .describe("the cluster's registration; omitted unless the trunk has register");

export const trunkNumbers = z
  .object({ format: text, in: z.int().min(0), out: z.int().min(0) })
  .exactOptional()
  .describe('the country and format, and the requests with converted numbers since the start');

const recentUsage = trunkUsage.exactOptional().describe('calls, limits and recent rejections');

const trunk = z.object({
  name: text,
  state: z.enum(['up', 'degraded', 'down', 'unknown']).describe('unknown: it is not probed'),
  ...condition,
  requestsInPerSecond: z.number().min(0),
  requestsOutPerSecond: z.number().min(0),
  incoming: recentUsage,
  outgoing: recentUsage,
  registration: trunkRegistration,
  numbers: trunkNumbers,
  border: trunkBorder,
  gateways: z.array(
    z.object({
      gateway: text,
      address: text.exactOptional(),
      state: z.enum(['up', 'down', 'unknown']),
      downAt: z.array(text).describe('the peers whose probes fail'),
    }),
  ),
});

export const engine = z.object({
  name: text,
  address: text,
  weight: count,
  state: z
    .enum(['up', 'degraded', 'down', 'draining', 'unknown'])
    .describe('unknown: no health check has ended yet'),
  ...condition,
  calls: count.nullable().describe("the engine's own count; null if it does not reply"),
  freePorts: count.nullable().describe('on its fullest interface'),
  usedBy: z.array(text).describe('the peers that have not reported it as draining'),
});

const peer = z.object({
  name: text,
  state: z.enum(['up', 'overloaded', 'unreachable', 'down', 'joining', 'draining', 'left']),
  ...condition,
  version: text.nullable().describe('null if the peer has not reported it'),
  uptimeMs: count.nullable().describe('null unless the peer is running'),
  processes: count.describe('running worker processes'),
  address: text.describe('host:port of its link listener'),
  isReporting: z.boolean().describe('false if the figures lack the traffic that enters there'),
  linksUp: count.nullable().describe('working links to other peers; null if it does not report'),
  linksDown: z.array(z.object({ to: text, address: text, cause: text, forMs: count })),
});

const floatingAddress = z.object({
  address: text,
  state: z
    .enum(['up', 'moving', 'down', 'conflict'])
    .describe(
      'down: no host has it; conflict: several hosts have it; moving: either, for under 5 s',
    ),
  ...condition,
  holders: z.array(text).describe('the peers whose hosts have the address'),
});

const path = z.object({
  peer: text.describe('the peer whose host has the port'),
  role: z
    .enum(['client', 'proxy', 'server'])
    .describe("client: a listener; proxy: sip.internal; server: the sidecar's SIP server"),
  transport: z.enum(['udp', 'tcp']),
  address: text.describe('host:port'),
  isFloating: z.boolean(),
  state: z
    .enum(['open', 'blocked', 'closed'])
    .describe(
      'blocked: it is among the problems; closed: no prober has ever reached it, which may be intended',
    ),
  reachedFrom: z.array(text).describe('the peers whose probes get through'),
});

const floating = z.object({
  addresses: z.array(floatingAddress),
  standbys: z.array(text).describe('the peers that could take the addresses over now'),
  moves: z
    .array(z.object({ atUnixMs: count, from: text, to: text }))
    .describe('the last 10 moves between the hosts of two peers, the newest first'),
});

const historyPoint = z.object({
  atUnixMs: count.describe('end of the interval'),
  calls: count.describe('active calls at that moment; during a failover, the last complete count'),
  requestsPerSecond: traffic.shape.requestsPerSecond,
  errorsPerSecond: z.number().min(0),
  responseMs: traffic.shape.responseMs,
});

const event = z.object({
  atUnixMs: count,
  kind: z.enum(['join', 'leave', 'failure', 'recovery', 'drain', 'rules']),
  severity,
  subject: text.describe('name of the instance, peer or trunk; empty for the whole cluster'),
  text,
});

export const overview = z.object({
  cluster: text,
  peer: text.describe('the peer that gathered this overview'),
  atUnixMs: count,
  severity: severity.describe('that of the worst problem'),
  summary: text.describe('one sentence, such as "2 of 3 instances up; peer-1 DOWN for 16 s: …"'),
  problems: z.array(problem).describe('the worst first'),
  notes: z
    .array(z.object({ text, advice: text }))
    .exactOptional()
    .describe('findings that do not affect the severity, such as a password guesser'),
  windowMs: count.describe('the period that rates, error ratios and response times cover'),
  totals: traffic,
  pools: z.array(pool).describe('includes the pool "default" if it has instances'),
  instances: z.array(instance).describe('sorted by pool and name'),
  trunks: z.array(trunk),
  engines: z.array(engine).exactOptional().describe('the media engines; omitted without media'),
  peers: z.array(peer).describe('one for each peer, whatever its number of worker processes'),
  floating: floating.exactOptional().describe('omitted if no peer has sip.floating'),
  paths: z
    .array(path)
    .exactOptional()
    .describe('the ports that peers have probed for each other; omitted if there are none'),
  settings: z
    .object({
      differingKeys: z
        .array(text)
        .describe('they become a problem when no deployment is under way'),
      notCompared: z.array(text).describe('the peers that run another release or sent no report'),
    })
    .describe('the comparison of the keys that must be equal on all peers'),
  history: z
    .object({ stepMs: count, points: z.array(historyPoint).describe('the oldest first') })
    .exactOptional()
    .describe('the last 15 minutes of the whole cluster; only with history=1'),
  events: z.array(event).exactOptional().describe('the newest first; only with history=1'),
});

type DeepReadonly<T> = T extends object ? { readonly [Key in keyof T]: DeepReadonly<T[Key]> } : T;

export type Overview = DeepReadonly<z.infer<typeof overview>>;
export type Severity = Overview['severity'];
export type Problem = Overview['problems'][number];
export type Note = NonNullable<Overview['notes']>[number];
export type Traffic = Overview['totals'];
export type PoolOverview = Overview['pools'][number];
export type InstanceOverview = Overview['instances'][number];
export type TrunkOverview = Overview['trunks'][number];
export type EngineOverview = NonNullable<Overview['engines']>[number];
export type PathOverview = NonNullable<Overview['paths']>[number];
export type FloatingOverview = NonNullable<Overview['floating']>;
export type PeerOverview = Overview['peers'][number];
export type HistoryPoint = NonNullable<Overview['history']>['points'][number];
export type ClusterEvent = NonNullable<Overview['events']>[number];

/** Gathers the overview. The promise settles within two seconds even if peers are dead. */
export type OverviewSource = (wanted: { readonly hasHistory: boolean }) => Promise<Overview>;
