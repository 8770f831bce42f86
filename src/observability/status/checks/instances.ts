import type { Unavailability } from '../../../base/health.ts';
import { formatHostPort } from '../../../base/network.ts';
import { defaultPool } from '../../../base/pool.ts';
import type { Server, ServerAddress } from '../../../base/server.ts';
import { mapInSteps, type Steps } from '../../../base/steps.ts';
import { isOptionalPool } from '../../../cluster/view/index.ts';
import type { JudgedPeer, Check, JudgedInstance } from '../check.ts';
import { failureOf, slownessOf } from '../judge-traffic.ts';
import type { LocalKnowledge, ShardReport } from '../report.ts';
import { Load, type Reports } from '../reports.ts';
import { withSenders } from '../senders.ts';
import type { InstanceOverview } from '../shape.ts';
import { byName, conditionOf, findingText, namesText, type Finding } from '../words.ts';
import { ownerOf, silentPeersOf, uncertaintyOf } from './call-counts.ts';
import {
  acceptingAmong,
  rejectionFinding,
  RegisterLog,
  type Accepting,
  type Registrar,
} from './registrars.ts';
import { strandedSessionsOf } from './sessions.ts';

export const instanceCheck: Check = {
  record: ({ counters }) => new RegisterLog(counters),
  judge: ({ instances }) => ({ problems: instances.flatMap(({ problems }) => problems) }),
};

type InstanceFinding = Finding<InstanceOverview['state']>;

type Calls = Pick<InstanceOverview, 'calls' | 'oldestCalls' | 'registrations' | 'uncertainty'>;

/** An instance in sidecar mode, an embedded module or a remote server. */
interface Instance {
  readonly name: string;
  readonly pool: string;
  readonly weight: number;
  readonly sip: string | undefined;
  readonly isSipOverTls: boolean;
  readonly http: string | undefined;
  /** Omitted for a remote server. */
  readonly peer?: JudgedPeer;
}

const drainCause = 'http-draining';

/** The state, the text and the remedy for each cause that a check reports. `%` stands for the server. */
const causes: Readonly<Record<string, readonly [InstanceFinding['state'], string, string]>> = {
  refused: ['down', 'connection refused by its %', 'Start the server, or correct its address.'],
  'refused-tls': [
    'down',
    'connection refused or TLS handshake failed at its %',
    "If the server is running at that address, see the peer's log for the error of its certificate or handshake.",
  ],
  silent: ['down', 'no response from its %', 'Check that the server is running and reachable.'],
  late: ['slow', 'its % has not responded to the latest requests', 'Check the load of the server.'],
  status: [
    'failing',
    'its % rejects requests with an error status',
    'Check the log of the server.',
  ],
  broken: [
    'failing',
    'its % closes connections without a response',
    'Check the log of the server.',
  ],
  'calls-max': ['full', 'it has reached callsMax', 'Add instances, or raise callsMax.'],
  'config-differs': [
    'failing',
    "its peer's configuration differs from that of the cluster",
    'Correct the configuration of that peer.',
  ],
};

/** Gives each instance one state, from its peer, its health checks and its traffic. */
export function* judgeInstances(
  known: LocalKnowledge,
  reports: Reports,
  peers: readonly JudgedPeer[],
): Steps<JudgedInstance[]> {
  const local = peers.flatMap((peer) => instanceOfPeer(peer, known));
  const remote = known.servers.map(instanceOfServer);
  const all = new Map([...local, ...remote].map((instance) => [instance.name, instance]));
  const pools = [...Map.groupBy(all.values(), ({ pool }) => pool)].sort(([one], [other]) =>
    byName(one, other),
  );
  const judged: JudgedInstance[][] = [];
  for (const [, instances] of pools) {
    yield;
    const load = Load.sum(instances.map(({ name }) => reports.of(name)));
    yield;
    const accepting = acceptingAmong(instances.map(({ name }) => registrarOf(name, reports)));
    yield;
    instances.sort((one, other) => byName(one.name, other.name));
    judged.push(
      yield* mapInSteps(instances, (it) => judge(it, known, reports, { load, accepting })),
    );
  }
  return judged.flat();
}

