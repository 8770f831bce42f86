import { Counters } from '../../../base/counters.ts';
import { noDigest, type KeyDigest } from '../../../base/key-digest.ts';
import { defaultPool } from '../../../base/pool.ts';
import { NetworkSet, parseAddress } from '../../../base/network.ts';
import { ContextRoots } from '../../../proxy/http-proxy/context-root.ts';
import {
  listenerRulesOf,
  type ListenerRulesSettings,
} from '../../../proxy/http-proxy/listener-rules.ts';
import { denials, type HttpDenial } from '../../../proxy/http-proxy/access-control.ts';
import { errorResponse } from '../../../proxy/http-proxy/exchange/error-response.ts';
import type { KeyedRequest } from '../../../proxy/http-proxy/exchange/body-key-search.ts';
import { httpLimits } from '../../../protocol/http/limits.ts';
import {
  causeOf,
  cookieValues,
  parseRequestHead,
  type ReceivedRequest,
} from '../../../protocol/http/index.ts';
import type { ClusterView } from '../../../cluster/view/index.ts';
import type { HttpRemote } from '../../../proxy/http-proxy/forward.ts';
import type { Verdict } from '../../../proxy/http-proxy/link-waits.ts';
import {
  HttpPipeline,
  type HttpDecision,
  type HttpPipelineParts,
} from '../../../proxy/http-proxy/pipeline.ts';
import { cookieNamesOf, StampCookies } from '../../../proxy/http-proxy/stamp-cookies.ts';
import type { Explanation, Outcome, SeenStamp, Source } from './explanation.ts';
import { locationOfKey, ringOf } from './key-location.ts';
import type { Surroundings } from './recording-ports.ts';
import type { SavedRequest } from './saved-request.ts';
import { explainedPool } from './seen-pool.ts';
import { whyInvalid } from './seen-session.ts';
import { forwardedLocation, forwardedRun } from './session-forwarding.ts';
import { summaryOf } from './summary.ts';
import { TracedKeys, type TracedRun } from './traced-keys.ts';
import { anyOf, preferredRing, whatIfOutcomes, widenRoundRobin } from './what-if.ts';
import type { HttpRoute } from '../../../proxy/http-proxy/route.ts';
import type { DecidingStage, StageVerdict } from '../../../proxy/http-proxy/stage.ts';

/** The state of a peer that is needed to explain an HTTP request. */
export interface HttpScene {
  readonly parts: HttpPipelineParts;
  readonly surroundings: Surroundings;
  readonly entrances: HttpListenerSettings;
  /** The name of the listener at which the request arrives, if the user has stated it. */
  readonly listener?: string | undefined;
  /** Returns the instance that issued a session id, if this peer has seen it. */
  readonly issuerOf: (question: KeyDigest) => string | undefined;
  readonly stampKeys: readonly string[];
  /** Takes the place of the peer's deciding stage. It must decide at once, and have no side effects. */
  readonly dryStage?: DecidingStage;
}

/** A request after the access rules and the deciding stage. It has an outcome if one of them has responded. */
interface Admitted {
  readonly request: ReceivedRequest;
  readonly remote: HttpRemote;
  readonly outcome?: Outcome;
}

/** Returns the client's connection with the listener's rules for a request. */
type RemoteOf = (request: ReceivedRequest) => HttpRemote;

const unknownSource: Source = { address: '', port: 0 };

/** Explains where an HTTP request would be routed and why. Returns an error message if it cannot be explained. */
export async function explainHttp(
  saved: SavedRequest,
  statedSource: Source | undefined,
  scene: HttpScene,
): Promise<Explanation | string> {
  const { parts, surroundings, entrances } = scene;
  const parsed = parseRequestHead(saved.bytes);
  if (parsed.kind === 'more') return 'the headers of the HTTP request are incomplete';
  if (parsed.kind !== 'head')
    return `a peer would reject the HTTP request with ${parsed.status}: ${causeOf(parsed) || parsed.code}`;
  const { head } = parsed;
  const body = saved.bytes.subarray(parsed.next);
  const { address, port } = statedSource ?? saved.source ?? unknownSource;
  // Each run gets its own rules, so that it finds the rate limits unused.
  const newRemote = (request: ReceivedRequest): HttpRemote | undefined =>
    syntheticRemote(entrances, { address, port }, request, scene.listener);
  const runIn = (view: ClusterView): Promise<TracedRun> =>
    run(head, body, (request) => newRemote(request)!, view, scene);
  const remote = newRemote(head);
  if (remote === undefined) return 'this peer has no HTTP listener (http.listeners)';

  const view = parts.view();
  const first = await forwardedRun(await runIn(view), surroundings);
  const { outcome, digest, keys, queried } = first;
  const explained = {
    protocol: 'http',
    request: `${head.method} ${head.target}`,
    peer: surroundings.self,
    source: { address, port, transport: remote.isTls ? 'HTTPS' : 'HTTP' },
    flow: { state: 'none' },
    stamp: seenStamp(head, keys.pool ?? defaultPool, scene),
    ...explainedPool(first, view),
    steps: keys.steps,
    ...(digest === ''
      ? {}
      : {
          key: await forwardedLocation(
            locationOfKey(digest, keys.textOf(digest), view, parts.keyOverrides),
            surroundings,
          ),
        }),
    ring: ringOf(view.ring),
    asks: queried,
    outcome,
    ...(await whatIfOutcomes(outcome, view, runIn)),
  } as const;
  return { ...explained, summary: summaryOf(explained) };
}

