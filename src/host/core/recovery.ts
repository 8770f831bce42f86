import { LimitedLog } from '../../base/limited-log.ts';
import type { LostCallMode } from '../../base/lost-calls.ts';
import { Timer } from '../../base/timer.ts';
import { TokenBucket } from '../../base/token-bucket.ts';
import { poolHealth, poolSettings } from '../config/index.ts';
import { AcceptedByes } from '../../sessions/recovery/accepted-byes.ts';
import { Deadlines } from '../../sessions/recovery/duration/deadlines.ts';
import { Recording } from '../../sessions/recovery/duration/recording.ts';
import { InstanceWatch, type InstanceWatchParts } from '../../sessions/recovery/instance-watch.ts';
import { recoveryLimits } from '../../sessions/recovery/limits.ts';
import { isAtLimit } from '../../sessions/recovery/messages.ts';
import type { RecoveryParts } from '../../sessions/recovery/parts.ts';
import { ProbeResults } from '../../sessions/recovery/probe-results.ts';
import { Repairs, type Loss, type RepairParts } from '../../sessions/recovery/repairs.ts';
import { resumeStage } from '../../sessions/recovery/resume-points.ts';
import {
  keyOf,
  partyKey,
  readKey,
  SavedCalls,
  type Call,
} from '../../sessions/recovery/saved-calls.ts';
import { Saving } from '../../sessions/recovery/saving.ts';
import { ServerEdge } from '../../sessions/recovery/server-edge.ts';
import { recoveryStages } from '../../sessions/recovery/stages.ts';
import { StandIn } from '../../sessions/recovery/stand-in.ts';
import { Translations } from '../../sessions/recovery/translations.ts';
import { UnansweredCalls } from '../../sessions/recovery/unanswered-calls.ts';
import { testimonyRequest, Witness, type Senses } from '../../sessions/recovery/witness.ts';
import type { Engine } from '../../proxy/media/engine.ts';
import type { SipEvents } from '../../proxy/sip-proxy/events.ts';
import type { Pipeline } from '../../proxy/sip-proxy/pipeline.ts';
import type { StageServices } from '../../proxy/sip-proxy/ports.ts';
import type { SipRequest } from '../../proxy/sip-proxy/request.ts';
import { recoveredHeader } from '../../proxy/sip-proxy/rewrite/trusted-headers.ts';
import { hasCallDuration } from '../../proxy/sip-proxy/trunks/limits/settings.ts';
import { hash64 } from '../../protocol/sip/index.ts';
import { RepairLog } from '../../observability/status/checks/repairs.ts';
import type { ClusterNode } from './cluster-node.ts';
import { hostProbeOf } from './host-probe.ts';
import type { MediaService } from './media.ts';
import type { Feature } from '../features/feature.ts';

/** The parts that exist only once a peer has had a use for them. */
interface Running {
  readonly edge: ServerEdge;
  readonly saving: Saving;
  readonly standIn: StandIn;
}

const lossMessages: Readonly<Record<Loss, string>> = {
  crashed: 'a server has lost its calls, because it has stopped or restarted; see its log',
  closed:
    'a server has lost its calls, because its port and that of its peer are closed; check the host',
  silent: 'a server has lost its calls, because its host does not respond; check the host',
  ended: 'a server has ended a call whose BYE has reached no peer, so the peer sends that BYE',
};

