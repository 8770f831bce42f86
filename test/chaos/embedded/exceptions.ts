import { linkSilenceMs } from '../../../src/testing/links.ts';
import type { Hop } from '../../../src/testing/trace.ts';
import type { ViolationKind } from '../evidence.ts';
import type { FaultKind, Outage } from '../faults.ts';
import type { Finding } from './finding.ts';
import { isOnConnection, receiverOf, type Records } from './records.ts';
import type { Operation } from './workload.ts';

/* The losses that no design can prevent. Only a partition excuses a lost write. */

interface Exception {
  readonly name: string;
  readonly faults: readonly FaultKind[];
  readonly kinds: readonly ViolationKind[];
  readonly covers: (operation: Operation, outage: Outage, records: Records) => boolean;
}

const deaths: readonly FaultKind[] = ['kill', 'restart', 'power-cut'];
const failures: readonly ViolationKind[] = ['request-fails', 'new-call-fails'];
const delays: readonly ViolationKind[] = ['request-waits', 'new-call-waits'];

const hangUps: readonly ViolationKind[] = [
  'bye-fails',
  'bye-missed',
  'ended-missed',
  'rings-until-limit',
];

const ofTwoPrimaries: readonly ViolationKind[] = [
  'alarm-repeated',
  'alarm-at-former-primary',
  'deleted-alarm-fires',
  'broadcast-missed',
];

const exceptions: readonly Exception[] = [
  {
    name: 'in-stopped-process',
    faults: [...deaths, 'pause'],
    kinds: [...failures, ...delays, 'answered-twice'],
    covers: wasInStoppedProcess,
  },
  {
    /** The retransmission of a SIP request whose handler has stopped before its response runs the handler again. */
    name: 'handler-interrupted',
    faults: [...deaths, 'pause'],
    kinds: ['write-repeated'],
    covers: (operation, { peers, fromMs }, records) =>
      operation.action === 'append' &&
      operation.ingress === undefined &&
      operation.toMs > fromMs &&
      records
        .entriesOf(operation, 'wrote')
        .some(({ instance, atMs }) => peers.includes(instance) && atMs <= fromMs),
  },
  {
    /** The new primary repeats an alarm whose end it has not learned of. */
    name: 'alarm-interrupted',
    faults: [...deaths, 'pause'],
    kinds: ['alarm-repeated'],
    covers: (alarm, { peers, fromMs }, records) =>
      records
        .entriesOf(alarm, 'fired')
        .some(
          ({ instance, atMs }) =>
            peers.includes(instance) &&
            atMs <= fromMs &&
            fromMs <= atMs + alarm.beforeMs + inFlightMs,
        ),
  },
  {
    /** The report that a paused peer is dead can reach a replica just after that peer has resumed and begun a request. */
    name: 'declared-dead',
    faults: ['pause'],
    kinds: failures,
    covers: (operation, { peers, toMs }, records) =>
      records
        .entriesOf(operation, 'handles')
        .some(
          ({ instance, atMs }) =>
            peers.includes(instance) && atMs >= toMs && atMs <= toMs + healingMs,
        ),
  },
  {
    /** Nobody retransmits a request that was sent on a connection, and a client keeps its connection to a paused peer. */
    name: 'connection-lost',
    faults: [...deaths, 'pause'],
    kinds: [...failures, ...delays, ...hangUps],
    covers(operation, { peers, fromMs, toMs }, records) {
      const hops = records.hopsOf(operation);
      const isLost = (hop: Hop): boolean =>
        peers.includes(receiverOf(hop)) &&
        hop.fate !== 'refused' &&
        hop.atMs >= fromMs - inFlightMs &&
        hop.atMs <= toMs;
      return hops.some(isOnConnection) && hops.some(isLost);
    },
  },
  {
    /**
     * A connection cannot move to another peer. In the last stage of a shutdown, a new call on it gets 503, after which a
     * real client fails over (RFC 3263 section 4.3).
     */
    name: 'connection-closing',
    faults: ['shutdown', 'rolling-restart'],
    kinds: ['new-call-fails'],
    covers: (operation, _outage, records) =>
      operation.status === 503 &&
      records.hopsOf(operation).every(({ leg }) => leg === 'outside') &&
      records.hopsOf(operation).some((hop) => records.toStoppingPeer.has(hop)),
  },
  {
    /** The ingress peer must not repeat a POST whose response it has lost with a link. */
    name: 'on-broken-link',
    faults: ['cut'],
    kinds: ['request-fails'],
    covers: (operation, { peers, fromMs }, records) =>
      operation.toMs >= fromMs &&
      records
        .hopsOf(operation)
        .some(
          ({ word, from, to, atMs }) =>
            word === 'http' && atMs <= fromMs && peers.includes(from) && peers.includes(to),
        ),
  },
  {
    /** The merge keeps the list of one side if both have written it. */
    name: 'both-sides-wrote',
    faults: ['partition'],
    kinds: ['write-lost'],
    covers(operation, outage, records) {
      const sidesOf = (append: Operation): boolean[] =>
        overlaps(append, outage)
          ? records
              .entriesOf(append, 'wrote')
              .map(({ instance }) => outage.peers.includes(instance))
          : [];
      const all = records.writes.filter(({ key }) => key === operation.key).flatMap(sidesOf);
      return sidesOf(operation).some((side) => all.includes(!side));
    },
  },
  {
    /** A side that has no copy of a session begins a new list, which may replace the whole old one in the merge. */
    name: 'side-without-copy',
    faults: ['partition'],
    kinds: ['write-lost', 'broadcast-missed'],
    covers: (operation, outage, records) =>
      operation.fromMs < outage.fromMs &&
      records.writes
        .filter((it) => it.key === operation.key && overlaps(it, outage))
        .flatMap((it) => records.entriesOf(it, 'wrote'))
        .some(({ position, atMs }) => position === 1 && atMs > outage.fromMs),
  },
  {
    /** A side cannot delete an alarm of which it has no copy. */
    name: 'alarm-on-other-side',
    faults: ['partition'],
    kinds: ['deleted-alarm-fires'],
    covers(operation, outage, records) {
      const { setter, deleter } = records.alarms.find(({ id }) => id === operation.id)!;
      const writes = [setter, deleter!].flatMap((it) => records.entriesOf(it, 'wrote'));
      const sides = new Set(writes.map(({ instance }) => outage.peers.includes(instance)));
      return overlaps(deleter!, outage) && sides.size === 2;
    },
  },
  {
    name: 'no-path',
    faults: ['partition'],
    kinds: [...failures, ...delays, 'write-repeated', 'ended-twice', ...hangUps, ...ofTwoPrimaries],
    covers: (operation, outage, records) =>
      records
        .hopsOf(operation)
        .some(({ atMs }) => overlaps({ fromMs: atMs, toMs: atMs }, outage)) ||
      overlaps(operation, outage),
  },
];