async function run(
  head: ReceivedRequest,
  body: Buffer,
  remoteOf: RemoteOf,
  view: ClusterView,
  scene: HttpScene,
): Promise<TracedRun> {
  const { parts, surroundings } = scene;
  const counters = new Counters();
  const { request, remote, outcome: own } = admit(head, remoteOf, scene);
  const keys = new TracedKeys(
    parts.keys(),
    remote.decided?.pool ?? new ContextRoots(parts.routing.contextRoots).of(request).pool,
  );
  if (own !== undefined) return { outcome: own, digest: noDigest, keys, queried: [] };
  const pipeline = new HttpPipeline({
    ...parts,
    counters,
    view: () => view,
    keys: () => keys,
    turn: structuredClone(parts.turn),
  });
  const { decision, isAsking } = await decide(pipeline, request, body, remote, scene);
  const queried = isAsking ? [...view.instances.keys()].filter((name) => name !== view.self) : [];
  const [basis = ''] = counters.entries().get('http_routed')?.keys() ?? [];
  const routed = decision.kind === 'route' ? decision.keyDigest : noDigest;
  const digest = basis === 'bounded-load' ? keys.lastDigest : routed;
  // The routing key would be the client's address, which is unknown, so any instance could get the request.
  if (basis === 'fallback' && remote.address === '') {
    return { outcome: anyOf(basis, preferredRing(view, digest)), digest: noDigest, keys, queried };
  }
  const fallback = (route: HttpRoute): HttpDecision | undefined =>
    pipeline.whenAllRejected(request, route);
  const verdictOf = (route: HttpRoute, instance: string): Verdict => {
    if (surroundings.isReached(instance)) return 'stay';
    return (route.isBound ? parts.linkWaits?.foresee(route, instance) : undefined) ?? 'fail-over';
  };
  const outcome = outcomeOf(decision, basis, verdictOf, fallback);
  const traced = { outcome, digest, keys, queried };
  return { ...traced, outcome: widenRoundRobin(traced, view) };
}

/** Applies the access rules and the verdict of the deciding stage, in the order of a real exchange. */
function admit(
  head: ReceivedRequest,
  remoteOf: RemoteOf,
  { parts, dryStage }: HttpScene,
): Admitted {
  const pipeline = new HttpPipeline({
    ...parts,
    counters: new Counters(),
    decidingStage: dryStage,
  });
  const received = { request: head, remote: remoteOf(head) };
  const remote = withAddress(received.remote);
  const admitted = pipeline.admit(head, remote);
  if (typeof admitted === 'object') return { ...received, outcome: deniedOutcome(admitted) };
  let verdict = undefined as StageVerdict | undefined;
  const stage = pipeline.decidingStageFor(head, remote);
  stage?.start(head, remote, pipeline.clientOf(head, remote), (given) => (verdict = given));
  if (verdict === undefined || verdict.kind === 'unchanged') return received;
  if (verdict.kind === 'denied') return { ...received, outcome: deniedOutcome(verdict) };
  if (verdict.kind !== 'changes') {
    const response =
      verdict.kind === 'response' ? verdict.response : errorResponse(verdict.status, 0);
    const { status, reason } = response.head;
    return { ...received, outcome: { kind: 'answer', status, reason } };
  }
  const { request, decided } = verdict;
  const retargeted = { ...head, target: request.target };
  const changed = { request, remote: { ...remoteOf(retargeted), decided } };
  const again = pipeline.admit(retargeted, withAddress(changed.remote), head);
  return typeof again === 'object' ? { ...changed, outcome: deniedOutcome(again) } : changed;
}

/** A request without a source counts as one from a client that no list names. */
function withAddress(remote: HttpRemote): HttpRemote {
  return { ...remote, address: remote.address || '0.0.0.0' };
}

function deniedOutcome({ reason }: HttpDenial): Outcome {
  const { status, cause } = denials[reason];
  return { kind: 'answer', status, reason: `because ${cause}` };
}

/** Runs the pipeline until its decision is final. `isAsking` shows that a real request would query the other peers. */
async function decide(
  pipeline: HttpPipeline,
  head: ReceivedRequest,
  body: Buffer,
  remote: HttpRemote,
  { surroundings, issuerOf }: HttpScene,
): Promise<{ decision: HttpDecision; isAsking: boolean }> {
  // A request that was typed by hand often has a body but no Content-Length.
  let request: KeyedRequest =
    body.length > 0 && head.framing.kind === 'none'
      ? { ...head, framing: { kind: 'chunked' } }
      : head;
  let isAsking = false;
  let decision = pipeline.decide(request, remote);
  for (let rounds = 0; rounds < httpLimits.pendingRoundsMax; rounds++) {
    if (decision.kind === 'pending') await surroundings.numberKnown(decision.number);
    else if (decision.kind === 'reading') {
      decision.add(body);
      ({ request } = decision.finish());
    } else if (decision.kind === 'asking') {
      const issuer = issuerOf(decision.question);
      if (issuer === undefined) isAsking = true;
      else pipeline.issuedIds.learn(decision.question, issuer);
    } else break;
    decision = pipeline.decide(request, remote, isAsking);
  }
  return { decision, isAsking };
}

