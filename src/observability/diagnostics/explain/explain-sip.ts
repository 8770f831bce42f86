import { Counters } from '../../../base/counters.ts';
import { noDigest } from '../../../base/key-digest.ts';
import {
  Edits,
  HeaderId,
  parseSipMessage,
  readRouteUri,
  routeValues,
  TransactionMemory,
  type Rejection,
  type SipMessage,
} from '../../../protocol/sip/index.ts';
import type { Arrival } from '../../../proxy/sip-proxy/arrival.ts';
import { noEvents } from '../../../proxy/sip-proxy/events.ts';
import { Pipeline } from '../../../proxy/sip-proxy/pipeline.ts';
import type { PipelineOptions, StageServices } from '../../../proxy/sip-proxy/ports.ts';
import { recognise } from '../../../proxy/sip-proxy/recognise.ts';
import type { SipRequest, TrunkRoute } from '../../../proxy/sip-proxy/request.ts';
import { applicationOf } from '../../../proxy/sip-proxy/sender.ts';
import type { Stamper } from '../../../cluster/routing/stamp.ts';
import { readReturnPath } from '../../../proxy/sip-proxy/rewrite/return-path.ts';
import {
  ReadOnlyCalls,
  ReadOnlyCounts,
  ReadOnlyMemory,
  readOnlyWindows,
} from './read-only-overlays.ts';
import {
  dryAdmission,
  explainedAccount,
  explainedUsage,
  sourceTrunk,
  withDialledTrunk,
} from './explained-trunks.ts';
import { DecisionWatch } from './decision-watch.ts';
import { DryAnchoring } from './explained-media.ts';
import type { Explanation, Outcome, Source } from './explanation.ts';
import { locationOfKey, ringOf } from './key-location.ts';
import { dryPresence, RecordingPorts, type Surroundings } from './recording-ports.ts';
import type { SavedRequest } from './saved-request.ts';
import { syntheticArrival } from './synthetic-arrival.ts';
import { seenFlow, seenStamp } from './seen-session.ts';
import { explainedPool } from './seen-pool.ts';
import { forwardedLocation, forwardedRun } from './session-forwarding.ts';
import { summaryOf } from './summary.ts';
import { TracedKeys, type TracedRun } from './traced-keys.ts';
import { whatIfOutcomes, widenRoundRobin } from './what-if.ts';
import { restored } from '../../../proxy/sip-proxy/trunks/border/restore.ts';

/** The services that a dry run may have. Its `placed` stages change nothing, and it only reads the others. */
export type DryServices = Pick<
  StageServices,
  'placed' | 'flowRegistry' | 'trunkLogins' | 'trunkAdmission'
>;

/** The options and services of a SIP pipeline without the ports through which it sends. */
export type SilentOptions = Omit<PipelineOptions, 'ports'> & DryServices;

/** The state of a peer that is needed to explain a SIP request. */
export interface SipScene {
  readonly options: SilentOptions;
  readonly surroundings: Surroundings;
  /** The name of the listener at which the request arrives, if the user has stated it. */
  readonly listener?: string | undefined;
  /** Whether the request has been expanded from a URI, and so is far shorter than a real one. */
  readonly isSynthetic?: boolean;
  /** The ids of the keys that verify stamps. */
  readonly stampKeys: readonly string[];
}

/**
 * Explains where a SIP request would be routed and why, by running the real pipeline on a read-only view of the peer's
 * state.
 *
 * @param statedSource the source address of the request; by default it is taken from the capture or the top Via
 * @returns the explanation, or an error message if the request cannot be explained
 */
