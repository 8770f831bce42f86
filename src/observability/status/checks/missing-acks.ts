import { own } from '../../../base/own-text.ts';
import { durationText } from '../../../base/time-text.ts';
import { livingPeers } from '../../../cluster/view/index.ts';
import {
  parseNameAddress,
  parseUri,
  readUri,
  type SipMessage,
  type Via,
} from '../../../protocol/sip/index.ts';
import { transactionLimits } from '../../../protocol/sip/limits.ts';
import { isOwn } from '../../../proxy/sip-proxy/arrival.ts';
import type { SipEvents } from '../../../proxy/sip-proxy/events.ts';
import { scopeOf } from '../../../proxy/sip-proxy/flows/hidden-client.ts';
import type { PipelineOptions } from '../../../proxy/sip-proxy/ports.ts';
import type { SipRequest } from '../../../proxy/sip-proxy/request.ts';
import type { Check, JudgedPeer, Recorder, Sources } from '../check.ts';
import { overviewLimits } from '../limits.ts';
import { RecentCounts } from '../recent-counts.ts';
import type { Problem } from '../shape.ts';

/*
 * Finds answered calls whose caller sends its ACK to an address that does not lead to the cluster.
 *
 * The ACK may pass another peer or bypass the cluster, so its absence at one peer proves nothing. However, a callee repeats
 * its 2xx until the ACK arrives (RFC 3261 section 13.3.1.4), and every copy returns through the ingress peer. That peer
 * therefore watches a call only from the second copy on, and an ordinary call costs one entry in a table of hashes.
 *
 * Scanners send no ACK either. The warning therefore needs a further sign: the caller is a trunk, or it is on a public
 * network and was given a private address.
 */

export const missingAckLimits = {
  /** The most calls with a repeated 2xx that one process watches. Further calls are not counted. */
  watchedMax: 4_096,
  /** The size of the table that recognizes a repeated 2xx. It must be a power of 2. */
  answersKept: 8_192,
  /** The fewest retransmissions of a 2xx whose ACK counts as missing. */
  repeatsMin: 3,
  /** The time for which a 2xx must be repeated if its ACK may take another path. Packet loss does not last so long. */
  repeatedMs: 18_000,
  /** The warning needs this many calls without an ACK, and this share of the answered calls. */
  callsMin: 5,
  ratioMin: 0.25,
  /** The number of ACKs in each tick that are examined for a public source. */
  samplesPerTick: 8,
} as const;

/** The signs that make a missing ACK a fault of the site. Calls without either count as `other`. */
const signs = ['private-address', 'trunk'] as const;
type Sign = (typeof signs)[number];

declare module '../report.ts' {
  interface PeerReport {
    /** The calls that have lately got no ACK, and the address in the Record-Route of the last one. */
    readonly missingAcks?: {
      readonly answered: number;
      readonly missing: Readonly<Partial<Record<Sign, number>>>;
      readonly address: string;
    };
  }
}

export const missingAckCheck: Check = {
  record: (sources) => new MissingAcks(sources),
  judge: ({ peers }) => ({ problems: missingAckProblems(peers) }),
};

/** A call whose 2xx has been repeated. */
interface Watched {
  readonly sinceMs: number;
  readonly sign: Sign | 'other';
  /** The `host:port` that the cluster has put into Record-Route for the caller, or empty if there is none. */
  readonly address: string;
  repeats: number;
  repeatedAtMs: number;
}

const { timeoutMs } = transactionLimits;
const { longWindowMs, sampleMs } = overviewLimits;

class MissingAcks implements Recorder {
  readonly observers: readonly Partial<SipEvents>[] = [
    {
      responded: (response, sender, _flow, isForServer) => {
        if (response.status < 200 || response.status >= 300 || isForServer) return;
        if (response.cseqMethod === 'INVITE') this.#answered(response, sender);
      },
      delivering: (request) => {
        if (request.message.method === 'ACK') this.#acknowledged(request);
      },
    },
  ];
  readonly #sources: Sources;
  readonly #answers = new Int32Array(missingAckLimits.answersKept);
  /** The oldest call comes first. */
  readonly #watched = new Map<number, Watched>();
  readonly #recentAnswers: RecentCounts<'answered'>;
  readonly #recentMissing: RecentCounts<Sign>;
  #options: PipelineOptions | undefined;
  #answerCount = 0;
  #address = '';
  #samplesLeft = 0;
  /** The time at which an ACK from a public network last followed the cluster's Record-Route. */
  #reachedAtMs = -Infinity;