function instanceOfPeer(peer: JudgedPeer, known: LocalKnowledge): Instance[] {
  const { name, state } = peer.row;
  const { status, pool, weight, applications, sipTransport } = peer.member.announced!;
  if (state === 'left' && !known.view.instances.has(name)) return [];
  const [report] = peer.reports;
  // A peer without an application announces itself as disabled, although it has no runtime override.
  const isNamed =
    pool !== undefined || applications.length > 0 || known.overrideOf(name) !== undefined;
  const hasApplication = report ? report.application : status !== 'disabled' || isNamed;
  if (hasApplication === undefined || hasApplication === false) return [];
  const http = report?.application?.http;
  const [sip, isSipOverTls] = [applications[0], sipTransport === 'TLS'];
  return [{ name, pool: pool ?? defaultPool, weight, sip, isSipOverTls, http, peer }];
}

function instanceOfServer({ name, pool = defaultPool, weight, sip, http }: Server): Instance {
  const text = (address: ServerAddress | undefined): string | undefined =>
    address && formatHostPort(address.host, address.port);
  const isSipOverTls = sip?.transport === 'tls';
  return { name, pool, weight, sip: text(sip), isSipOverTls, http: text(http) };
}

function judge(
  instance: Instance,
  known: LocalKnowledge,
  reports: Reports,
  pool: { readonly load: Load; readonly accepting: Accepting },
): JudgedInstance {
  const { name, weight, sip, http } = instance;
  const load = reports.of(name);
  // A server of an optional pool may be absent, but the errors that it returns to clients still count.
  const tolerated = (found: InstanceFinding | undefined): InstanceFinding | undefined =>
    found && isOptionalPool(known.view, instance.pool) ? { ...found, severity: 'ok' } : found;
  const finding =
    tolerated(peerFinding(instance, known)) ??
    statusFinding(name, known) ??
    worse(
      tolerated(checkFinding(instance, known, reports)),
      trafficFinding(load, pool.load, reports),
    ) ??
    rejectionFinding(registrarOf(name, reports), pool.accepting) ??
    upFinding(instance, known);
  const { oldestCalls = [], ...calls } = sharedCalls(instance, finding, known, reports);
  const strandedSessions = strandedSessionsOf(name, reports);
  const override = known.overrideOf(name);
  const row: InstanceOverview = {
    name,
    pool: instance.pool,
    ...conditionOf(finding),
    servers: [sip, http].filter((address) => address !== undefined),
    ...(override && { override }),
    weight,
    ...load.traffic,
    ...calls,
    share: load.shareOf(pool.load),
    ...probesOf(load),
    ...(strandedSessions > 0 && { strandedSessions }),
    ...(oldestCalls.length === 0 ? {} : { oldestCalls }),
  };
  const { severity, advice } = finding;
  if (severity === 'ok' || advice === undefined) return { row, load, problems: [] };
  const text = findingText(`instance ${name}`, finding);
  return { row, load, problems: [{ severity, kind: 'instance', subject: name, text, advice }] };
}

function registrarOf(name: string, reports: Reports): Registrar {
  return { load: reports.of(name), phones: ownerOf(name, reports)?.registrations ?? 0 };
}

function probesOf(load: Load): Pick<InstanceOverview, 'probes'> {
  const probes = [...load.probes.values()].map(({ protocol, status, ageMs }) => ({
    protocol,
    status,
    ageMs,
  }));
  return probes.length === 0 ? {} : { probes };
}

function sharedCalls(
  instance: Instance,
  { state }: InstanceFinding,
  known: LocalKnowledge,
  reports: Reports,
): Calls {
  const { name, peer, sip } = instance;
  const isDrained = state === 'draining' || state === 'disabled';
  const uncertainty = isDrained && uncertaintyOf(name, reports, silentPeersOf(known, reports));
  // A remote server without SIP has no calls to lose, but a peer that does not report may have connections to it.
  if (peer === undefined && sip === undefined)
    return { calls: 0, ...(uncertainty && !uncertainty.isLasting && { uncertainty }) };
  const calls = ownersCalls(ownerOf(name, reports), sip);
  return { ...calls, ...(uncertainty && { uncertainty }) };
}

function ownersCalls(owner: ShardReport | undefined, sip: string | undefined): Calls {
  if (owner === undefined) return { calls: null };
  const { calls, oldestCalls, registrations } = owner;
  return { calls, oldestCalls, ...(sip !== undefined && { registrations }) };
}

/** Returns the state of an instance that has failed with its peer. The peer's own problem has the advice. */
function peerFinding({ name, peer }: Instance, known: LocalKnowledge): InstanceFinding | undefined {
  const { instances, unavailable } = known.view;
  const isAdopted =
    instances.get(name)?.isServer === true && unavailable.get(name)?.extent !== 'suspicion';
  if (peer === undefined || isAdopted) return undefined;
  const { state, forMs } = peer.row;
  if (state !== 'down' && state !== 'unreachable') return undefined;
  const cause = state === 'down' ? 'its peer is down' : 'the links of its peer are down';
  return { state, severity: 'critical', cause, forMs };
}

