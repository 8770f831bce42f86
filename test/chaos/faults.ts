import type { SimulatedDatabase } from '../../src/testing/database.ts';
import type { Deployment, Party } from '../scenarios/rig/deployment.ts';
import { ManualBanning, rotateStampKey, simulatorOf } from '../scenarios/rig/operations.ts';
import { ruleFile } from '../scenarios/rig/plan.ts';
import type { Rig } from '../scenarios/rig/rig.ts';
import type { SimulatedEngine } from '../sim/site/simulated-engine.ts';
import { StrictAgent } from '../sim/site/strict-agent.ts';
import { hostOf, type Barrier } from '../sim/site/wire.ts';
import type { Violation, ViolationKind } from './evidence.ts';
import { Dice, type Fault, type History } from './history.ts';

/** A fault as it happened. */
export interface Outage {
  readonly fault: Fault;
  readonly kind: FaultKind;
  readonly peers: readonly string[];
  readonly server: Party | undefined;
  readonly engine: SimulatedEngine | undefined;
  readonly fromMs: number;
  /** The time at which the processes of a peer ended, which for SIGTERM is later than `fromMs`. */
  stoppedMs: number;
  /** Infinity while the fault lasts. A peer's fault lasts until the peer is ready again. */
  toMs: number;
}

/** What a fault may strike. It uses the parts that its definition names. */
interface Stage {
  readonly rig: Rig;
  readonly deployment: Deployment;
  readonly peer: string;
  readonly peers: readonly string[];
  readonly server: Party;
  readonly forMs: number;
  readonly outage: Outage;
  /** Adds a check of the fault's own, which runs when the cluster has recovered. */
  readonly checkLater: (kind: ViolationKind, check: () => string[] | Promise<string[]>) => void;
}

interface Definition {
  /** `host` is a peer with its sidecar server, and `side` is one peer or, in a larger cluster, two. */
  readonly strikes: 'peer' | 'host' | 'pair' | 'side' | 'server' | 'engine' | 'cluster';
  /** Injects the fault, and resolves when it has ended. */
  readonly inject: (stage: Stage) => Promise<void>;
}

export const lateFrameMsMax = 2_000;
const lostPacketShare = 0.1;
const lostReplyShare = 0.4;
/** With the longest jitter, the database sometimes counts as down. */
const jittersMs = [30, 300, 1_500];
const partitionNoticedMs = 3_000;
/** The time until the sprayer's health check has noticed a change. */
const sprayerMs = 1_000;
/** The time until a supervisor starts a peer that has exited. */
const supervisorMs = 300;
/** The time for which a disabled instance keeps its sessions. */
const quiesceMs = 2_000;
const bannedRequestCount = 20;

async function killAndStart({ rig, deployment, peer, forMs }: Stage): Promise<void> {
  deployment.killPeer(peer, 'process');
  await rig.pass(forMs);
  await deployment.startPeer(peer);
}

async function switchOff(
  { rig, deployment, forMs }: Stage,
  servers: readonly Party[],
): Promise<void> {
  for (const { name } of servers) deployment.killServer(name, 'host');
  await rig.pass(forMs);
  for (const { name } of servers) await deployment.startServer(name);
}

/** Cuts the link between two peers for all their worker processes. */
async function cut(stage: Stage, isOneWay: boolean): Promise<void> {
  const { site } = simulatorOf(stage);
  const { links } = site.cluster.peer(stage.peer).environment;
  const [senders = [], receivers = []] = stage.peers.map((peer) => site.processesOf(peer));
  const pairs = senders.flatMap((from) => receivers.map((to) => [from, to] as const));
  for (const [from, to] of pairs) {
    if (isOneWay) links.block(to, from);
    else links.cut(from, to);
  }
  simulatorOf(stage).linksReturnAtMs.push(stage.deployment.nowMs + stage.forMs);
  await stage.rig.pass(stage.forMs);
  for (const pair of pairs) links.join(...pair);
}

async function divide(stage: Stage): Promise<void> {
  const { site } = simulatorOf(stage);
  const side = stage.peers.flatMap((peer) => site.processesOf(peer));
  site.cluster.divide(side, stage.forMs, partitionNoticedMs);
  await stage.rig.pass(stage.forMs);
}

