import { dialogName } from '../../../src/protocol/sip/index.ts';
import { storeLimits } from '../../../src/sessions/store/limits.ts';
import type { Violation, ViolationKind } from '../evidence.ts';
import { databaseFaults, type Outage } from '../faults.ts';
import { keysWithGuests } from '../guests.ts';
import type { Journal, Leg, Write } from './journal.ts';
import type { AccountWorkload, PlacedCall, Request } from './workload.ts';

/* The guarantees of a database in docs/reference/guarantees.md. They hold after any faults, so no fault excuses a violation. */

export interface Evidence {
  readonly journal: Journal;
  readonly workload: AccountWorkload;
  readonly outages: readonly Outage[];
  /** The list of each routing key, as the database has it in the end. */
  readonly lists: ReadonlyMap<string, readonly string[]>;
  /** The dialogs of which no replica has survived. */
  readonly lostDialogs: ReadonlySet<string>;
}

/** The report of a violation shows the trace of its routing key. */
function violation(kind: ViolationKind, key: string, text: string): Violation {
  return { kind, text: `${key}: ${text}`, callId: key };
}

export function* check(evidence: Evidence): Generator<Violation> {
  const kept = keptWrites(evidence);
  yield* checkOwners(evidence, kept);
  yield* checkLogins(evidence);
  yield* checkReports(evidence);
  yield* checkEffects(kept);
  yield* checkAlarms(evidence, kept);
  yield* checkCharges(evidence, kept);
  yield* checkService(evidence);
}

/** Returns the writes that the database has in the end, by their entries. */
function keptWrites({ journal, lists }: Evidence): Map<string, Write> {
  const entries = new Set([...lists.values()].flat());
  return new Map(journal.writes.filter((it) => entries.has(it.entry)).map((it) => [it.entry, it]));
}

function* checkOwners({ lists }: Evidence, kept: Map<string, Write>): Generator<Violation> {
  for (const [owner, list] of lists)
    for (const { key, entry } of list.map((it) => kept.get(it)!))
      if (key !== owner)
        yield violation('write-in-other-session', key, `${entry} is in the list of ${owner}`);
}

function* checkLogins({ workload }: Evidence): Generator<Violation> {
  for (const { key, expected, seen } of workload.visitors.flatMap((it) => it.sightings)) {
    if (seen === expected) continue;
    yield expected === ''
      ? violation('former-cookie-opens', key, `a cookie without a login has opened ${seen}`)
      : violation('login-lost', key, `the cookie of ${expected} has opened "${seen}"`);
  }
}

/** Each reported list begins the final one, and has all that anybody had been told when its read began. */
function* checkReports({ journal, lists }: Evidence): Generator<Violation> {
  for (const [key, reports] of Map.groupBy(journal.reports, (it) => it.key))
    for (const { id, length, last, fromMs } of reports) {
      if (lists.get(key)![length - 1] !== last)
        yield violation('write-lost', key, `${id} has reported ${last} as number ${length}`);
      const newer = reports.find((it) => it.atMs < fromMs && it.length > length);
      if (newer !== undefined)
        yield violation('read-stale', key, `${id} has missed ${newer.last} of ${newer.id}`);
    }
}

const repetitions = {
  request: 'write-repeated',
  alarm: 'alarm-repeated',
  charge: 'charged-twice',
} as const;

function* checkEffects(kept: ReadonlyMap<string, Write>): Generator<Violation> {
  for (const [effect, [first, second]] of Map.groupBy(kept.values(), (it) => it.effect)) {
    const { kind, key, entry, cause } = first!;
    if (second !== undefined)
      yield violation(repetitions[kind], key, `${entry} and ${second.entry} are both ${effect}`);
    if (cause !== undefined && !kept.has(cause))
      yield violation('write-without-cause', key, `${entry} (${effect}) is kept without ${cause}`);
  }
}

function* checkAlarms({ journal }: Evidence, kept: Map<string, Write>): Generator<Violation> {
  const fired = new Set([...kept.values()].map((it) => it.kind === 'alarm' && it.cause));
  for (const [setter, key] of journal.alarmSetters)
    if (kept.has(setter) && !fired.has(setter))
      yield violation('alarm-missed', key, `the alarm of ${setter} has not written`);
}

/** Returns the IDs that the module gives to the dialogs in which a caller has got a 2xx. */
function answeredDialogsOf({ call }: PlacedCall): string[] {
  const { callId, dialogs } = call;
  // A strict user agent makes its Call-ID of its From tag.
  return [...dialogs.keys()].map((tag) => dialogName(callId, tag, callId.replace('call-', '')));
}