export async function explainSip(
  saved: SavedRequest,
  statedSource: Source | undefined,
  scene: SipScene,
): Promise<Explanation | string> {
  const { options, stampKeys, surroundings } = scene;
  const { names, stamper, keyOverrides } = options;
  const view = options.view();
  const parsed = parseSipMessage(saved.bytes);
  if (!parsed.ok) return `the SIP request cannot be parsed: ${parsed.fault}`;
  const { message, delivered } = asSent(parsed.message, stamper);
  // A request captured at an application was sent by a peer, so the packet's source is not the client.
  const source = statedSource ?? (delivered === undefined ? saved.source : undefined);
  const arrival = syntheticArrival(message, source, names, view, options.trunks, scene.listener);
  if (typeof arrival === 'string') return arrival;

  const selected = await run(message, arrival, options, scene);
  const first = await forwardedRun(selected, surroundings);
  const anew = isRemembered(selected)
    ? await forwardedRun(await run(message, arrival, withoutMemory(options), scene), surroundings)
    : undefined;
  const latest = anew ?? first;
  const { keys, digest } = latest;
  const sender = applicationOf(message, arrival, view);
  const opened = restored(message, { ...options, counters: new Counters() });
  const recognised = recognise(opened, names, stamper);
  const dialling = { message, recognised, sender, ...first.decided, route: first.route };
  const { transport, address, port } = arrival;
  const { identified } = first;
  const explained = {
    protocol: 'sip',
    request: `${message.method} ${message.requestUri}`,
    peer: names.self,
    source: {
      address,
      port,
      transport,
      ...(sender === undefined ? sourceTrunk(message, identified, options.trunks) : { sender }),
    },
    ...(delivered === undefined ? {} : { delivered }),
    ...explainedUsage(dialling, identified, options),
    ...explainedAccount(dialling, identified, options),
    ...first.anchoring,
    flow: seenFlow(recognised),
    stamp: seenStamp(opened, recognised, stampKeys, options.stamper.opaqueNames),
    ...explainedPool(latest, view),
    steps: keys.steps,
    ...(digest === ''
      ? {}
      : {
          key: await forwardedLocation(
            locationOfKey(digest, keys.textOf(digest), view, keyOverrides),
            surroundings,
          ),
        }),
    ...(anew === undefined ? {} : { anew: anew.outcome }),
    ring: ringOf(view.ring),
    asks: first.queried,
    ...(first.overloaded === undefined ? {} : { overloaded: first.overloaded }),
    outcome: withDialledTrunk(first.outcome, dialling, options),
    ...(await whatIfOutcomes(first.outcome, view, (changed) =>
      run(message, arrival, { ...options, view: () => changed }, scene),
    )),
  } as const;
  return { ...explained, summary: summaryOf(explained) };
}

async function run(
  message: SipMessage,
  arrival: Arrival,
  options: SilentOptions,
  { surroundings, isSynthetic }: SipScene,
): Promise<
  TracedRun & {
    /** The arrival, with the trunk that the request has logged in to. */
    readonly identified: Arrival;
    readonly overloaded: string | undefined;
    readonly route: TrunkRoute | undefined;
    readonly decided: SipRequest | undefined;
    readonly anchoring: Pick<Explanation, 'media'> | undefined;
  }
> {
  const ports = new RecordingPorts(surroundings);
  const counters = new Counters();
  const keys = new TracedKeys(options.keys());
  const { memory, callCounts, callsAtServers, placed, flowRegistry, trunkAdmission } = options;
  let overloaded: string | undefined;
  // A call moves on in its route if a trunk is full or unusable.
  const fullTrunks = new Set<string>();
  let usedTrunk = '';
  let identified = arrival;
  let rejection: Rejection | undefined;
  const { engines } = surroundings;
  const media =
    engines &&
    new DryAnchoring(engines, {
      ...options,
      ports,
      counters,
      events: noEvents,
      keys: () => new TracedKeys(options.keys()),
    });
  const dryOptions: PipelineOptions = {
    ...options,
    events: {
      ...noEvents,
      rejected: (_request, own) => void (rejection = own),
      trunkUsed: (name) => void (usedTrunk = name),
      trunkIdentified: (request) => void (identified = request.arrival),
    },
    schedule: () => () => undefined,
    media,
    ports,
    presence: dryPresence(surroundings),
    peer: { ...options.peer, isRelinking: () => false },
    counters,
    keys: () => keys,
    windows: options.windows && readOnlyWindows(options.windows, (name) => (overloaded = name)),
    memory: new ReadOnlyMemory(memory),
    callsAtServers: new ReadOnlyCalls(callsAtServers),
    callCounts: new ReadOnlyCounts(callCounts),
  };
  const watch = new DecisionWatch();
  const services = {
    placed: watch.after(placed),
    flowRegistry,
    trunkLogins: readOnlyLogins(options),
    trunkAdmission: trunkAdmission && dryAdmission(trunkAdmission, (name) => fullTrunks.add(name)),
  };
  const pipeline = new Pipeline(dryOptions, services);
  pipeline.receive(message.bytes, arrival);
  await ports.settle();
  const route = watch.routeOf(
    {
      message,
      arrival,
      recognised: recognise(message, options.names, options.stamper),
      sender: applicationOf(message, arrival, options.view()),
      trunk: undefined,
      emergencyNumbers: pipeline.emergencyNumbers,
      editors: [],
      attempt: '',
    },
    { ...dryOptions, keys: () => new TracedKeys(options.keys()) },
  );
  const outcome = ports.outcome ?? unsentOutcome(counters, isSynthetic ? rejection : undefined);
  const traced = { outcome, digest: ports.digest, keys, queried: ports.queried };
  return {
    ...traced,
    outcome: widenRoundRobin(traced, options.view()),
    identified,
    decided: watch.request,
    overloaded,
    route: route && reached(route, usedTrunk, fullTrunks),
    anchoring: media?.seen && { media: media.seen },
  };
}