/**
 * Converts an HTTP routing decision to the outcome that `explain` reports.
 *
 * @param fallback returns the decision to use if none of the route's candidate instances is reachable
 */
function outcomeOf(
  decision: HttpDecision,
  by: string,
  verdictOf: (route: HttpRoute, instance: string) => Verdict,
  fallback: (route: HttpRoute) => HttpDecision | undefined,
): Outcome {
  switch (decision.kind) {
    case 'route': {
      const { candidates } = decision;
      const at = candidates.findIndex((name) => verdictOf(decision, name) !== 'fail-over');
      if (at >= 0) {
        if (verdictOf(decision, candidates[at]!) === 'reject') {
          const reason = `Service Unavailable, because its session is at ${candidates[at]}, to which this peer has no link and no detour`;
          return { kind: 'answer', status: 503, reason };
        }
        return {
          kind: 'instance',
          instance: candidates[at]!,
          by: decision.spilledFrom === undefined ? by : 'less-loaded',
          passedOver: candidates.slice(0, at),
        };
      }
      const last = fallback(decision);
      return last === undefined ? badGateway : outcomeOf(last, by, verdictOf, fallback);
    }
    case 'redirect':
      return { kind: 'answer', status: decision.status, reason: `to ${decision.location}` };
    case 'denied':
      return deniedOutcome(decision);
    case 'elsewhere':
      return { kind: 'outside', host: decision.host };
    default:
      return { kind: 'answer', ...answers[decision.kind] };
  }
}

const badGateway: Outcome = { kind: 'answer', status: 502, reason: 'Bad Gateway' };

const unavailable = { status: 503, reason: 'Service Unavailable' };
const answers = {
  unavailable,
  // `explain` reports 503 for a request that still waits for a lookup after its last routing attempt.
  pending: unavailable,
  asking: unavailable,
  reading: unavailable,
  forbidden: { status: 403, reason: 'Forbidden' },
  'bad-request': { status: 400, reason: 'Bad Request' },
  'unknown-pool': { status: 404, reason: 'Not Found' },
  options: { status: 200, reason: 'OK' },
} as const;

/** Returns the stamp in the cookies of a request's pool, with the reason if it is invalid. */
function seenStamp(
  { headers }: ReceivedRequest,
  pool: string,
  { parts, stampKeys }: HttpScene,
): SeenStamp {
  const { routing, stamper } = parts;
  const cookies = headers.all('cookie');
  const held = new StampCookies(routing, stamper, new Counters(), pool).read(cookies);
  const { beroute: instance, bekey: digest = noDigest, isForged } = held;
  if (instance !== undefined) return { state: 'valid', instance, digest };
  if (!isForged) return { state: 'none' };
  const { berouteCookie } = cookieNamesOf(routing, pool);
  const [text = ''] = cookieValues(cookies, berouteCookie, httpLimits.stampCookiesMax);
  const [named = '', ...signature] = text.split(/\.(?=[^.]*\.[^.]*$|[^.]*$)/);
  return {
    state: 'invalid',
    instance: stamper.opaqueNames.reveal(named),
    why: whyInvalid(signature.join('.'), stampKeys, 'the cookie'),
  };
}

/** The part of the `http` configuration that describes how requests arrive. */
interface HttpListenerSettings {
  readonly listeners: readonly (ListenerRulesSettings & {
    readonly port: number;
    readonly tls?: unknown;
  })[];
  readonly trustedProxies: readonly string[];
}

/**
 * Reconstructs the client connection of a saved HTTP request. Among the listeners with the stated name, it uses
 * the one whose port is in the Host header, or else the first one that does not redirect to HTTPS. Returns undefined if
 * there is no listener.
 */
function syntheticRemote(
  { listeners: all, trustedProxies }: HttpListenerSettings,
  { address, port }: Source,
  request: ReceivedRequest,
  statedName: string | undefined,
): HttpRemote | undefined {
  const listeners = all.filter(({ name }) => statedName === undefined || name === statedName);
  const listener =
    listeners.find((each) => request.host.endsWith(`:${each.port}`)) ??
    listeners.find(({ redirectToHttpsPort }) => redirectToHttpsPort === undefined) ??
    listeners[0];
  if (listener === undefined) return undefined;
  const groups = parseAddress(address);
  const connection = {
    address,
    port,
    isTls: listener.tls !== undefined,
    isTrusted: groups !== undefined && new NetworkSet(trustedProxies).has(groups),
  };
  return listenerRulesOf(listener, trustedProxies, () => '')?.(connection, request) ?? connection;
}
