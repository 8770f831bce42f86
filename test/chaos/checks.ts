import type { Overview } from '../../src/observability/status/shape.ts';
import { dialogLimits } from '../../src/cluster/calls/limits.ts';
import { tableLimits } from '../../src/cluster/tables/limits.ts';
import { accountTraffic, registeredCalls } from './account-checks.ts';
import { longCalls, shortCalls } from './duration-checks.ts';
import type { Evidence, Suspect, Violation } from './evidence.ts';
import { lateFrameMsMax, peerEnds, serverEnds, type FaultKind } from './faults.ts';
import { liveCalls, lostCalls, wasTaken } from './lost-call-checks.ts';
import { anchoredMedia, refreshMedia } from './media-checks.ts';
import { legsMeet, resumedCalls, resumeTraffic } from './resume-checks.ts';
import { liveRingingCalls, lostRingingCalls } from './ringing-checks.ts';
import { phantoms, serverCalls, type ServerCall } from './server-calls.ts';
import { scriptViolations } from './service-checks.ts';
import { isRecovered, type TrackedCall } from './workload.ts';
import { topologyLeaks } from '../scenarios/invariants/topology.ts';

/*
 * The guarantees of docs/reference/guarantees.md, checked against what the parties saw. The checks make no excuses; those
 * are in `exceptions.ts`.
 */

type Violations = AsyncIterable<Violation>;

/** The time within which all peers have learned of a drain, or of the end of a call. */
const spreadMs = 2_000;
/** The time within which a party gets a response, or gives up on it (RFC 3261 section 17.1). */
const transactionMs = 33_000;
/** The time within which a count is right once it matters. */
const correctionMs = 120_000;
const newCallersPerKey = 2;

/** Runs all checks on a cluster that has been whole for ten seconds. It drains instances and ends all traffic. */
export async function* check(evidence: Evidence): Violations {
  const { rig, workload, insight } = evidence;
  yield* longCalls(evidence);
  yield* lostCalls(evidence);
  yield* lostRingingCalls(evidence);
  yield* resumedCalls(evidence);
  yield* legsMeet(evidence);
  yield* sameTables(evidence);
  yield* rightCounts(evidence, []);
  yield* rightTrunkCounts(evidence);
  yield* splitConferences(evidence);
  yield* newCallers(evidence);
  yield* connections(evidence);
  yield* webSessions(evidence);
  yield* rightBans(evidence);
  yield* registeredCalls(evidence);

  // The ring may lead new callers to their conference by chance. During a drain, only the tables can.
  const drained = busiest(evidence);
  const counted = insight.selectCounted(runningCalls(evidence), true) ?? [];
  for (const instance of drained) await rig.deployment.drain(instance);
  await rig.pass(spreadMs);
  yield* newCallers(evidence);
  yield* rightCounts(evidence, drained);
  yield* harmlessProbes(evidence, counted);

  await refreshMedia(evidence);
  await endCalls(evidence);
  yield* rightCounts(evidence, drained);
  yield* freeKeys(evidence, drained);
  await endCalls(evidence);
  const all = rig.deployment.servers.map(({ name }) => name);
  for (const instance of all) if (!drained.includes(instance)) await rig.deployment.drain(instance);
  await rig.pass(spreadMs);
  yield* rightCounts(evidence, all);
  yield* rightTrunkCounts(evidence);
  yield* drainsEnd(evidence, all);
  yield* sameTables(evidence, longestMs(evidence, ['bad-frames']));
  for (const call of workload.calls) yield* [...oneAnswer(evidence, call), ...byes(evidence, call)];
  yield* shortCalls(evidence);
  yield* liveCalls(evidence);
  yield* liveRingingCalls(evidence);
  yield* resumeTraffic(evidence);
  yield* await evidence.nemesis.violations();
  yield* bannedRequests(evidence);
  yield* scriptViolations(evidence);
  yield* accountTraffic(evidence);
  for (const [text, callId] of topologyLeaks(evidence.rig))
    yield { kind: 'topology-leaks', text, callId };
  yield* anchoredMedia(evidence);
  for (const text of rig.deployment.defects()) yield { kind: 'defect', text };
}