function* checkCharges(evidence: Evidence, kept: Map<string, Write>): Generator<Violation> {
  const { journal, workload, outages, lostDialogs } = evidence;
  const charged = new Set([...kept.values()].map((it) => it.kind === 'charge' && it.effect));
  const isBegun = ({ start }: Leg): boolean => start === undefined || kept.has(start);
  const owed = new Map([...journal.legs].filter(([, leg]) => isBegun(leg)));
  for (const call of workload.calls.filter(({ action }) => action !== 'free')) {
    for (const dialog of answeredDialogsOf(call)) {
      const leg = journal.legs.get(dialog) ?? call;
      if (isBegun(leg)) owed.set(dialog, leg);
      else yield violation('write-lost', call.key, `${call.id} was answered without its start`);
    }
    const charges = [...kept.values()].filter(({ callId }) => callId === call.call.callId);
    if (new Set(charges.map(({ effect }) => effect)).size > 1)
      yield violation('charged-twice', call.key, `${call.id} was charged for two dialogs`);
  }
  // A dialog has a replica, so the fault of one peer cannot lose it.
  const ofPeers = outages.filter(({ kind }) => !databaseFaults.includes(kind));
  const mayLose = ofPeers.length > 1 || ofPeers[0]?.kind === 'restart-all';
  for (const [dialog, { id, key }] of owed)
    if (!charged.has(dialog) && !(mayLose && lostDialogs.has(dialog)))
      yield violation('charge-missed', key, `${id} was not charged for ${dialog}`);
}

function* checkService(evidence: Evidence): Generator<Violation> {
  const { workload, journal } = evidence;
  const arePeersWell = hasOnlyDatabaseFaults(evidence);
  for (const request of workload.requests.filter(({ status }) => status !== 200)) {
    const { id, key, action, status, isLate } = request;
    if (isLate || (arePeersWell && action === 'free' && !mayReportWrite(request, journal)))
      yield violation('request-fails', key, `${id} (${action}) got ${status}`);
  }
  if (arePeersWell) for (const call of workload.calls) yield* checkCall(call);
}

function hasOnlyDatabaseFaults({ outages }: Evidence): boolean {
  return outages.every(({ kind }) => databaseFaults.includes(kind));
}

/** Any response may report what another handler has written to its session, until the database counts as down. */
function mayReportWrite({ key, fromMs, toMs = 0 }: Request, { writes }: Journal): boolean {
  const sinceMs = fromMs - storeLimits.downMs;
  return writes.some((it) => it.key === key && sinceMs < it.atMs && it.atMs <= toMs);
}

/** The module itself hangs up when its alarm fires, and when a transfer fails. */
function* checkCall(placed: PlacedCall): Generator<Violation> {
  const { id, key, action, call, fromMs, endedMs, alarmMs = Infinity } = placed;
  if (action === 'free' && call.status !== 200 && !(call.status === 487 && call.hasSentCancel))
    yield violation('new-call-fails', key, `${id} uses no value, and got ${call.status}`);
  const legs = [...call.dialogs.values(), ...placed.calleeLegs().filter((it) => it.wasAnswered)];
  const isUp = call.status === 200 && (action !== 'transfer' || legs.length > 1);
  for (const { endedAtMs = Infinity, endedBy, byeStatus } of isUp ? legs : []) {
    if (endedAtMs < Math.min(endedMs, fromMs + alarmMs - 1))
      yield violation('live-call-hung-up', key, `${id} ended before a party hung up`);
    if (endedBy === 'own-bye' && byeStatus !== 200)
      yield violation('bye-fails', key, `a BYE of ${id} got ${byeStatus}`);
  }
}

/** Counts what a history has done, so that a series shows how much its checks have seen. */
export function totalsOf(evidence: Evidence): Record<string, number> {
  const { journal, workload, outages, lostDialogs } = evidence;
  const kept = [...keptWrites(evidence).values()];
  const answered = workload.calls.filter(({ call }) => call.status === 200);
  const charged = new Set(kept.map(({ effect }) => effect));
  const isUncharged = (it: string): boolean => lostDialogs.has(it) && !charged.has(it);
  const lost = answered.filter(
    (it) => it.action !== 'free' && answeredDialogsOf(it).some(isUncharged),
  );
  const hasRestartedAll = outages.some(({ kind }) => kind === 'restart-all');
  const free = workload.requests.filter(
    (it) => it.action === 'free' && hasOnlyDatabaseFaults(evidence),
  );
  const faults = Object.entries(Object.groupBy(outages, ({ kind }) => `faults: ${kind}`));
  const sightings = workload.visitors.flatMap((it) => it.sightings);
  return {
    requests: workload.requests.length,
    'requests that failed': workload.requests.filter(({ status }) => status !== 200).length,
    'requests that only read': workload.requests.filter(({ action }) => action === 'read').length,
    'requests without values, with only faults of the database': free.length,
    'of those, failed behind the write of another handler': free.filter((it) => it.status !== 200)
      .length,
    'reports that were checked': journal.reports.length,
    'reports that were sent from a callback': journal.callbackCount,
    'writes that were kept': kept.length,
    'writes that were discarded': journal.writes.length - kept.length,
    'kept writes of routing keys that share a digest': kept.filter(({ key }) =>
      keysWithGuests.includes(key),
    ).length,
    'logins that were checked': sightings.filter(({ expected }) => expected !== '').length,
    'former cookies that were tried': sightings.filter(({ expected }) => expected === '').length,
    'alarms that wrote': kept.filter(({ kind }) => kind === 'alarm').length,
    calls: workload.calls.length,
    'calls that were answered': answered.length,
    'calls that lost all replicas before their charge': lost.length,
    'of those, without a restart of all peers': hasRestartedAll ? 0 : lost.length,
    'legs that were charged': kept.filter(({ kind }) => kind === 'charge').length,
    faults: outages.length,
    ...Object.fromEntries(faults.map(([name, all]) => [name, all.length])),
  };
}
