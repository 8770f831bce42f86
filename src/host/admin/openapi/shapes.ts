import { z } from 'zod';
import { isPoolName } from '../../../base/pool.ts';
import { algorithms, httpAlgorithms } from '../../../base/algorithm.ts';
import type { DeepReadonly } from '../../../base/deep-readonly.ts';
import { logLevels } from '../../../base/log-level.ts';
import { differenceKinds } from '../../../cluster/state/index.ts';
import type { Explanation } from '../../../observability/diagnostics/explain/index.ts';
import { explanation, locatedKey } from '../../../observability/diagnostics/explain/shape.ts';
import { trial, trialInput } from '../../../observability/diagnostics/trial/shape.ts';
import { tracedPeer } from '../../../observability/diagnostics/trace/shape.ts';
import {
  engine,
  overview,
  trunkBorder,
  trunkNumbers,
  trunkRegistration,
  trunkUsage,
} from '../../../observability/status/shape.ts';
import { catalogLimits } from '../../../sessions/catalog/limits.ts';
import { sessionShape } from '../../../sessions/catalog/shape.ts';

/*
 * The JSON bodies of the admin API, each defined once. The OpenAPI document is generated from these schemas, and the
 * server and the command line infer their types from them. Import this file with `import type` only, so that the
 * schemas are not built until a request needs them.
 */

const text = z.string();
const texts = z.array(text);
const count = z.int().min(0);
const instanceStatus = z.enum(['joining', 'ready', 'draining', 'disabled']);
const memberState = z.enum(['alive', 'suspect', 'dead', 'left']);
const weight = z.number().min(0).max(100);
const health = z
  .enum(['avoided', 'gone'])
  .exactOptional()
  .describe(
    'avoided: the application gets no new sessions; gone: its sessions fail over too; omitted while it is up',
  );
const pool = text.exactOptional().describe('omitted for the default pool');
const version = {
  clock: count.describe('highest version of any runtime override; 0 before the first change'),
  digest: text.describe('digest of the cluster state; equal on peers that are in sync'),
};

/** The JSON properties that every response to a change of the cluster state contains. */
const changed = {
  ...version,
  stored: z
    .enum(['disk', 'memory', 'failed'])
    .describe('whether this peer persisted the change; it is replicated in any case'),
};

const sessionAddress = z.object({
  key: text.exactOptional().describe('the routing key, which is normalized like that of a request'),
  pool: text.exactOptional().describe("the pool of that routing key; default: this peer's pool"),
  digest: text.exactOptional().describe('in place of key and pool'),
});
/** A later release may add members to a response. */
const session = z.object(sessionShape.shape);

const override = {
  status: z.enum(['enabled', 'draining', 'disabled']),
  weight: weight.exactOptional(),
  quiesceMs: count.exactOptional(),
};
const serverAddresses = {
  sip: text.exactOptional().describe('host:port of a remote SIP server'),
  transport: z.enum(['tcp', 'tls']).exactOptional(),
  http: text.exactOptional().describe('host:port of a remote HTTP server'),
};

const member = z.object({
  name: text,
  state: memberState.describe('membership state according to gossip'),
  address: text.describe('host:port of its gossip listener'),
  status: instanceStatus.optional().describe('omitted until the member has announced an instance'),
  weight,
  pool,
  level: count.exactOptional().describe('cluster protocol level; omitted if it is not a peer'),
  health,
  stateDigest: text.exactOptional().describe('digest of its replica of the cluster state'),
  instance: text
    .exactOptional()
    .describe('for an additional worker process, the name of the peer that it belongs to'),
  link: z
    .enum(['up', 'down', 'self'])
    .exactOptional()
    .describe('state of the outbound link to the member; omitted unless it is a live peer'),
});