/** The time in which gossip brings the end of a fault to all peers. */
const healingMs = 500;
/** The time for which a message and its immediate response may be on their way. */
const inFlightMs = 10;

function overlaps({ fromMs, toMs }: Pick<Operation, 'fromMs' | 'toMs'>, outage: Outage): boolean {
  return toMs >= outage.fromMs && fromMs <= outage.toMs + healingMs;
}

/** Whether an open request or an unbridged call was in a process when that stopped, or was sent there before anybody could notice. */
function wasInStoppedProcess(
  operation: Operation,
  { peers, fromMs, toMs }: Outage,
  records: Records,
): boolean {
  const noticedMs = Math.min(toMs, fromMs + linkSilenceMs);
  const bridgedMs =
    operation.action === 'transfer'
      ? (records.entriesOf(operation, 'connected')[0]?.atMs ?? Infinity)
      : 0;
  if (Math.max(operation.toMs, bridgedMs) < fromMs || operation.fromMs > noticedMs) return false;
  return (
    peers.includes(operation.ingress!) ||
    records
      .entriesOf(operation, 'handles')
      .some(({ instance, atMs }) => peers.includes(instance) && atMs <= fromMs) ||
    records
      .hopsOf(operation)
      .some(
        (hop) =>
          peers.includes(receiverOf(hop)) &&
          hop.atMs <= noticedMs &&
          hop.fate !== 'refused' &&
          (hop.leg !== 'outside' || isOnConnection(hop)),
      )
  );
}

/** Returns the name of the exception that covers a finding, if there is one. */
export function excuse(
  { kind, operation }: Finding,
  outages: readonly Outage[],
  records: Records,
): string | undefined {
  return exceptions.find(
    ({ kinds, faults, covers }) =>
      kinds.includes(kind) &&
      outages.some((it) => faults.includes(it.kind) && covers(operation, it, records)),
  )?.name;
}