/** Blocks SIP between different hosts while another part of a fault lasts. */
async function blockSip(stage: Stage, barrier: Barrier, lasting: Promise<void>): Promise<void> {
  const { barriers } = simulatorOf(stage).site.wire;
  const betweenHosts: Barrier = (from, to) =>
    hostOf(from) === hostOf(to) ? undefined : barrier(hostOf(from), hostOf(to));
  barriers.add(betweenHosts);
  await lasting;
  barriers.delete(betweenHosts);
}

function setClock(stage: Stage, aheadMs: number): void {
  const { site } = simulatorOf(stage);
  const { clocksAheadMs } = site.cluster.peer(stage.peer).environment;
  for (const name of site.processesOf(stage.peer)) clocksAheadMs.set(name, aheadMs);
}

/** Makes the callers of every third call forget it. Their servers later miss the media, and half of them send a BYE. */
async function vanish({ rig, forMs, outage }: Stage): Promise<void> {
  const forget = (parties: readonly Party[], callId: string): void => {
    for (const { agent } of parties) if (agent instanceof StrictAgent) agent.forget(callId);
  };
  const callers = rig.parties.filter(({ role }) => role !== 'server');
  const dialogs = rig.servers
    .flatMap(({ agent }) => agent.received.filter(({ state }) => state === 'established'))
    .filter((_, at) => at % 3 === outage.fault.target % 3);
  for (const { callId } of dialogs) forget(callers, callId);
  await rig.pass(forMs);
  for (const [at, dialog] of dialogs.entries()) {
    const { callId } = dialog;
    if (at % 2 === 1) dialog.hangUp();
    else forget(rig.servers, callId);
    if (at % 2 === 1 || rig.plan.lostCalls === 'ignore') continue;
    for (const { name: instance } of rig.servers)
      rig.journal.callLosses.push({ instance, callId, atMs: rig.deployment.nowMs });
  }
}

/** Defines a fault of a media engine by the steps that begin and end it. */
function ofEngine(
  begin: (engine: SimulatedEngine) => void,
  end: (engine: SimulatedEngine) => void,
): Definition {
  return {
    strikes: 'engine',
    async inject({ rig, outage, forMs }) {
      begin(outage.engine!);
      await rig.pass(forMs);
      end(outage.engine!);
    },
  };
}

/** Defines a fault of the database by a function that switches it on and off. */
function ofDatabase(
  set: (database: SimulatedDatabase, isOn: boolean, stage: Stage) => unknown,
  strikes: Definition['strikes'] = 'cluster',
): Definition {
  return {
    strikes,
    async inject(stage) {
      const database = simulatorOf(stage).site.cluster.database!;
      set(database, true, stage);
      await stage.rig.pass(stage.forMs);
      set(database, false, stage);
    },
  };
}

