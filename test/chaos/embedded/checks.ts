import { checkAlarm } from './alarm-checks.ts';
import { finding, type Finding } from './finding.ts';
import type { Records } from './records.ts';
import type { Subscriber } from './subscriber.ts';
import type { CallOperation, Operation } from './workload.ts';

/** The longest time for which the cluster may delay a new request or call. */
const waitMsMax = 5_000;
/** Every caller gives up within seconds, and its request times out within this time. */
const ringMsMax = 45_000;

/** Returns every deviation from perfect service. `exceptions.ts` decides which of them a fault explains. */
export function* check(records: Records): Generator<Finding> {
  const { appends, reads, calls, subscribers } = records.workload;
  const readsByKey = Map.groupBy(reads, ({ key }) => key);
  for (const write of records.writes) yield* checkList(write, readsByKey.get(write.key) ?? []);
  for (const append of appends) yield* checkOrigin(append, records);
  for (const read of reads) yield* checkOwner(read, appends);
  for (const alarm of records.alarms) yield* checkAlarm(alarm, records);
  for (const subscriber of subscribers) yield* checkBroadcasts(subscriber, records);
  for (const request of [...appends, ...reads]) yield* checkResponse(request);
  for (const call of calls) {
    yield* checkSetup(call, records);
    yield* checkEnd(call, records);
  }
}

function* checkOrigin(request: Operation, records: Records): Generator<Finding> {
  if (records.entriesOf(request, 'misjudged').length > 0)
    yield finding('wrong-origin', request, 'had the wrong value of isInternal');
}

function* checkOwner(
  { id, key, body = '' }: Operation,
  appends: readonly Operation[],
): Generator<Finding> {
  const list = new Set(body.split(','));
  for (const append of appends)
    if (append.key !== key && list.has(append.id))
      yield finding('write-in-other-session', append, `is in the list of ${id}`);
}

function* checkBroadcasts({ key, list }: Subscriber, records: Records): Generator<Finding> {
  const kept = records.lastListOf(key);
  for (const write of records.writes)
    if (write.status === 200 && kept.has(write.id) && !list.includes(write.id))
      yield finding('broadcast-missed', write, 'has not reached the WebSocket client', key);
}

function checkList(append: Operation, reads: readonly Operation[]): Finding[] {
  const { id, key, status, toMs } = append;
  for (const read of reads.filter((it) => it.status === 200)) {
    const count = read.body!.split(',').filter((it) => it === id).length;
    const text = `got ${status}, and is ${count} times in the list of ${read.id}`;
    if (count > 1) return [finding('write-repeated', append, text)];
    if (count === 0 && status === 200 && toMs < read.fromMs)
      return [finding('write-lost', append, text, key)];
  }
  return [];
}

function* checkResponse(request: Operation): Generator<Finding> {
  const { action, status, fromMs, toMs, beforeMs, afterMs } = request;
  const text = `got ${status} after ${Math.round(toMs - fromMs)} ms`;
  if (status !== 200)
    yield finding(action === 'read' ? 'read-fails' : 'request-fails', request, text);
  else if (toMs - fromMs - beforeMs - afterMs > waitMsMax)
    yield finding('request-waits', request, text);
}

function* checkSetup(call: CallOperation, records: Records): Generator<Finding> {
  const { status, fromMs, toMs, endedMs, beforeMs } = call;
  const failure = records
    .entriesOf(call, 'connected')
    .find(({ details, atMs }) => details !== '200' && atMs + 1 < endedMs);
  const rangMs = call.calleeLegs()[0]?.invite!.atMs ?? endedMs;
  if (status !== 200 && (toMs < endedMs || status !== 487))
    yield finding('new-call-fails', call, `got ${status}`);
  else if (failure) yield finding('new-call-fails', call, `was not bridged: ${failure.details}`);
  else if (rangMs - fromMs - beforeMs > waitMsMax)
    yield finding('new-call-waits', call, `did not ring for ${Math.round(rangMs - fromMs)} ms`);
  else yield* checkAnswers(call);
}

/** A caller keeps its first answer, and hangs up any further one itself (RFC 3261 section 13.2.2.4). */
function* checkAnswers(call: CallOperation): Generator<Finding> {
  const [kept, surplus] = call.call.dialogs.values();
  if ((kept?.endedAtMs ?? Infinity) < call.endedMs)
    yield finding('live-call-hung-up', call, 'ended before a party hung up');
  if ((surplus?.endedAtMs ?? Infinity) < call.endedMs)
    yield finding('answered-twice', call, 'was answered twice');
}

function* checkEnd(call: CallOperation, records: Records): Generator<Finding> {
  for (const { state, endedBy, endedAtMs, byeStatus, invite } of [
    ...call.call.dialogs.values(),
    ...call.calleeLegs(),
  ]) {
    const party = invite === undefined ? 'caller' : 'callee';
    if (state === 'ringing') yield finding('left-ringing', call, 'still rings');
    else if (state !== 'ended') yield finding('bye-missed', call, `is still up at the ${party}`);
    else if (endedBy === 'cancel' && endedAtMs! - invite!.atMs > ringMsMax)
      yield finding('rings-until-limit', call, 'rang long after its caller had given up');
    else if (endedBy === 'own-bye' && byeStatus !== 200)
      yield finding('bye-fails', call, `got ${byeStatus} for the BYE of the ${party}`);
  }
  for (const { leg } of records.entriesOf(call, 'began')) {
    const { length } = records.entriesOf(call, 'ended').filter((it) => it.leg === leg);
    if (length !== 1)
      yield finding(
        length === 0 ? 'ended-missed' : 'ended-twice',
        call,
        `had ${length} calls of ended for ${leg}`,
      );
  }
}