// --- affinity

function callsByKey(evidence: Evidence): Map<string, ServerCall[]> {
  const keyed = serverCalls(evidence).filter(({ call }) => call.key !== undefined);
  return Map.groupBy(keyed, ({ call }) => call.key!);
}

function instancesOf(calls: readonly ServerCall[], ...states: ServerCall['state'][]): string[] {
  return [...new Set(calls.filter((it) => states.includes(it.state)).map((it) => it.instance))];
}

/** Returns the calls of a routing key whose start or end the peers have missed. */
function misrecorded(evidence: Evidence, key: string, calls: readonly ServerCall[]): ServerCall[] {
  const { insight, workload, rig } = evidence;
  const instances = rig.deployment.servers.map(({ name }) => name);
  const all = [
    ...calls,
    ...phantoms(
      calls,
      workload.calls.filter((it) => it.key === key),
      instances,
    ),
  ];
  const { running = [], over = [] } = Object.groupBy(all, ({ state }) => state);
  return [
    ...(insight.selectCounted(running, false) ?? running),
    ...(insight.selectCounted(over, true) ?? over),
  ];
}

/** Returns the instances with the most running calls that have a routing key, which are half of the pool. */
function busiest(evidence: Evidence): string[] {
  const calls = [...callsByKey(evidence).values()].flat();
  const countAt = (name: string): number =>
    calls.filter(({ instance, state }) => instance === name && state === 'running').length;
  const names = evidence.rig.servers.map(({ name }) => name);
  return names.toSorted((a, b) => countAt(b) - countAt(a)).slice(0, Math.ceil(names.length / 2));
}

/** A conference is at one instance. The suspect is the latest call that began away from the running ones. */
function* splitConferences(evidence: Evidence): Iterable<Violation> {
  for (const [key, calls] of callsByKey(evidence)) {
    const instances = instancesOf(calls, 'running');
    if (instances.length < 2) continue;
    const earlierThan = ({ fromMs }: ServerCall): ServerCall[] =>
      calls.filter((it) => it.fromMs < fromMs && (it.state !== 'over' || it.toMs > fromMs));
    const strays = calls.filter((call) => {
      const earlier = earlierThan(call);
      return earlier.length > 0 && earlier.every(({ instance }) => instance !== call.instance);
    });
    const stray = strays.toSorted((a, b) => a.fromMs - b.fromMs).at(-1)!;
    const { call, fromMs: toMs } = stray;
    const fromMs = stray.isRecovered === true ? toMs - transactionMs : call.atMs;
    yield {
      kind: 'split-conference',
      text: `${key} has calls at ${instances.join(' and ')}, since ${call.callId} reached ${stray.instance}`,
      // The INVITE may have waited at its own server, while that was declared down and the other calls began.
      suspects: [...earlierThan(stray), stray].map((it) => ({
        ...it,
        fromMs: Math.max(fromMs, call.atMs),
        toMs,
      })),
      callId: call.callId,
    };
  }
}

/** Places calls, and returns the instance that answered each. */
async function* probe(
  { rig, workload }: Evidence,
  keys: readonly string[],
): AsyncGenerator<Violation, [TrackedCall, string][]> {
  const calls = keys.map((key) => workload.call(key));
  await rig.deployment.until(() => calls.every(({ call }) => call.status), transactionMs);
  const answered: [TrackedCall, string][] = [];
  for (const tracked of calls) {
    const { callId, key, call } = tracked;
    const leg = workload.legsOf(tracked).find(({ dialog }) => dialog.wasAnswered);
    if (call.status === 200) answered.push([tracked, leg!.party.name]);
    else yield { kind: 'new-call-fails', text: `${callId} to ${key} got ${call.status}`, callId };
    workload.end(tracked);
  }
  return answered;
}

