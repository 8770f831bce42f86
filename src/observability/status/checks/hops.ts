import type { Counters } from '../../../base/counters.ts';
import { OldestFirstMap } from '../../../base/oldest-first-map.ts';
import { transactionName } from '../../../base/open-requests.ts';
import type { SipEvents } from '../../../proxy/sip-proxy/events.ts';
import type { SipRequest } from '../../../proxy/sip-proxy/request.ts';
import {
  hasCredentials,
  hash64,
  isChallenge,
  isStaleChallenge,
  type SipMessage,
  type Via,
} from '../../../protocol/sip/index.ts';
import type { Check, Recorder } from '../check.ts';
import { overviewLimits } from '../limits.ts';
import type { Reports } from '../reports.ts';
import type { Problem } from '../shape.ts';
import { byName, namesText } from '../words.ts';

/*
 * Finds a server whose password for hops, the calls between servers, differs from that of the others. Its health check
 * passes and its phones register, and the callers get their errors from healthy servers too. The server at fault is the
 * one that takes part in most of the rejected hops.
 */

declare module '../report.ts' {
  interface PeerReport {
    /** The results of recent calls between servers that had credentials. */
    readonly hops?: readonly HopReport[];
  }
}

export const hopLimits = {
  /** The number of calls between servers with rejected credentials, and no accepted one since, that is a problem. */
  rejectedHopsMin: 3,
  /** The size of each table of calls between servers: pending, rejected and accepted. Above it, the oldest entry is evicted. */
  hopsMax: 1_024,
  /** The time for which such a call is judged. It outlasts the failure that it explains, which is kept for `longWindowMs` and one sample. */
  hopsJudgedMs: 130_000,
  /** Older calls only show which of two servers is at fault, so that the verdict does not change as they expire. */
  hopsKeptMs: 260_000,
} as const;

export const hopCheck: Check = {
  record: ({ clock, counters }) => new HopLog(clock.now, counters),
  explain: explainFailures,
  judge: ({ reports }) => ({ problems: hopProblems(reports) }),
};

/** A hop is a call from one server of the cluster to another. */
export interface HopReport {
  readonly from: string;
  readonly to: string;
  /** The status that rejected the credentials, or {@link acceptedStatus}. */
  readonly status: number;
  /** The hash of the Request-URI. */
  readonly callee: string;
  readonly ageMs: number;
}

const acceptedStatus = 200;

type Hop = Omit<HopReport, 'ageMs'> & { readonly atMs: number };
type Table = OldestFirstMap<number | string, Hop>;

/** Records whether servers accept the credentials in the hops that enter at this process. */
class HopLog implements Recorder, Partial<SipEvents> {
  readonly observers: readonly Partial<SipEvents>[] = [this];
  /** The hops by transaction, the rejected ones by Call-ID, and the latest accepted one of each two servers. */
  readonly #pending: Table = new OldestFirstMap(hopLimits.hopsMax);
  readonly #rejected: Table = new OldestFirstMap(hopLimits.hopsMax);
  readonly #accepted: Table = new OldestFirstMap(hopLimits.hopsMax);
  readonly #now: () => number;
  readonly #counters: Counters;

  constructor(now: () => number, counters: Counters) {
    this.#now = now;
    this.#counters = counters;
  }