  constructor(sources: Sources) {
    const { counters, clock } = sources;
    this.#sources = sources;
    // A missing ACK is counted long after its answer, so the answers need a longer window.
    const answersMs = longWindowMs + timeoutMs + 2 * sampleMs;
    this.#recentAnswers = new RecentCounts(
      ['answered'],
      () => this.#answerCount,
      clock.now(),
      answersMs,
    );
    const read = (sign: Sign): number => counters.get('sip_missing_acks', sign);
    this.#recentMissing = new RecentCounts(signs, read, clock.now());
  }

  start({ options }: { readonly options: PipelineOptions }): void {
    this.#options = options;
  }

  tick(nowMs: number): void {
    this.#samplesLeft = missingAckLimits.samplesPerTick;
    for (const [invite, call] of this.#watched) {
      if (nowMs - call.sinceMs < timeoutMs) break;
      this.#watched.delete(invite);
      const isReachable =
        call.sign === 'private-address' && nowMs - this.#reachedAtMs < longWindowMs;
      const sign = isReachable ? 'other' : call.sign;
      if (!this.#lacksAck(call, sign)) continue;
      this.#sources.counters.count('sip_missing_acks', sign);
      if (sign !== 'other') this.#address = call.address;
    }
  }

  sample(nowMs: number): void {
    this.#recentAnswers.sample(nowMs);
    this.#recentMissing.sample(nowMs);
  }

  report(): ReturnType<NonNullable<Recorder['report']>> {
    const { answered = 0 } = this.#recentAnswers.increases();
    const missing = this.#recentMissing.increases();
    return { missingAcks: { answered, missing, address: this.#address } };
  }

  /** Some callees give up early. A few repeats suffice if the ACK had to pass this process, or had no way to any peer. */
  #lacksAck({ repeats, repeatedAtMs, sinceMs, address }: Watched, sign: Watched['sign']): boolean {
    if (repeats < missingAckLimits.repeatsMin) return false;
    if (repeatedAtMs - sinceMs >= missingAckLimits.repeatedMs) return true;
    const isAlone = livingPeers(this.#sources.members()).length <= 1;
    return sign === 'private-address' || (isAlone && address !== '');
  }

  #answered(response: SipMessage, sender: Via): void {
    const invite = inviteHashOf(response);
    const slot = invite & (missingAckLimits.answersKept - 1);
    const call = this.#watched.size === 0 ? undefined : this.#watched.get(invite);
    if (call !== undefined) {
      call.repeats++;
      call.repeatedAtMs = this.#sources.clock.now();
    } else if (this.#answers[slot] === invite) this.#watch(invite, response, sender);
    else {
      this.#answers[slot] = invite;
      this.#answerCount++;
    }
  }

  #acknowledged({ message, recognised, arrival }: SipRequest): void {
    if (this.#watched.size > 0) this.#watched.delete(inviteHashOf(message));
    if (this.#samplesLeft === 0 || recognised.stamp === undefined) return;
    this.#samplesLeft--;
    if (scopeOf(arrival.address) === 'public') this.#reachedAtMs = this.#sources.clock.now();
  }

  #watch(invite: number, response: SipMessage, sender: Via): void {
    const { clock, counters } = this.#sources;
    if (this.#options === undefined) return;
    if (this.#watched.size >= missingAckLimits.watchedMax)
      return counters.count('sip_missing_acks', 'not-watched');
    const nowMs = clock.now();
    const evidence = evidenceOf(response, sender, this.#options);
    this.#watched.set(invite, { sinceMs: nowMs, repeats: 1, repeatedAtMs: nowMs, ...evidence });
  }
}

/** Returns a hash that the 2xx and the ACK of an INVITE share. */
function inviteHashOf({ callIdHash, cseqNumber }: SipMessage): number {
  return (callIdHash + cseqNumber) | 0;
}

function evidenceOf(
  response: SipMessage,
  sender: Via,
  { names, trunks }: PipelineOptions,
): Pick<Watched, 'sign' | 'address'> {
  // The caller reverses the list (RFC 3261 section 12.1.2), so it reaches the cluster at the last of its entries.
  const route = response
    .headers('record-route')
    .map((value) => readUri(parseNameAddress(value)?.uri ?? ''))
    .findLast((uri) => uri !== undefined && isOwn(names, uri));
  if (route === undefined) return { sign: 'other', address: '' };
  const address = own(route.hostPort);
  const source = withoutBrackets(sender.received ?? sender.host);
  if ((trunks?.at(source).length ?? 0) > 0) return { sign: 'trunk', address };
  const host = hostOf(route.uri);
  // A caller that has dialled the private address can reach it.
  const hasDialled = hostOf(parseNameAddress(response.header('to') ?? '')?.uri ?? '') === host;
  const isOutOfReach = scopeOf(host) !== 'public' && scopeOf(source) === 'public' && !hasDialled;
  return { sign: isOutOfReach ? 'private-address' : 'other', address };
}

function hostOf(uri: string): string {
  return withoutBrackets(parseUri(uri)?.host ?? '');
}

function withoutBrackets(host: string): string {
  return host.replace(/^\[|\]$/gu, '');
}

function missingAckProblems(peers: readonly JudgedPeer[]): Problem[] {
  const rows = peers.flatMap(({ reports }) => reports.flatMap((it) => it.missingAcks ?? []));
  const countOf = ({ missing }: (typeof rows)[number]): number =>
    signs.reduce((sum, sign) => sum + (missing[sign] ?? 0), 0);
  const missing = rows.reduce((sum, row) => sum + countOf(row), 0);
  const answered = rows.reduce((sum, row) => sum + row.answered, 0);
  if (missing < Math.max(missingAckLimits.callsMin, answered * missingAckLimits.ratioMin))
    return [];
  const { address } = rows.find((row) => countOf(row) > 0)!;
  const text = `in the last ${durationText(longWindowMs)}, ${missing} answered calls got no ACK; the likely cause is a missing or wrong sip.publicAddress`;
  const advice = `Record-Route tells the callers to send the ACK to ${address}, and a call without an ACK ends after 32 s. Set sip.publicAddress, or the listener's advertise, to the address that the callers dial.`;
  return [{ severity: 'warning', kind: 'requests', subject: '', text, advice }];
}