const definitions = {
  /** A sidecar server keeps running. */
  kill: { strikes: 'peer', inject: killAndStart },
  /** The peer is back before gossip has declared it dead. */
  restart: { strikes: 'peer', inject: killAndStart },
  'power-cut': {
    strikes: 'host',
    async inject({ rig, deployment, peer, server, forMs }) {
      const isSidecar = server.peer === peer && rig.plan.instances === 'sidecar';
      deployment.killPeer(peer, 'host');
      if (isSidecar) deployment.killServer(server.name, 'host');
      await rig.pass(forMs);
      if (isSidecar) await deployment.startServer(server.name);
      await deployment.startPeer(peer);
    },
  },
  sigterm: {
    strikes: 'peer',
    async inject({ rig, deployment, peer, forMs, outage }) {
      await deployment.terminatePeer(peer, forMs);
      outage.stoppedMs = deployment.nowMs;
      await rig.pass(supervisorMs);
      await deployment.startPeer(peer);
    },
  },
  pause: {
    strikes: 'peer',
    async inject({ rig, deployment, peer, forMs }) {
      deployment.pausePeer(peer, forMs);
      await rig.pass(forMs);
    },
  },
  join: {
    strikes: 'cluster',
    async inject(stage) {
      const { rig, deployment } = stage;
      const known = deployment.servers.length;
      const ready = simulatorOf(stage).addPeer();
      for (const server of deployment.servers.slice(known)) rig.attach(server);
      await ready;
    },
  },
  drain: {
    strikes: 'server',
    async inject({ rig, deployment, server, forMs }) {
      await deployment.drain(server.name);
      await rig.pass(forMs);
      await deployment.enable(server.name);
    },
  },
  'server-crash': {
    strikes: 'server',
    async inject({ rig, deployment, server, forMs }) {
      deployment.killServer(server.name);
      await rig.pass(forMs);
      await deployment.startServer(server.name);
    },
  },
  'server-pause': {
    strikes: 'server',
    async inject({ rig, deployment, server, forMs }) {
      deployment.pauseServer(server.name, forMs);
      await rig.pass(forMs);
    },
  },
  'one-way-cut': { strikes: 'pair', inject: (stage) => cut(stage, true) },
  cut: { strikes: 'pair', inject: (stage) => cut(stage, false) },
  /** All peers still reach the servers and the clients. */
  partition: { strikes: 'side', inject: divide },
  'packet-loss': {
    strikes: 'cluster',
    async inject(stage) {
      const { wire } = simulatorOf(stage).site;
      wire.weather = { ...wire.weather, loss: lostPacketShare };
      await stage.rig.pass(stage.forMs);
      wire.weather = { ...wire.weather, loss: 0 };
    },
  },
  /** The frames of the shared tables are lost, repeated and reordered; see {@link Nemesis.copiesOfFrame}. */
  'bad-frames': { strikes: 'cluster', inject: ({ rig, forMs }) => rig.pass(forMs) },
  /** The reloads change a weight, and with it the ring. */
  reload: {
    strikes: 'server',
    async inject({ rig, deployment, server, forMs }) {
      await deployment.setWeight(server.name, 3);
      await rig.pass(forMs);
      await deployment.setWeight(server.name, 1);
    },
  },
  /** The new rule matches no request, so the routing keys stay the same. */
  rules: {
    strikes: 'cluster',
    async inject({ deployment, forMs }) {
      const { plan } = deployment;
      const added = `<header name="X-Key-${forMs}" return="request.X-Key-${forMs}"><exist/></header>`;
      const rules = { ...plan.rules, 'sip-rules': added + (plan.rules['sip-rules'] ?? '') };
      await deployment.setRules(ruleFile({ ...plan, rules })!);
    },
  },
  /** The host keeps running without a network, and so does its sidecar server. */
  unplug: {
    strikes: 'peer',
    async inject(stage) {
      const { site } = simulatorOf(stage);
      const barrier: Barrier = (...hosts) => (hosts.includes(stage.peer) ? 'lost' : undefined);
      site.unplugged.add(stage.peer);
      site.cluster.clock.after(sprayerMs, () => site.checkHealth());
      await blockSip(stage, barrier, divide(stage));
      site.unplugged.delete(stage.peer);
      site.cluster.clock.after(sprayerMs, () => site.checkHealth());
    },
  },
  /** The other hosts of the site reject the packets of one host, so their ports seem closed. Clients still reach it. */
  firewall: {
    strikes: 'peer',
    inject(stage) {
      const { peers, servers } = stage.deployment;
      const isInside = (host: string): boolean =>
        peers.includes(host) || servers.some(({ name }) => name === host);
      const barrier: Barrier = (...hosts) =>
        hosts.includes(stage.peer) && hosts.every(isInside) ? 'refused' : undefined;
      return blockSip(stage, barrier, divide(stage));
    },
  },
  /** All SIP between hosts is lost, while gossip and the links work. */
  'sip-outage': {
    strikes: 'cluster',
    inject: (stage) => blockSip(stage, () => 'lost', stage.rig.pass(stage.forMs)),
  },
  /** The wall clock of a peer is wrong for a while, and is then corrected in one step. */
  'clock-step': {
    strikes: 'peer',
    async inject(stage) {
      setClock(stage, stage.outage.fault.aheadMs!);
      await stage.rig.pass(stage.forMs);
      setClock(stage, 0);
    },
  },
  /** The wall clock of a peer stays wrong, also during the checks. */
  'clock-skew': {
    strikes: 'peer',
    inject(stage) {
      setClock(stage, stage.outage.fault.aheadMs!);
      return stage.rig.pass(stage.forMs);
    },
  },
  vanish: { strikes: 'cluster', inject: vanish },
  'engine-crash': ofEngine(
    (it) => it.crash('process'),
    (it) => it.start(),
  ),
  'engine-power-cut': ofEngine(
    (it) => it.crash('host'),
    (it) => it.start(),
  ),
  'engine-pause': ofEngine(
    (it) => it.standStill(),
    (it) => it.goOn(),
  ),
  'engine-slow': ofEngine(
    (it) => (it.delayMs = 700),
    (it) => (it.delayMs = 0),
  ),
  'engine-loss': ofEngine(
    (it) => (it.loss = lostPacketShare),
    (it) => (it.loss = 0),
  ),
  'engine-fragments': ofEngine(
    (it) => (it.replyBytesMax = 1_472),
    (it) => (it.replyBytesMax = Infinity),
  ),
  'engine-full': ofEngine(
    (it) => (it.portsMax = 0),
    (it) => (it.portsMax = 10_000),
  ),
  'health-page-drain': {
    strikes: 'server',
    async inject({ rig, deployment, server, forMs }) {
      deployment.setHealthPage(server.name, true);
      await rig.pass(forMs);
      deployment.setHealthPage(server.name, false);
    },
  },
  disable: {
    strikes: 'server',
    async inject(stage) {
      const { rig, deployment, server, forMs } = stage;
      await simulatorOf(stage).disable(server.name, quiesceMs);
      await rig.pass(forMs);
      await deployment.enable(server.name);
    },
  },
  /** Unlike `sigterm`, no second signal cuts the drain short, and the peer stays away for the time of the fault. */
  shutdown: {
    strikes: 'peer',
    async inject({ rig, deployment, peer, forMs, outage }) {
      await deployment.terminatePeer(peer, Infinity);
      outage.stoppedMs = deployment.nowMs;
      await rig.pass(Math.max(supervisorMs, outage.fromMs + forMs - deployment.nowMs));
      await deployment.startPeer(peer);
    },
  },
  /** Each peer gets SIGTERM as soon as the sprayer and the other peers can know that the previous one is ready again. */
  'rolling-restart': {
    strikes: 'cluster',
    async inject({ rig, deployment }) {
      for (const peer of deployment.peers) {
        await deployment.terminatePeer(peer, Infinity);
        await rig.pass(supervisorMs);
        await deployment.startPeer(peer);
        await rig.pass(sprayerMs);
      }
    },
  },
  /** A peer and its sidecar server end together, as in one container, and their host stays up. */
  'kill-both': {
    strikes: 'host',
    async inject({ rig, deployment, peer, server, forMs }) {
      deployment.killPeer(peer, 'process');
      deployment.killServer(server.name);
      await rig.pass(forMs);
      await deployment.startServer(server.name);
      await deployment.startPeer(peer);
    },
  },
  'server-power-cut': { strikes: 'server', inject: (stage) => switchOff(stage, [stage.server]) },
  'servers-off': { strikes: 'cluster', inject: (stage) => switchOff(stage, stage.rig.servers) },
  /** All servers stall, as for a database lock, and their hosts still respond. */
  'servers-pause': {
    strikes: 'cluster',
    async inject({ rig, deployment, forMs }) {
      for (const { name } of rig.servers) deployment.pauseServer(name, forMs);
      await rig.pass(forMs);
    },
  },
  /** All processes end at once, so only a database keeps anything. */
  'restart-all': {
    strikes: 'cluster',
    async inject({ rig, deployment, forMs }) {
      for (const peer of deployment.peers) deployment.killPeer(peer, 'process');
      await rig.pass(forMs);
      await Promise.all(deployment.peers.map((peer) => deployment.startPeer(peer)));
    },
  },
  'database-down': ofDatabase((it, isOn) => (it.isDown = isOn)),
  'database-full': ofDatabase((it, isOn) => (it.isFull = isOn)),
  'database-unreachable': ofDatabase(
    (it, isOn, { peer }) => it.unreachableFrom[isOn ? 'add' : 'delete'](peer),
    'peer',
  ),
  'lost-replies': ofDatabase((it, isOn) => (it.lostReplyShare = isOn ? lostReplyShare : 0)),
  'database-jitter': ofDatabase(
    (it, isOn, { forMs }) => (it.jitterMs = isOn ? jittersMs[forMs % jittersMs.length]! : 0),
  ),
  'stamp-rotation': {
    strikes: 'cluster',
    async inject(stage) {
      const { rig, deployment, forMs, checkLater } = stage;
      const stepMs = forMs / (deployment.peers.length + 1);
      const refusals = await rotateStampKey(rig, () => rig.pass(stepMs));
      checkLater('wrong-state', () => refusals);
      checkLater('stamp-rejected', () => simulatorOf(stage).rejectedStamps());
    },
  },
  /** The first bans begin before all other faults, so every peer must enforce them at all times. */
  'manual-bans': {
    strikes: 'cluster',
    async inject({ rig, forMs, checkLater }) {
      const banning = new ManualBanning(rig);
      await banning.begin();
      for (let turn = 0; turn < bannedRequestCount; turn++) {
        banning.sendBannedRequest();
        await rig.pass(forMs / bannedRequestCount);
      }
      await banning.change();
      checkLater('wrong-manual-bans', () => banning.violations());
    },
  },
} satisfies Record<string, Definition>;