  delivering({ message, sender: from }: SipRequest, _: unknown, to: string): void {
    if (from === undefined || from === to || message.method !== 'INVITE') return;
    // A request with a second Via has only been proxied by the server, so its credentials are those of a phone.
    if (message.toTag !== undefined || !hasCredentials(message) || message.secondVia) return;
    const hop = { from, to, status: 0, callee: hash64(message.requestUri), atMs: this.#now() };
    this.#add(this.#pending, transactionName(message.topVia!, message.callId, 'INVITE'), hop);
  }

  responded(response: SipMessage, sender: Via): void {
    const { status } = response;
    if (this.#pending.size === 0 || status === 100 || response.cseqMethod !== 'INVITE') return;
    const name = transactionName(sender, response.callId, 'INVITE');
    const pending = this.#pending.get(name);
    this.#pending.delete(name);
    if (pending === undefined || isInconclusive(response)) return;
    const hop = { ...pending, status, atMs: this.#now() };
    if (isChallenge(status) || status === 403)
      return this.#add(this.#rejected, response.callIdHash, hop);
    // A call that succeeds after a further challenge, for example of a second realm, has not been rejected.
    this.#rejected.delete(response.callIdHash);
    this.#add(this.#accepted, `${hop.from} ${hop.to}`, { ...hop, status: acceptedStatus });
  }

  sample(nowMs: number): void {
    for (const table of [this.#pending, this.#rejected, this.#accepted])
      for (const [key, { atMs }] of table)
        if (nowMs - atMs > hopLimits.hopsKeptMs) table.delete(key);
  }

  report(nowMs: number): { hops: HopReport[] } {
    const all = [...this.#rejected.values(), ...this.#accepted.values()];
    return { hops: all.map(({ atMs, ...hop }) => ({ ...hop, ageMs: Math.round(nowMs - atMs) })) };
  }

  #add(table: Table, key: number | string, hop: Hop): void {
    table.delete(key);
    if (table.size === hopLimits.hopsMax) this.#counters.count('overview_hops', 'evicted');
    table.set(key, hop);
  }
}

/** A stale nonce says nothing about the password (RFC 7616 section 3.3). A timeout or a 5xx may precede its check. */
function isInconclusive(response: SipMessage): boolean {
  const { status } = response;
  return status === 408 || (status >= 500 && status < 600) || isStaleChallenge(response);
}

const { rejectedHopsMin, hopsJudgedMs } = hopLimits;
const { windowMs, sampleMs } = overviewLimits;
const advice =
  'Give all servers the same user name and password for calls between them, and reload the changed server. "sailring trace" lists the recent calls.';

/** Returns the suspect server, its hops with the newest first, and those of them that were recently rejected. */
function suspicionOf(reports: Reports): {
  suspect: string;
  own: HopReport[];
  rejected: HopReport[];
} {
  const all = [...reports.byProcess.values()].flatMap(({ hops = [] }) => hops);
  all.sort((one, other) => one.ageMs - other.ageMs);
  const suspect = suspectOf(all.filter(isRejected));
  const own = all.filter(({ from, to }) => from === suspect || to === suspect);
  const rejected = own.filter((hop) => isRejected(hop) && isJudged(hop));
  return { suspect, own, rejected };
}

function hopProblems(reports: Reports): Problem[] {
  const { suspect, own, rejected } = suspicionOf(reports);
  const partnerOf = ({ from, to }: HopReport): string => (from === suspect ? to : from);
  const partners = new Set(own.filter(isRejected).map(partnerOf));
  // An accepted hop shows a correction only in a direction that has failed, and for a pair only between the two.
  const directions = new Set(own.filter(isRejected).map(({ from }) => from === suspect));
  const acceptedAgeMs = own
    .filter((hop) => !isRejected(hop) && directions.has(hop.from === suspect))
    .filter((hop) => partners.size > 1 || partners.has(partnerOf(hop)))
    .reduce((least, { ageMs }) => Math.min(least, ageMs), Infinity);
  const since = rejected.filter(({ ageMs }) => ageMs < acceptedAgeMs);
  if (weightOf(since) < rejectedHopsMin) return [];
  const who =
    partners.size === 1
      ? `instances ${suspect} and ${namesText(partners)} have DIFFERENT CREDENTIALS: they`
      : `instance ${suspect} has WRONG CREDENTIALS: it and ${namesText(partners)}`;
  const text = `${who} reject each other's credentials (${since.length} calls between them, the latest with ${since[0]!.status})`;
  return [{ severity: 'critical', kind: 'instance', subject: suspect, text, advice }];
}

function suspectOf(rejected: readonly HopReport[]): string {
  const ends = rejected.flatMap((hop) => [hop.from, hop.to].map((name) => ({ ...hop, name })));
  const counts = Array.from(
    Map.groupBy(ends, ({ name }) => name),
    ([name, hops]) => ({ name, judged: hops.filter(isJudged).length, kept: hops.length }),
  );
  counts.sort((a, b) => b.judged - a.judged || b.kept - a.kept || byName(a.name, b.name));
  return counts[0]?.name ?? '';
}

function isJudged({ ageMs }: HopReport): boolean {
  return ageMs < hopsJudgedMs;
}

function isRejected({ status }: HopReport): boolean {
  return status !== acceptedStatus;
}

/** A 403 may only mean that a number is forbidden, so it counts once for each callee. */
function weightOf(rejected: readonly HopReport[]): number {
  return new Set(rejected.map((hop) => (hop.status === 403 ? hop.callee : hop))).size;
}

/** A rejected hop fails one call at the server that sent it. A 403 also counts as an error of the server that got it. */
function explainFailures(reports: Reports): void {
  const { rejected } = suspicionOf(reports);
  if (weightOf(rejected) < rejectedHopsMin) return;
  const failures = rejected.flatMap(({ from, to, status, ageMs }) =>
    (status === 403 ? [from, to] : [from]).map((name) => ({ name, ageMs })),
  );
  for (const [name, all] of Map.groupBy(failures, (it) => it.name)) {
    const calls = all.filter(({ ageMs }) => ageMs < windowMs + sampleMs).length;
    reports.of(name).explained = { calls, 'earlier-calls': all.length };
  }
}