const engineStatus = z.object({
  name: text,
  address: text,
  weight: count,
  state: z.enum(['unknown', 'up', 'down']),
  cause: text.exactOptional().describe('why it is down'),
  isRejecting: z.literal(true).exactOptional().describe('it replies, but rejects a trial call'),
  losesFragments: z.literal(true).exactOptional().describe('its large replies do not arrive'),
  canBundle: z.boolean().exactOptional().describe('whether it supports BUNDLE'),
  isDraining: z.boolean().describe('by command, or because its weight is 0'),
  calls: count.exactOptional(),
  freePorts: count.exactOptional(),
  missingInterfaces: texts.exactOptional().describe('the configured interfaces that it lacks'),
});

const rules = z.object({
  source: z.enum(['none', 'file', 'cluster']),
  digest: text.describe('digest of the rules that this peer uses, or "none"'),
  clusters: text
    .exactOptional()
    .describe('digest of the rules of the cluster; omitted until a ready member announces any'),
  odd: texts.describe('ready members whose rules differ from those of the cluster'),
  isOverdue: z
    .boolean()
    .describe('the rules of this peer have differed for too long, so it is not ready'),
});

const peerStatus = z.object({
  name: text,
  state: instanceStatus,
  isOverloaded: z
    .literal(true)
    .exactOptional()
    .describe('the peer is not ready because it is overloaded and most peers are not'),
  isOutdated: z
    .literal(true)
    .exactOptional()
    .describe('the peer has been away, and is not ready until it has copied the shared tables'),
  areAllServersDown: z
    .literal(true)
    .exactOptional()
    .describe('the servers of all instances on the ring are down'),
  hasUnavailableHost: z
    .literal(true)
    .exactOptional()
    .describe('http.unavailableHost takes HTTP requests while no instance can'),
  floating: z
    .object({
      isHeld: z.boolean().describe('this host has the floating addresses'),
      isYielding: z.boolean().describe('the peer drains, and another peer can take them over'),
    })
    .exactOptional(),
  isCovered: z
    .literal(true)
    .exactOptional()
    .describe('other worker processes on the same ports are ready, so this one counts as ready'),
  calls: count.describe('active calls of the local instance'),
  exchanges: count
    .exactOptional()
    .describe('active HTTP requests and tunnels of the local instance'),
  keysInUse: count.exactOptional().describe('routing keys in use at the local instance'),
  sessions: z
    .object({ held: count, copies: count, uncopied: count })
    .exactOptional()
    .describe(
      'held: primary sessions; copies: replicas for other instances; uncopied: primary sessions without a confirmed replica',
    ),
  sessionRoom: z
    .object({ fill: z.object({ sessions: z.number(), characters: z.number() }), stranded: count })
    .exactOptional()
    .describe(
      'fill: the used share of the limits on the number and the size of sessions; stranded: primary sessions for whose replica no other instance has room',
    ),
  sessionStore: z
    .object({
      name: text.describe('memory, or the database without its credentials'),
      loaded: count.describe('sessions of the database whose values are in memory'),
      waiting: count.describe('sessions that wait for a load or a commit'),
      outage: z.object({ cause: z.enum(['down', 'full', 'unfit']), text }).exactOptional(),
    })
    .exactOptional()
    .describe("where a module's values and alarms are stored; omitted without a module"),
  udp: z
    .enum(['batched', 'single'])
    .exactOptional()
    .describe('whether one system call handles several datagrams or only one'),
  drain: z
    .object({ calls: count, exchanges: count, quietMs: count, leftMs: count })
    .exactOptional()
    .describe('the calls, requests and times that a graceful shutdown is still waiting for'),
  level: count.describe('cluster protocol level in effect: the lowest of all live peers'),
  members: z.array(member),
  health: count.max(8).describe('local gossip health score: 0 is healthy, 8 is the worst'),
  ring: z.object({
    version: text,
    members: z.array(z.object({ name: text, weight, pool, slot: text.exactOptional() })),
  }),
  pools: z
    .array(
      z.object({
        name: text,
        instances: texts.describe('all live instances, including remote servers'),
        ready: count.describe('instances on the ring of the pool'),
        available: count.describe('ready instances that accept new sessions'),
        fallbacks: texts,
      }),
    )
    .exactOptional()
    .describe('omitted if the cluster has only the default pool'),
  minority: z
    .enum(['serve', 'unready'])
    .exactOptional()
    .describe('the policy in effect while less than half of the cluster is reachable'),
  clusterState: z.object(version),
  rules,
  trunks: z
    .array(
      z.object({
        name: text,
        requestsIn: count,
        requestsOut: count,
        incoming: trunkUsage.exactOptional(),
        outgoing: trunkUsage.exactOptional(),
        registration: trunkRegistration,
        numbers: trunkNumbers,
        border: trunkBorder,
        loginFailure: z
          .enum(['rejected', 'unsupported'])
          .exactOptional()
          .describe("why a login for a server's request has failed in the last minute"),
        gateways: z.array(
          z.object({
            gateway: text,
            address: text.exactOptional(),
            state: z.enum(['up', 'down', 'unknown']),
          }),
        ),
        sourceNames: z
          .array(z.object({ name: text, addresses: texts, failure: text.exactOptional() }))
          .exactOptional()
          .describe(
            'the DNS names in sources, with their addresses and the failure of the last lookup',
          ),
      }),
    )
    .exactOptional()
    .describe('request counts, calls, limits, rejections and gateway health of each named trunk'),
  media: z
    .object({
      hasOlderPeers: z.boolean().describe('always false'),
      engines: z.array(engineStatus),
    })
    .exactOptional()
    .describe('the media engines as this process sees them; omitted without media'),
  certificates: z
    .array(
      z.object({
        use: text,
        file: text,
        begins: z.iso.datetime().optional(),
        ends: z.iso.datetime(),
      }),
    )
    .exactOptional()
    .describe('purpose, PEM file and expiry time of each certificate in use'),
  differences: z
    .array(z.object({ kind: z.enum(differenceKinds), peer: text, text, isHarmful: z.boolean() }))
    .describe('configuration mismatches with other peers'),
  warnings: texts.describe('problems that do not affect readiness'),
  addresses: z.record(text, z.unknown()).describe('host:port of each listener, by name'),
});