/** An instance that an operator has taken out of service raises no alarm, even if its server is stopped. */
function statusFinding(name: string, known: LocalKnowledge): InstanceFinding | undefined {
  const { status = 'disabled', health } = known.view.instances.get(name) ?? {};
  if (status === 'ready') return undefined;
  const cause = health === 'gone' ? 'its server is down' : undefined;
  return { state: status, severity: 'ok', cause, forMs: known.forMs('instance', name) };
}

function upFinding({ name, peer }: Instance, known: LocalKnowledge): InstanceFinding {
  const isAdopted = peer !== undefined && known.view.instances.get(name)?.isServer === true;
  const cause = isAdopted ? 'other peers deliver to its server in place of its peer' : undefined;
  return { state: 'up', severity: 'ok', cause, forMs: known.forMs('instance', name) };
}

/** Prefers the finding of a health check, unless the traffic shows more: the status codes, or the response times. */
function worse(
  checked: InstanceFinding | undefined,
  observed: InstanceFinding | undefined,
): InstanceFinding | undefined {
  return checked?.state === 'down' ? checked : (observed ?? checked);
}

function checkFinding(
  instance: Instance,
  known: LocalKnowledge,
  reports: Reports,
): InstanceFinding | undefined {
  const { name, peer } = instance;
  const reported = reports.of(name).unavailable;
  // A drain must not hide a failure that only some peers see.
  const failures = new Map([...reported].filter(([, { cause }]) => cause !== drainCause));
  const unavailable = failures.size > 0 ? failures : reported;
  const all = [...unavailable.values()];
  const why = all.find(({ health }) => health === 'gone') ?? all[0];
  const forMs = known.forMs('instance', name);
  if (why === undefined)
    return peer?.row.isReporting === false ? gossipFinding(name, known) : undefined;
  if (why.cause === drainCause)
    return {
      state: 'draining',
      severity: 'ok',
      cause: 'its health page asks for no new sessions',
      forMs,
    };
  const finding = causeFinding(instance, why);
  // Every process checks a remote server. If only a few of them fail, the fault is on their way to the server.
  if (peer !== undefined || unavailable.size * 2 >= reports.byProcess.size)
    return { ...finding, forMs };
  const cause = `${finding.cause ?? ''}, but only at ${namesText(unavailable.keys())}`;
  const advice = 'Check the network between those peers and the server.';
  return { state: 'up', severity: 'warning', cause, advice };
}

/** Gossip carries the health of an instance but not its cause. */
function gossipFinding(name: string, known: LocalKnowledge): InstanceFinding | undefined {
  const health = known.view.instances.get(name)?.health;
  if (health === undefined) return undefined;
  const common = { forMs: known.forMs('instance', name), advice: 'See the log of its peer.' };
  return health === 'gone'
    ? { ...common, state: 'down', severity: 'critical', cause: 'its server is down' }
    : { ...common, state: 'failing', severity: 'warning', cause: 'it accepts no new sessions' };
}

function causeFinding(
  { sip, isSipOverTls, http }: Instance,
  { health, cause }: Unavailability,
): InstanceFinding {
  const isHttp = cause.startsWith('http-');
  const isBrief = cause === 'sip-silent' && health === 'avoided';
  // A failed handshake is reported with the same cause as a closed port.
  const suffix = cause === 'sip-refused' && isSipOverTls ? '-tls' : '';
  const key = isBrief ? 'late' : cause.replace(/^(?:sip|http)-/u, '') + suffix;
  const [state, text, advice] = causes[key] ?? ['failing', cause, 'See the log of its peer.'];
  const server = isHttp ? `HTTP server ${http ?? ''}` : `SIP server ${sip ?? ''}`;
  const severity = state === 'slow' || state === 'full' ? 'warning' : 'critical';
  return { state, severity, cause: text.split('%').join(server.trimEnd()), advice };
}

function trafficFinding(load: Load, pool: Load, reports: Reports): InstanceFinding | undefined {
  const failure = failureOf(load);
  if (failure !== undefined) {
    const { text, advice } = withSenders(failure, load, reports);
    const forMs = load.failingForMs;
    return { state: 'failing', severity: 'critical', cause: text, forMs, advice };
  }
  const cause = slownessOf(load, pool);
  if (cause === undefined) return undefined;
  const advice = 'Check the load of the server and of the services that it uses.';
  return { state: 'slow', severity: 'warning', cause, forMs: load.slowForMs, advice };
}