export type FaultKind = keyof typeof definitions;
/** The faults that only the embedded layout plays, because they move sessions. */
const sessionMoves: readonly FaultKind[] = ['disable', 'shutdown', 'rolling-restart'];
/** The faults that need either sidecar or remote servers. Only the layouts in `installed/` play them. */
const layoutFaults: readonly FaultKind[] = ['kill-both', 'server-power-cut', 'servers-off'];
/** The faults that need a database. Only the histories in `database/` play them. */
export const databaseFaults: readonly FaultKind[] = [
  'database-down',
  'database-full',
  'database-unreachable',
  'lost-replies',
  'database-jitter',
];
/** The faults that only `single-faults.test.ts` and the histories in `database/` play. */
const clusterStops: readonly FaultKind[] = ['servers-pause', 'restart-all'];
/** The procedures of an operator that `withOperations` adds to a history. */
const operations: readonly FaultKind[] = ['stamp-rotation', 'manual-bans'];
/** The faults of all layouts with servers. */
export const allKinds = (Object.keys(definitions) as FaultKind[]).filter(
  (kind) =>
    ![...sessionMoves, ...layoutFaults, ...databaseFaults, ...clusterStops, ...operations].includes(
      kind,
    ),
);
export const engineFaults = allKinds.filter((kind) => definitions[kind].strikes === 'engine');
/** The faults that divide the peers into two sides. */
export const divisions: readonly FaultKind[] = ['partition', 'unplug', 'firewall'];
/** The faults that block SIP between some hosts. */
export const sipBlocks: readonly FaultKind[] = ['unplug', 'firewall', 'sip-outage'];
/** The faults that may last for minutes or hours. */
export const longFaults: readonly FaultKind[] = ['partition', ...sipBlocks];
export const clockFaults: readonly FaultKind[] = ['clock-step', 'clock-skew'];
/** The short faults that every site can have. */
export const faultKinds = allKinds.filter(
  (kind) =>
    ![...engineFaults, ...sipBlocks, ...clockFaults, 'vanish', 'health-page-drain'].includes(kind),
);
/** The faults in which the processes of a peer end. */
export const peerEnds: readonly FaultKind[] = [
  'kill',
  'restart',
  'power-cut',
  'sigterm',
  'shutdown',
  'kill-both',
];
/** The faults in which a server loses its state. */
export const serverEnds: readonly FaultKind[] = [
  'server-crash',
  'power-cut',
  'kill-both',
  'server-power-cut',
];