const keyChange = z.enum(['install', 'use', 'remove']);
const silent = count.describe('number of members that did not respond');
const policy = z.object({
  algorithm: z.enum(algorithms).exactOptional(),
  httpAlgorithm: z.enum(httpAlgorithms).exactOptional(),
});
const pin = z.object({ key: text, instance: text, pool });
const poolName = z.string().refine(isPoolName, 'this is not the name of a pool');

const ban = z.object({
  address: text.describe('an IPv4 address, an IPv6 /64, or the network of a manual ban'),
  account: text.exactOptional().describe('set if only this account is affected'),
  kind: z
    .enum(['manual', 'automatic', 'reported'])
    .describe('reported: nothing is dropped, because automatic bans are off'),
  failures: count,
  sinceUnixMs: count,
  untilUnixMs: count.exactOptional().describe('omitted for a manual ban without a duration'),
  isLonePhone: z.boolean().describe('one account fails at an address with registered phones'),
});
const needsRestart = texts.describe('keys whose new value in the file requires a restart');
const overruled = texts.describe('keys over which a runtime override takes precedence');

const instance = z.object({
  name: text,
  state: memberState.nullable(),
  status: instanceStatus.nullable(),
  weight: weight.nullable(),
  pool,
  decided: z.object(override).nullable().describe('the runtime override, if there is one'),
  health,
  calls: count.exactOptional().describe('active calls; omitted if no peer reports them'),
  ...serverAddresses,
});