/** New callers reach the running calls of their routing key, or else the registrar of their user. */
async function* newCallers(evidence: Evidence): Violations {
  const { rig, workload, nemesis } = evidence;
  if (!rig.plan.hasKeyRule) return;
  const byKey = callsByKey(evidence);
  const inUse = [...byKey.keys()].filter((key) => instancesOf(byKey.get(key)!, 'running').length);
  const registered = workload.subscribers.filter(
    ({ address, binding, isInDoubt, registeredAtMs }) =>
      !isInDoubt &&
      instancesOf(byKey.get(address.user) ?? [], 'running', 'unclear').length === 0 &&
      nemesis
        .during(serverEnds, registeredAtMs, Infinity)
        .every(({ server }) => server !== binding.registrar),
  );
  const keys = [...inUse, ...registered.map(({ address }) => address.user)];
  const answered = yield* probe(
    evidence,
    keys.flatMap((key) => Array<string>(newCallersPerKey).fill(key)),
  );
  for (const [key, callers] of Map.groupBy(answered, ([{ key }]) => key!)) {
    const calls = byKey.get(key) ?? [];
    const subscriber = registered.find(({ address }) => address.user === key);
    const homes = subscriber
      ? [subscriber.binding.registrar.name]
      : instancesOf(calls, 'running', 'unclear');
    // A paused server still accepts its copy of a REGISTER that has failed over, and then has that binding too.
    const register = evidence.rig.journal.exchanges.findLast(
      (it) => it.method === 'REGISTER' && it.message.first('to').includes(`:${key}@`),
    );
    const latest = register?.replies.findLast(({ message }) => message.status === 200)?.party;
    if (subscriber && latest && !homes.includes(latest.name)) homes.push(latest.name);
    // A user's registration may take precedence over calls that only ring.
    const user = workload.subscribers.find(({ address }) => address.user === key);
    const isAnswered = calls.some((it) => it.state !== 'over' && it.call.call.dialogs.size > 0);
    if (user && !subscriber && !isAnswered) homes.push(user.binding.registrar.name);
    const reached = [...new Set(callers.map(([, instance]) => instance))];
    if (reached.length === 1 && homes.includes(reached[0]!)) continue;
    const [call] = callers.find(([, instance]) => !homes.includes(instance)) ?? callers[0]!;
    const { callId } = call;
    const text = `${key} is at ${homes.join(' and ')}, but new callers reached ${reached.join(' and ')}`;
    const suspects: Suspect[] = misrecorded(evidence, key, calls);
    const kind = isAnswered ? 'caller-misses-conference' : 'caller-misses-ringing-call';
    if (subscriber === undefined) yield { kind, text, suspects, callId };
    else {
      const { registeredAtMs: fromMs } = subscriber;
      suspects.push({ instance: homes[0]!, fromMs, toMs: fromMs, call, method: 'REGISTER' });
      yield { kind: 'caller-misses-registrar', text, suspects, callId };
    }
  }
}

/** The old and new connections of a room are at one instance, which has the room's running calls if there are any. */
async function* connections(evidence: Evidence): Violations {
  const { rig, workload } = evidence;
  const byKey = callsByKey(evidence);
  for (const room of new Set(workload.members.map((member) => member.room))) workload.join(room);
  await rig.deployment.until(() => workload.members.every(({ instance }) => instance), spreadMs);
  for (const [room, members] of Map.groupBy(workload.members, (member) => member.room)) {
    const calls = byKey.get(String(room)) ?? [];
    const reached = [...new Set(members.map(({ instance }) => instance ?? 'no instance'))];
    const homes = instancesOf(calls, 'running', 'unclear');
    const isWithCalls = instancesOf(calls, 'running').length === 0 || homes.includes(reached[0]!);
    if (reached.length === 1 && members[0]!.instance !== undefined && isWithCalls) continue;
    yield {
      kind: 'connection-misses-room',
      text: `${room} has calls at [${homes.join()}] and connections at ${reached.join(' and ')}`,
      suspects: misrecorded(evidence, String(room), calls),
    };
  }
}

/** A browser with a session cookie stays at its instance, unless that server has lost the session. */
async function* webSessions({ workload, nemesis }: Evidence): Violations {
  for (const session of workload.sessions) {
    if ((await workload.visit(session)) === undefined)
      yield { kind: 'new-call-fails', text: 'a browser got no page' };
    const [login, ...visits] = session.visits;
    const { instance } = login!;
    // A session that has failed over may stay away or return, so only its first move is judged.
    const moved = visits.find((visit) => visit.instance !== instance);
    if (moved === undefined) continue;
    const crashes = nemesis.during(serverEnds, login!.toMs, moved.toMs);
    if (crashes.some(({ server }) => server?.name === instance)) continue;
    const text = `a session moved from ${instance} to ${moved.instance} at ${Math.round(moved.fromMs)} ms`;
    yield { kind: 'session-moved', text, suspects: [{ ...moved, instance }] };
  }
}