/**
 * Returns the outcome of a run that has sent nothing.
 *
 * @param exempt the peer's own response, if it counts although the limit on amplification has withheld it
 */
function unsentOutcome(counters: Counters, exempt: Rejection | undefined): Outcome {
  const [cause = 'unfinished'] = counters.entries().get('sip_drops')?.keys() ?? [];
  if (cause === 'amplification' && exempt !== undefined)
    return { kind: 'answer', status: exempt.status, reason: exempt.reason };
  const isQueued = counters.get('sip_admission_queue', 'waited') > 0;
  return { kind: 'drop', cause: isQueued ? 'queued' : cause };
}

function readOnlyLogins({ trunkLogins }: StageServices): StageServices['trunkLogins'] {
  return trunkLogins && { ...trunkLogins, share: () => undefined };
}

/** Advances a route to the first trunk with room, starting at the one that was used last, or else to its last trunk. */
function reached(route: TrunkRoute, used: string, full: ReadonlySet<string>): TrunkRoute {
  const { trunks } = route;
  const at = trunks.findIndex((name, index) => index >= trunks.indexOf(used) && !full.has(name));
  return { ...route, at: at < 0 ? trunks.length - 1 : at };
}

function isRemembered({ outcome }: TracedRun): boolean {
  return outcome.kind === 'instance' && outcome.by === 'memory';
}

function withoutMemory(options: SilentOptions): SilentOptions {
  const callsAtServers = new ReadOnlyCalls(undefined);
  const tracked = {
    ...options.tracked,
    hasCall: () => false,
    instancesWithInvite: () => [],
    instanceOfDialog: () => undefined,
  };
  return { ...options, memory: new TransactionMemory(), callsAtServers, tracked };
}

/**
 * Removes the Via that a peer added to a request that was captured between that peer and an application. The result
 * approximates the request as the client sent it.
 */
function asSent(
  message: SipMessage,
  stamper: Stamper,
): { readonly message: SipMessage; readonly delivered?: Explanation['delivered'] } {
  const { topVia: via } = message;
  const returnPath = readReturnPath(message, stamper);
  if (via === undefined || returnPath === undefined) return { message };
  const line = message.line(HeaderId.via);
  const edits = new Edits(message);
  if (via.end < message.valueEnd(line)) edits.remove(via.start, via.end + 1);
  else edits.remove(message.lineStart(line), message.lineEnd(line));
  const parsed = parseSipMessage(edits.toBuffer());
  if (!parsed.ok) return { message };
  const to = recordedInstance(message, stamper);
  const delivered = { by: returnPath.ingressPeer, ...(to === undefined ? {} : { to }) };
  return { message: parsed.message, delivered };
}

/** Returns the instance named by the valid stamp in a delivered request's Record-Route. */
function recordedInstance(message: SipMessage, stamper: Stamper): string | undefined {
  for (const { text } of routeValues(message, HeaderId.recordRoute)) {
    const { bekey = noDigest, beroute = '', besig = '' } = readRouteUri(text) ?? {};
    if (stamper.verifyDialog({ bekey, beroute }, message.callId, besig))
      return stamper.opaqueNames.reveal(beroute);
  }
  return undefined;
}