/** The faults that start a peer or send it a command, which they cannot do while all peers restart. */
const needPeers: readonly FaultKind[] = [...peerEnds, 'join', 'drain', 'disable', 'restart-all'];

/** A process that never resumes is dead. */
function effectOf({ kind, forMs }: Fault): FaultKind {
  if (forMs < Infinity) return kind;
  if (kind === 'pause') return 'kill';
  return kind === 'server-pause' ? 'server-crash' : kind;
}

/** Injects the faults of a history, and records what it has done. */
export class Nemesis {
  readonly outages: Outage[] = [];
  readonly #rig: Rig;
  readonly #history: Pick<History, 'seed' | 'hostCount' | 'faults'>;
  readonly #dice: Dice;
  readonly #checks: Parameters<Stage['checkLater']>[] = [];

  constructor(rig: Rig, history: Pick<History, 'seed' | 'hostCount' | 'faults'>) {
    this.#rig = rig;
    this.#history = history;
    this.#dice = new Dice(history.seed, 'frames');
  }

  /** Resolves when all faults have ended. */
  async run(): Promise<void> {
    await Promise.all(this.#history.faults.map((fault) => this.#inject(fault)));
  }

  /** Runs the checks that the faults have added. */
  async violations(): Promise<Violation[]> {
    const found: Violation[] = [];
    for (const [kind, check] of this.#checks)
      for (const text of await check()) found.push({ kind, text });
    return found;
  }

  /** Returns the faults of these kinds that were active at some time of a period. */
  during(
    kinds: readonly FaultKind[],
    fromMs = this.#rig.deployment.nowMs,
    toMs = fromMs,
  ): Outage[] {
    return this.outages.filter(
      (it) => kinds.includes(effectOf(it.fault)) && it.fromMs <= toMs && fromMs <= it.toMs,
    );
  }

  /** Returns the delay in ms of each copy of a table frame that is to be delivered. */
  copiesOfFrame(): readonly number[] {
    if (this.during(['bad-frames']).length === 0) return [0];
    const lateMs = this.#dice.between(1, lateFrameMsMax);
    return this.#dice.pick([[], [], [0], [lateMs], [0, lateMs]]);
  }

  async #inject(fault: Fault): Promise<void> {
    const rig = this.#rig;
    const { deployment } = rig;
    const { kind, atMs, forMs, target, other } = fault;
    const { strikes, inject }: Definition = definitions[kind];
    await rig.pass(atMs);
    const [peer, server] = [deployment.peers[target]!, rig.servers[target]!];
    const isPair = strikes === 'pair' || (strikes === 'side' && this.#history.hostCount > 3);
    const pair = isPair ? [peer, deployment.peers[other]!] : [peer];
    const peers = ['server', 'engine', 'cluster'].includes(strikes) ? [] : pair;
    const engine =
      strikes === 'engine' ? deployment.engines[target % rig.plan.engineCount] : undefined;
    const hasServer = strikes === 'server' || (strikes === 'host' && server.peer === peer);
    const times = { fromMs: deployment.nowMs, stoppedMs: deployment.nowMs, toMs: Infinity };
    const outage: Outage = {
      fault,
      kind,
      peers,
      server: hasServer ? server : undefined,
      engine,
      ...times,
    };
    if (!this.#isPossible(outage)) return;
    this.outages.push(outage);
    const checkLater: Stage['checkLater'] = (...check) => void this.#checks.push(check);
    await inject({ rig, deployment, peer, peers, server, forMs, outage, checkLater });
    outage.toMs = deployment.nowMs;
  }

  /** A fault is skipped if its target is not there, or if no peer would be left to serve. */
  #isPossible({ kind, peers: [peer], server, engine }: Outage): boolean {
    if (engine !== undefined) return this.during(engineFaults).every((it) => it.engine !== engine);
    if (kind === 'restart-all') return this.during(needPeers).length === 0;
    if (this.during(['restart-all']).length > 0 && [...needPeers, 'pause'].includes(kind))
      return false;
    const serverStops = [...serverEnds, 'server-pause'] as const;
    const isServerStopped = this.during(serverStops).some((it) => it.server === server);
    if (server !== undefined && serverStops.includes(kind) && isServerStopped) return false;
    if (kind === 'join') return this.outages.every((it) => it.kind !== 'join');
    if (kind !== 'pause' && !peerEnds.includes(kind)) return true;
    // A paused peer can be killed, but it cannot act on another signal.
    const isSignal = kind === 'pause' || kind === 'sigterm' || kind === 'shutdown';
    const stopped = this.during([...peerEnds, 'pause']);
    if (stopped.some((it) => it.peers[0] === peer && (isSignal || it.kind !== 'pause')))
      return false;
    return new Set([peer, ...stopped.map((it) => it.peers[0])]).size < this.#history.hostCount;
  }
}

export function describeOutage({
  fault,
  kind,
  peers,
  server,
  engine,
  fromMs,
  toMs,
}: Outage): string {
  const names = new Set([...peers, (server ?? engine)?.name ?? '']);
  const subject = [kind, ...names].join(' ').trim();
  const error = fault.aheadMs === undefined ? '' : ` by ${fault.aheadMs} ms`;
  return `${subject}${error} from ${Math.round(fromMs)} to ${Math.round(toMs)} ms`;
}