// --- tables and counts

/** A peer that was paused or got a late frame stores an entry late, so its copy expires that much later. */
function longestMs({ nemesis }: Evidence, kinds: readonly FaultKind[]): number {
  const delays = nemesis.during(kinds, 0, Infinity);
  return Math.max(0, ...delays.map(({ fromMs, toMs }) => toMs - fromMs));
}

async function* sameTables(
  evidence: Evidence,
  frameDelayMs = longestMs(evidence, ['bad-frames']) > 0 ? lateFrameMsMax : 0,
): Violations {
  const { rig, insight } = evidence;
  const delayMs = Math.max(frameDelayMs, longestMs(evidence, ['pause']));
  // An entry that is just expiring, or on its way, differs only until the next sweep.
  const before = new Set(insight.tableDifferences());
  if (before.size === 0) return;
  await rig.pass(tableLimits.sweepMs + tableLimits.batchMs + delayMs);
  for (const text of insight.tableDifferences())
    if (before.has(text)) yield { kind: 'tables-differ', text };
}

/**
 * No count is too low. The count of a draining instance matters, so within two minutes it is not too high either. A call
 * that was never answered cannot be asked about, and counts until Timer C has passed. So does one whose answer was lost
 * with a peer: only the 2xx names its dialog, whose tag may differ from that of the 180, so no probe can show its end.
 */
async function* rightCounts(evidence: Evidence, drained: readonly string[]): Violations {
  const { rig } = evidence;
  const startMs = rig.deployment.nowMs;
  const isTooHigh = ({ kind }: Violation): boolean => kind === 'count-too-high';
  let found = await wrongCounts(evidence, drained);
  yield* found.filter((it) => !isTooHigh(it));
  for (let pauseMs = spreadMs; found.some(isTooHigh); pauseMs *= 2) {
    const suspects = found.filter(isTooHigh).flatMap((it) => it.suspects ?? []);
    const wasAnswered = suspects.some(
      (it) => it.call!.call.dialogs.size > 0 && !wasAnswerLost(it, evidence),
    );
    const endMs = startMs + (wasAnswered ? correctionMs : dialogLimits.earlyMs + spreadMs);
    if (rig.deployment.nowMs >= endMs) break;
    await rig.pass(Math.min(pauseMs, endMs - rig.deployment.nowMs));
    found = await wrongCounts(evidence, drained);
  }
  yield* found.filter(isTooHigh);
}

/** Whether the peers have an answered call as ringing, and a peer that handled it has ended. */
function wasAnswerLost({ instance, call }: Suspect, { insight, nemesis }: Evidence): boolean {
  const { callId, atMs } = call!;
  return (
    insight.isRinging(instance, callId) === true &&
    nemesis
      .during(peerEnds, atMs, Infinity)
      .some(({ peers: [peer = ''], stoppedMs }) =>
        insight.hasHandled(peer, callId, atMs, stoppedMs),
      )
  );
}

function runningCalls(evidence: Evidence): ServerCall[] {
  return serverCalls(evidence).filter(({ state }) => state === 'running');
}

/** A drain makes the peers probe the calls of an instance. Neither a running call nor its record ends because of that. */
function* harmlessProbes(evidence: Evidence, counted: readonly ServerCall[]): Iterable<Violation> {
  const { rig, insight } = evidence;
  const running = runningCalls(evidence);
  const forgotten = insight.selectCounted(running, false) ?? [];
  for (const suspect of counted) {
    const { call, instance } = suspect;
    const { callId } = call;
    const isThis = (it: ServerCall): boolean => it.call === call && it.instance === instance;
    const isHungUp = rig.journal.exchanges.some(
      (it) => it.callId === callId && it.method === 'BYE' && it.sent !== undefined,
    );
    if (isHungUp || (running.some(isThis) && !forgotten.some(isThis))) continue;
    const text = `no party has ended ${callId} at ${instance}, but the call or its record is gone`;
    yield { kind: 'live-call-ended', text, suspects: [suspect], callId };
  }
}