/** The request and response bodies of the admin API, by their name in the OpenAPI document. */
export const shapes = {
  Fault: z.object({
    error: text.describe('the problem and its remedy'),
    faults: texts.exactOptional().describe('one line per error, with its position in the file'),
    pages: texts.exactOptional().describe('for an unknown path: all valid paths'),
  }),
  Life: z.object({ live: z.literal(true) }),
  Readiness: z.object({ ready: z.boolean(), reasons: texts, warnings: texts }),
  Status: z.object({
    ...peerStatus.shape,
    reasons: texts.describe('why the peer is not ready; empty if it is ready'),
    instances: z.array(z.object({ name: text, status: instanceStatus.exactOptional(), weight })),
    counters: z.record(text, z.record(text, z.number())).describe('counts by name and reason'),
  }),
  Overview: overview,
  State: z.object({ state: instanceStatus }),
  GossipKeys: z.object({
    keys: z.array(
      z.object({ id: text, bits: count, isPrimary: z.boolean().describe('used for encryption') }),
    ),
    members: z.array(z.object({ member: text, keys: texts, fault: text.exactOptional() })),
    silent,
  }),
  GossipKeyChange: z.object({
    change: keyChange,
    key: text.exactOptional().describe('16, 24 or 32 bytes in base64'),
    id: text.exactOptional().describe('id of an installed key, instead of `key`'),
    force: z.boolean().exactOptional().describe('apply the change even if it cuts members off'),
  }),
  GossipKeyChanged: z.object({
    change: keyChange,
    id: text,
    isDone: z.boolean().describe('every live member applied the change'),
    members: z.array(z.object({ member: text, isDone: z.boolean(), fault: text.exactOptional() })),
    silent,
  }),
  Rules: z.object({
    ...rules.shape,
    text: text.nullable().describe('the cluster-wide rules, if they were set at run time'),
    running: text.nullable().describe('the rules that this peer uses, from any source'),
    file: z
      .object({ path: text, isPlugin: z.boolean() })
      .exactOptional()
      .describe('present if `source` is `file`'),
    configured: text
      .exactOptional()
      .describe('the rule file of this peer, even if it is not in force'),
    previous: z
      .object({ text: text.nullable().describe('null stands for the rule files of the peers') })
      .exactOptional()
      .describe('the rules to which a rollback returns; omitted if none are stored'),
    peers: z
      .array(z.object({ name: text, hasRules: z.boolean() }))
      .describe('the running peers, and whether each has followed the latest change of the rules'),
  }),
  RulesDraft: trialInput,
  RulesTrial: trial,
  RulesChanged: z.object({
    rules: text.describe('digest of the rules that this peer uses'),
    warnings: texts.exactOptional().describe('pools that the rules name and that have no instance'),
    ...changed,
  }),
  Instances: z.object({ instances: z.array(instance) }),
  InstanceChange: z
    .object({
      status: override.status.exactOptional(),
      weight: weight.nullable().exactOptional(),
      quiesceMs: count.nullable().exactOptional(),
      sip: text.exactOptional().describe('host:port; registers a remote SIP server'),
      http: text.exactOptional().describe('host:port; registers a remote HTTP server'),
    })
    .loose()
    .describe('a runtime override, or a registration with the keys of `instances.list`'),
  InstanceChanged: z.object({
    name: text,
    ...override,
    status: override.status.exactOptional(),
    ...serverAddresses,
    ...version,
    stored: changed.stored.exactOptional().describe('omitted if a registration is unchanged'),
  }),
  PolicyAnswer: z.object({ policy }),
  Policy: policy,
  PolicyChanged: z.object({ policy: policy.exactOptional(), ...changed }),
  Pins: z.object({ pins: z.array(pin) }),
  Pin: pin,
  PinChanged: z.object({ key: text, instance: text.exactOptional(), pool, ...changed }),
  Engine: engine,
  EngineStatus: engineStatus,
  EngineChange: z.object({ status: z.enum(['draining', 'enabled']) }),
  Calls: z.object({
    count: count.describe('all calls that matched when the request arrived'),
    calls: z
      .array(
        z.object({
          instance: text,
          callId: text,
          ageMs: count,
          isRinging: z.boolean(),
          silentMs: count.describe('time since a message or a probe last confirmed the call'),
          canBeAsked: z.boolean(),
          trunks: texts,
        }),
      )
      .describe('the oldest of them'),
    silentPeers: texts.describe('peers that did not reply, so that calls may be missing'),
  }),
  SessionQuery: z.object({
    prefix: text.exactOptional().describe('only the sessions whose routing keys start with this'),
    hasData: z.boolean().exactOptional().describe('whether to include values and alarms'),
    force: z.boolean().exactOptional().describe('includes them even though a peer has failed'),
    next: text.exactOptional().describe('continues a listing; each cursor works once'),
  }),
  Sessions: z.object({
    sessions: z.array(session).describe('may be empty, even before the last page'),
    next: text.exactOptional().describe('omitted once the listing is complete'),
    serving: texts.describe('the instances with a module that still accept requests'),
  }),
  Session: session,
  SessionAddress: sessionAddress,
  SessionValue: sessionAddress.extend({
    name: text,
    value: z.unknown().nonoptional(),
    lifeMs: z.int().min(1).exactOptional().describe('default: the value keeps its expiry time'),
    create: z.boolean().exactOptional().describe('allows a session that has no data yet'),
  }),
  SessionDeletion: sessionAddress.extend({
    name: text.exactOptional().describe('deletes only this value'),
    alarm: text.exactOptional().describe('deletes only this alarm'),
  }),
  SessionImport: z.object({
    sessions: z.array(sessionShape).max(catalogLimits.pageSessions),
    overwrite: z.boolean().exactOptional().describe('replaces sessions that have other data'),
  }),
  SessionsImported: z.object({ outcomes: z.array(z.enum(['changed', 'same', 'conflict'])) }),
  SessionMove: z.object({
    from: poolName,
    to: poolName,
    after: sessionShape.exactOptional().describe('`next` of the previous response'),
  }),
  SessionsMoved: z.object({
    moved: count,
    cookies: count.describe('the moved sessions that belong to cookies'),
    left: z.array(
      z.object({ session: sessionShape, reason: z.enum(['conflict', 'busy', 'unnamed']) }),
    ),
    next: sessionShape.exactOptional().describe('missing when the move is complete'),
  }),
  Bans: z.object({ bans: z.array(ban), isAutomatic: z.boolean() }),
  Ban: ban,
  NewBan: z.object({
    address: text.describe('an IP address or a network; an IPv6 address stands for its /64'),
    forMs: count.exactOptional().describe('default: until the ban is removed'),
  }),
  BansRemoved: z.object({
    removed: z.array(ban),
    stillBannedBy: texts.describe('the wider networks whose manual bans still apply'),
  }),
  ClusterState: z.object({
    ...version,
    entries: z.array(z.object({ key: text, clock: count, author: text, isRemoved: z.boolean() })),
  }),
  Explanation: explanation.extend({
    trunkUsage: trunkUsage
      .extend({ trunk: text, direction: z.enum(['incoming', 'outgoing']) })
      .exactOptional()
      .describe('the calls and limits of the trunk, if the request begins a call on one'),
    trunkRegistration,
    trunkBorder,
  }) satisfies z.ZodType<Explanation>,
  LocatedKey: locatedKey,
  Traced: z.object({ peers: z.array(tracedPeer) }),
  Config: z.object({
    config: z
      .record(text, z.unknown())
      .describe('in the format of docs/config.schema.json, with all defaults and without secrets'),
    needsRestart,
    overruled,
  }),
  Reloaded: z.object({
    changed: texts.describe('keys whose new value was loaded'),
    needsRestart,
    overruled,
    warnings: texts,
  }),
  LogLevel: z.object({ level: z.enum(logLevels) }),
  Description: z.record(text, z.unknown()).describe('this document'),
};

export type ShapeName = keyof typeof shapes;

/** The type of a request or response body, such as `ApiBody<'Status'>`. */
export type ApiBody<Name extends ShapeName> = DeepReadonly<z.infer<(typeof shapes)[Name]>>;

/** The state of a peer and its view of the cluster. `GET /status` adds derived JSON properties to it. */
export type PeerStatus = DeepReadonly<z.infer<typeof peerStatus>>;