/** Connects `lostCalls`, `media.recover` and `callDurationMs` to the rest of the peer. `recovery/parts.ts` has the overview. */
export class Recovery implements Feature {
  readonly services: StageServices;
  readonly observers: readonly Partial<SipEvents>[];
  readonly repairLog: RepairLog = new RepairLog();
  /** Undefined while no call can need a repair, so that the feature costs nothing. It outlasts a reload, as its calls do. */
  running: Running | undefined;
  /** The same parts, which `callDurationMs` alone creates too. */
  #created: Running | undefined;
  readonly #node: ClusterNode;
  readonly #media: MediaService;
  readonly #parts: RecoveryParts;
  readonly #senses: Senses;
  readonly #results: ProbeResults;
  readonly #witness: Witness;
  readonly #timer: Timer;
  /** The watches of the instances whose shard this peer owns. */
  readonly #watches = new Map<string, InstanceWatch>();
  readonly #deadlines: Deadlines;
  /** Undefined unless a trunk has `callDurationMs`. */
  #recording: Recording | undefined;
  #watchParts: InstanceWatchParts | undefined;
  #pipeline: Pipeline | undefined;
  #tokenCount = 0;

  constructor(node: ClusterNode, media: MediaService) {
    const { config, world, tables, view, dispatcher } = node;
    const { clock, counters } = world;
    this.#node = node;
    this.#media = media;
    this.#parts = {
      ...{ clock, counters, view, opaqueNames: node.stamper.opaqueNames },
      calls: new SavedCalls(tables, counters, clock.unixMs, (call) => this.#changed(call)),
      unanswered: new UnansweredCalls(tables, counters, node.stamper),
      acceptedByes: new AcceptedByes(tables, counters),
      translations: new Translations(tables, counters, () => this.#run()),
      modeOf: (pool) => poolSettings(config, pool)?.lostCalls ?? config.sip.lostCalls,
      movesMedia: () => config.media?.recover ?? (config.media?.engines.length ?? 0) > 0,
    };
    this.#senses = this.#createSenses();
    this.#results = new ProbeResults(node.tables, node.world.counters);
    this.#witness = new Witness(this.#senses, clock, node.instance);
    this.#timer = new Timer(clock, () => this.#step());
    this.#deadlines = this.#createDeadlines();
    this.services = {
      resumePoints: ({ events }) =>
        resumeStage(this.#parts, events, new LimitedLog(world.log, clock.now)),
      recovery: (options) =>
        this.#created &&
        recoveryStages(options, {
          ...this.#parts,
          ...this.#created,
          repairsCalls: this.running !== undefined,
          recording: () => this.#recording,
        }),
    };
    this.observers = [
      {
        sentBy: (instance, message) => this.running?.saving.sentBy(instance, message),
        missedBye: (instance, bye, isStandIn) => {
          if (isStandIn) return;
          this.running?.saving.end(instance, bye, 'party');
          this.#recording?.inDialog(bye, 'party');
        },
        delivering: (request) => this.#recording?.request(request, 'party', request.trunk?.name),
        sent: (request, _, trunk) => this.#recording?.request(request, 'server', trunk),
        responded: (response, sender, flow, isForServer) => {
          this.#recording?.responded(response, sender, flow, isForServer);
          if (isForServer) this.running?.saving.responseToServer(response);
        },
      },
    ];
    dispatcher.serve(testimonyRequest, this.#witness.testify);
  }

  start(pipeline: Pipeline): void {
    this.#pipeline = pipeline;
    this.reload();
  }

  reload(): void {
    const { sip, pools = {}, trunks } = this.#node.config;
    const isTimed = trunks.some(hasCallDuration);
    const options = isTimed ? this.#pipeline?.options : undefined;
    this.#recording =
      options && new Recording(this.#deadlines.tables, options, this.#parts.clock.unixMs);
    const modes: LostCallMode[] = Object.values(pools).flatMap((it) => it.lostCalls ?? []);
    const isSet = [sip.lostCalls, ...modes].some((mode) => mode !== 'ignore');
    if (isSet || this.#parts.movesMedia() || !this.#parts.translations.isEmpty) this.#run();
    else if (isTimed) this.#create();
  }

  stop(): void {
    this.#timer.stop();
    this.#deadlines.timer.stop();
    this.#created?.standIn.stop();
  }

  /** Takes the response to one of the peer's own requests, and returns whether it is one. */
  takesResponse(bytes: Buffer): boolean {
    return this.#created?.standIn.take(bytes) === true;
  }

  /** Describes one of the peer's own requests for the trace. */
  readonly purposeOf = ({ message, sender }: SipRequest): string => {
    const lostBy = message.header(recoveredHeader)?.split(';')[0];
    if (lostBy !== undefined) return `recovery of a call that ${lostBy} has lost`;
    const side = `in the name of ${sender ?? 'the other party'}`;
    if (isAtLimit(message)) return `hang-up after the trunk's callDurationMs, ${side}`;
    if (message.method === 'BYE') return `hang-up ${side}`;
    const party = partyKey(message, sender === undefined ? message.fromTag : message.toTag);
    const known = this.#parts.translations.get(party);
    const call = known && this.#parts.calls.get(known.stamp.beroute, keyOf(party, known));
    return `${call?.task?.cause === 'engine' ? 'audio move' : 'recovery'} ${side}`;
  };

  readonly #onOutcome: RepairParts['onOutcome'] = (call, outcome, status, newInstance) => {
    const { instance, key } = call;
    const { clock } = this.#parts;
    this.repairLog.add(instance, outcome, clock.now());
    const repair = { atMs: clock.unixMs(), outcome, instance, newInstance, status };
    this.#node.sipLogs?.observer.repaired(readKey(key).name, repair);
  };

  /** A move interrupts the audio, and can end that of SRTP, so by default a call stays at an engine that may still relay it. */
  readonly #isEngineLost = ({ state, isDead }: Engine): boolean =>
    this.#node.config.media?.recover === true ? state === 'down' : isDead;

  #run(): void {
    const pipeline = this.#pipeline;
    if (pipeline === undefined || this.running !== undefined) return;
    this.#create();
    this.running = this.#created;
    this.#timer.set(this.#parts.clock.now() + recoveryLimits.checkMs);
    pipeline.registeredFlows.tracksPhones = true;
    pipeline.reload();
  }

  #create(): void {
    const pipeline = this.#pipeline;
    if (pipeline === undefined || this.#created !== undefined) return;
    const { config, world, stamper } = this.#node;
    const seed = stamper.sign('nonce', `${config.name} ${world.epoch} ${world.random()}`);
    const saving = new Saving(this.#parts, stamper);
    const standIn = new StandIn(this.#parts, pipeline, () =>
      hash64(seed, ` ${++this.#tokenCount}`),
    );
    this.#created = {
      saving,
      standIn,
      edge: new ServerEdge(this.#parts, saving, pipeline.options),
    };
    this.#watchParts = this.#createWatchParts(standIn);
    pipeline.reload();
  }

  #changed(call: Call): void {
    if (call.byes === undefined && !call.task) return;
    this.#run();
    // The table is in the middle of a change, so the repair waits for the next step.
    this.#watchOf(call.instance)?.queue.add(call);
    this.#wake();
  }

  readonly #wake = (): void => this.#timer.noLaterThan(this.#node.world.clock.now());

  #watchOf(instance: string): InstanceWatch | undefined {
    const { tables } = this.#node;
    const isOwner = tables.owns(instance);
    if (!isOwner || this.#watchParts === undefined) return undefined;
    const watch = this.#watches.get(instance) ?? new InstanceWatch(instance, this.#watchParts);
    this.#watches.set(instance, watch);
    return watch;
  }

  #step(): void {
    const { world, tables, presence } = this.#node;
    const nowMs = world.clock.now();
    this.#timer.set(nowMs + recoveryLimits.checkMs);
    this.running?.saving.openOffers.expire();
    // The tables may be out of date after a pause.
    if (presence.own.isResuming() || presence.own.isEnding()) return;
    for (const instance of new Set([...tables.keptInstances(), ...this.#watches.keys()])) {
      const hasCalls = this.#parts.calls.has(instance) || this.#parts.unanswered.has(instance);
      const watch = hasCalls ? this.#watchOf(instance) : undefined;
      if (watch === undefined) this.#watches.delete(instance);
      else if (tables.isCaughtUp(instance)) this.#timer.noLaterThan(watch.step());
      else this.#timer.noLaterThan(nowMs + recoveryLimits.stepMs);
    }
  }

  #createDeadlines(): Deadlines {
    const node = this.#node;
    return new Deadlines({
      ...{ ...this.#parts, tables: node.tables },
      limitOf: (trunk, direction) => this.#recording?.limitOf(trunk, direction),
      tools: () => {
        if (node.life.isEnding) return undefined;
        this.#create();
        return this.#created && { ...this.#created, ...this.#watchParts! };
      },
      onDefect: (error) => this.#watchParts?.onDefect(error),
    });
  }

  #createWatchParts(standIn: StandIn): InstanceWatchParts {
    const node = this.#node;
    const { config, world, tracker, audit, stamper, presence, view } = node;
    const { callsBurst, callsPerSecond } = recoveryLimits;
    const log = new LimitedLog(world.log, world.clock.now);
    const loggedAtMs = new Map<Loss, number>();
    const { engines, changes, releases } = this.#media;
    const parts = {
      ...this.#parts,
      tracker,
      stamper,
      engines,
      changes,
      releases,
      isEngineLost: this.#isEngineLost,
    };
    return {
      ...{ ...parts, probes: audit.probes, wake: this.#wake },
      ...{ senses: this.#senses, witness: this.#witness },
      repairs: new Repairs({
        ...{ ...parts, standIn, presence, log, onOutcome: this.#onOutcome },
        onMoved: (call) => this.#watches.get(call.instance)?.engines.verifyMove(call),
        onCancelled: (instance) => this.repairLog.add(instance, 'cancelled', world.clock.now()),
      }),
      pace: new TokenBucket(callsBurst, callsPerSecond, world.clock.now()),
      links: () => world.links,
      presence,
      results: this.#results,
      probesCalls: (instance) =>
        poolHealth(config, view().instances.get(instance)?.pool).probeCalls === true,
      onDefect: (err) => {
        world.counters.count('sip_drops', 'defect');
        log.error({ err }, 'internal error while repairing a lost call; the call is left as it is');
      },
      onLoss: (instance, loss) => {
        const nowMs = world.clock.now();
        if (nowMs - (loggedAtMs.get(loss) ?? -Infinity) < recoveryLimits.giveUpMs) return;
        loggedAtMs.set(loss, nowMs);
        log.warn({ instance }, lossMessages[loss]);
      },
    };
  }

  #createSenses(): Senses {
    const { instance: own, world, tables, membership, view } = this.#node;
    const linkOf = (instance: string): string | undefined =>
      membership.members().find(({ name }) => name === instance)?.announced?.link;
    return {
      testPort: (instance) => world.sipServers?.testPort(instance),
      signsOfLife: (instance) => world.sipServers?.signsOfLife(instance),
      isPortClosed: (instance) => world.sipServers?.closedPortOf(instance) !== undefined,
      sinceClosedMs: (instance) => this.#node.tracking.sinceClosedMs(instance),
      isSidecar: (instance) => linkOf(instance) !== undefined,
      isSuspect: (instance) => {
        const health = world.sipServers?.healthOf(instance);
        const hasNoPeer =
          instance !== own && linkOf(instance) !== undefined && !world.links.isUp(instance);
        return health === 'gone' || (health !== 'up' && hasNoPeer);
      },
      probeHost: (instance, done) => {
        const written = linkOf(instance) ?? view().instances.get(instance)?.applications[0];
        hostProbeOf(world)(written ?? '', done);
      },
      declareDown: (instance) => world.sipServers?.declareDown(instance),
      ownerOf: (instance) => tables.ownersOf(instance)[0],
      downEngines: () => this.#media.engines.all.filter(this.#isEngineLost).map(({ name }) => name),
    };
  }
}