/** The overviews of the first and the last peer show each instance's real calls, and no state that a fault has left. */
async function wrongCounts(evidence: Evidence, drained: readonly string[]): Promise<Violation[]> {
  const found: Violation[] = [];
  const { deployment, journal } = evidence.rig;
  for (const peer of [deployment.peers[0]!, deployment.peers.at(-1)!]) {
    const before = serverCalls(evidence);
    const { instances, problems } = await deployment.overview(peer);
    const after = serverCalls(evidence);
    const blocked = problems.filter(({ kind }) => kind === 'path');
    found.push(...blocked.map(({ text }): Violation => ({ kind: 'wrong-state', text })));
    for (const server of deployment.servers) {
      const { name } = server;
      const { state = 'missing', calls: counted } = instances.find((it) => it.name === name) ?? {};
      // Errors and delays of the last 20 s still show in the state.
      const expected = drained.includes(name) ? ['draining'] : ['up', 'slow', 'failing'];
      if (!expected.includes(state) && !journal.unhealthy.has(server))
        found.push({ kind: 'wrong-state', text: `${peer} calls ${name} ${state}` });
      const [earlier = [], later = []] = [before, after].map((all) =>
        all.filter(({ instance }) => instance === name),
      );
      const running = later.filter((it) => it.state === 'running');
      const least = Math.min(running.length, earlier.filter((it) => it.state === 'running').length);
      const most = earlier.filter((it) => it.state !== 'over').length;
      const count = counted ?? 0;
      const real = least === most ? least : `${least} to ${most}`;
      const text = `${peer} counts ${counted} calls at ${name}, which has ${real}`;
      if (least <= count && count <= most) continue;
      const isHigh = count > most;
      if (isHigh && !drained.includes(name)) continue;
      const over = [
        // A call that was recovered at the same instance is rightly counted.
        ...earlier.filter(
          (it) => it.state === 'over' && !running.some(({ call }) => call === it.call),
        ),
        ...phantoms(earlier, evidence.workload.calls, [name]),
      ];
      const candidates = isHigh ? over : running;
      const suspects = evidence.insight.selectCounted(candidates, isHigh) ?? candidates;
      const amount = isHigh ? count - most : least - count;
      found.push({ kind: isHigh ? 'count-too-high' : 'count-too-low', text, suspects, amount });
    }
  }
  return found;
}

/**
 * The trunk counts its running calls, and no call that the instances do not count. It therefore returns to zero with
 * their counts, which {@link rightCounts} checks.
 */
async function* rightTrunkCounts(evidence: Evidence): Violations {
  const { rig } = evidence;
  if (rig.plan.trunk === undefined) return;
  const isOnTrunk = ({ from, target }: TrackedCall): boolean =>
    from.role === 'gateway' || (from.role === 'server' && !('phone' in target));
  const before = await rig.deployment.overview();
  const earlier = runningCalls(evidence);
  await rig.pass(spreadMs);
  const { trunks, totals } = await rig.deployment.overview();
  const count = trunks[0]!.incoming!.calls + trunks[0]!.outgoing!.calls;
  const most = Math.max(before.totals.calls ?? 0, totals.calls ?? 0);
  if (count > most)
    yield {
      kind: 'trunk-count-leaks',
      text: `the trunk has ${count} calls, and the instances ${most}`,
    };
  const suspects = serverCalls(evidence).filter(
    ({ state, call }) =>
      state === 'running' && isOnTrunk(call) && earlier.some((it) => it.call === call),
  );
  const least = new Set(suspects.map(({ call }) => call)).size;
  const text = `the trunk counts ${count} of its ${least} calls`;
  if (count < least) yield { kind: 'count-too-low', text, suspects, amount: least - count };
}

/** Makes the callers end all calls, and then the callees end those that they still have. */
async function endCalls(evidence: Evidence): Promise<void> {
  const { rig, workload } = evidence;
  const calls = workload.calls.filter((call) => !workload.isOrphan(call));
  const isAwaiting = ({ call }: TrackedCall): boolean =>
    call.status === undefined ||
    [...call.dialogs.values()].some((it) => it.endedBy === 'own-bye' && it.byeStatus === undefined);
  const waitWhile = async (isBusy: () => boolean): Promise<void> => {
    const endMs = rig.deployment.nowMs + transactionMs;
    while (isBusy() && rig.deployment.nowMs < endMs) await rig.pass(250);
  };
  workload.stop();
  await waitWhile(() => calls.some(isAwaiting));
  const legs = workload.calls.flatMap((call) => workload.legsOf(call));
  for (const { dialog } of legs) if (dialog.state === 'established') dialog.hangUp();
  await waitWhile(() => legs.some(({ dialog }) => dialog.state === 'unacknowledged'));
  await rig.pass(spreadMs);
}

/** A routing key without calls leaves a draining instance, once the calls that were never answered have expired. */
async function* freeKeys(evidence: Evidence, drained: readonly string[]): Violations {
  const { rig, insight } = evidence;
  const byKey = callsByKey(evidence);
  const registered = evidence.workload.subscribers.map(({ address }) => address.user);
  const keys = [...byKey].flatMap(([key, calls]) => {
    const isFree = !registered.includes(key) && calls.every(({ state }) => state === 'over');
    return isFree && calls.some(({ instance }) => drained.includes(instance)) ? key : [];
  });
  const isRinging = (it: ServerCall): boolean =>
    insight.isRinging(it.instance, it.call.callId) === true;
  const ended = keys.flatMap((key) => byKey.get(key)!);
  const endMs = rig.deployment.nowMs + dialogLimits.earlyMs;
  while (rig.deployment.nowMs < endMs && ended.some(isRinging)) await rig.pass(spreadMs);
  await rig.pass(spreadMs);
  for (const [{ key }, instance] of yield* probe(evidence, keys)) {
    if (!drained.includes(instance)) continue;
    const text = `${key} has no call, but stays at the draining ${instance}`;
    const suspects = misrecorded(evidence, key!, byKey.get(key!)!);
    yield { kind: 'key-stays-at-draining', text, suspects };
  }
}

/** The condition of `sailring instance drain --wait` comes true. {@link rightCounts} has checked the number of calls. */
async function* drainsEnd({ rig }: Evidence, drained: readonly string[]): Violations {
  const { instances }: Overview = await rig.deployment.overview();
  for (const { name, calls, connections: open } of instances) {
    if (!drained.includes(name) || (calls !== null && open === 0)) continue;
    yield { kind: 'drain-never-ends', text: `${name} has ${calls} calls and ${open} connections` };
  }
}

// --- bans

/** Every process bans the guesser and the mistyped account, and the other phones of the office can register. */
async function* rightBans({ rig, workload: { office } }: Evidence): Violations {
  if (office === undefined) return;
  for (const text of await office.wrongBans()) {
    const [found = '', expected = ''] = text.split(' instead of ');
    const isSurplus = /\[(.*)\]/u
      .exec(found)![1]!
      .split(',')
      .some((ban) => !expected.includes(ban));
    const missing = [office.guesser.host!, office.mistyped.host!].filter(
      (it) => !found.includes(`${it} `),
    );
    const suspects = missing.map((instance) => ({ instance, fromMs: 0, toMs: Infinity }));
    yield {
      kind: 'wrong-bans',
      text,
      suspects,
      amount: Math.max(1, missing.length + Number(isSurplus)),
    };
  }
  const requests = office.phones.map((phone) => office.refresh(phone));
  await rig.deployment.until(() => requests.every(({ status }) => status), transactionMs);
  for (const { status } of requests.filter((it) => it.status !== 200))
    yield { kind: 'new-call-fails', text: `a REGISTER of the office got ${status}` };
}

/** At no time has a ban dropped anything but a REGISTER of the guesser or of the mistyped phone, or a request under a manual ban. */
function* bannedRequests({ rig, workload: { office }, insight }: Evidence): Iterable<Violation> {
  const culprits = [office?.guesser, office?.mistyped];
  const callIds = new Set(
    rig.journal.exchanges.flatMap(({ sent, method, callId }) =>
      method === 'REGISTER' && sent !== undefined && culprits.includes(sent.party) ? callId : [],
    ),
  );
  for (const { callId } of rig.journal.dropped) callIds.add(callId);
  for (const { method, callId } of insight.bannedRequests) {
    if (callIds.has(callId)) continue;
    yield {
      kind: 'honest-request-banned',
      text: `a ban dropped the ${method} of ${callId}`,
      callId,
    };
  }
}

// --- single calls

function* oneAnswer({ rig, workload }: Evidence, tracked: TrackedCall): Iterable<Violation> {
  const { callId, call, atMs: fromMs } = tracked;
  const legs = workload.legsOf(tracked);
  const places = legs.map(
    ({ party, dialog }) => `${party.name} (${dialog.endedBy ?? dialog.state})`,
  );
  const text = `${callId} got ${call.status}, and reached ${places.join(' and ')}`;
  const exchanges = rig.journal.exchanges.filter((it) => it.callId === callId);
  if (call.dialogs.size > 1) {
    const toMs = Math.max(...exchanges[0]!.copies.map(({ atMs }) => atMs));
    const suspects = workload.attemptsOf(tracked).map(({ party }) => ({
      instance: party.name,
      fromMs,
      toMs,
      call: tracked,
    }));
    yield { kind: 'answered-twice', text, suspects, callId };
  }
  // A server that has crashed cannot cancel its calls.
  if (workload.isOrphan(tracked)) return;
  for (const { party, dialog } of legs) {
    if (dialog.state !== 'ringing') continue;
    const request = exchanges.find(({ method }) => method === 'CANCEL') ?? exchanges[0]!;
    const { sent = exchanges[0]!.sent!, final, method } = request;
    const period = { fromMs: sent.atMs, toMs: final?.atMs ?? Infinity };
    const suspects = [{ instance: party.name, ...period, call: tracked, method }];
    yield { kind: 'left-ringing', text, suspects, callId };
  }
}

/** A BYE reaches the server of its dialog, unless that server has lost the dialog. */
function* byes(evidence: Evidence, call: TrackedCall): Iterable<Violation> {
  const { rig, nemesis, workload } = evidence;
  const { callId, from } = call;
  const exchanges = rig.journal.exchanges.filter((it) => it.callId === callId);
  for (const { method, message, sent, copies, final } of exchanges) {
    if (method !== 'BYE' || sent === undefined || sent.party.role === 'server') continue;
    const answer = exchanges[0]!.replies.find((it) => it.message.tag('to') === message.tag('to'));
    const recovered = workload
      .legsOf(call)
      .filter((leg) => isRecovered(leg) && leg.dialog.wasAnswered)
      .filter(({ dialog }) => (dialog.endedAtMs ?? Infinity) >= sent.atMs)
      .toSorted((a, b) => a.dialog.invite!.atMs - b.dialog.invite!.atMs)
      .at(-1);
    const server = recovered?.party ?? answer?.party ?? from;
    if (copies.some(({ party, isLost }) => party === server && !isLost)) continue;
    // A peer ends the leg of a recovery that the BYE has crossed, and that of a server that has returned.
    if (recovered ? recovered.dialog.bye !== undefined : wasTaken(evidence, call, server)) continue;
    const [fromMs, toMs] = [sent.atMs, final?.atMs ?? Infinity];
    const crashes = nemesis.during(serverEnds, recovered?.dialog.invite!.atMs ?? call.atMs, toMs);
    if (crashes.some((it) => it.server === server)) continue;
    // The two parties may have hung up at the same time.
    if (
      exchanges.some(
        (it) =>
          it.method === 'BYE' && it.sent?.party === server && it.sent.atMs <= (final ?? sent).atMs,
      )
    )
      continue;
    const text = `the BYE of ${callId} got ${final?.message.status} and did not reach ${server.name}`;
    const suspects = [{ instance: server.name, fromMs, toMs, call, method }];
    yield { kind: 'bye-missed', text, suspects, callId };
  }
}
