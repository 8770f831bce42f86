import type { Counters } from '../../../base/counters.ts';
import type { Log } from '../../../base/log.ts';
import { parseSipMessage, type SipMessage } from '../../../protocol/sip/index.ts';
import { sipTimers } from '../../../protocol/sip/limits.ts';
import type { SipProbeOptions } from '../sip-probe.ts';
import { sharedSourceLimits } from './limits.ts';
import { ProbePair, type ProbeVerdict } from './probe-pair.ts';
import { firstBranchOf, Trial, type TrialEvent, type TrialPorts } from './trial.ts';

/*
 * Decides whether the requests to one UDP server leave from the address that the peers share, or from the peer's own.
 *
 * A server responds to the source of a request, so only the shared address lets a ringing call outlive this host. However,
 * a firewall or the server may admit only the peers' own addresses. The shared one is therefore used in three steps:
 *
 * 1. The server must respond alike to an OPTIONS from each address (probe-pair.ts). That test is repeated now and then,
 *    and as soon as requests get no response.
 * 2. Many servers check the source of calls only. Until one has accepted a call from the shared address, each rejected
 *    INVITE is sent again from the own address (trial.ts). Other methods then follow in the same way.
 * 3. Afterwards requests pass unread. A 403 brings the trials back, until the server accepts a request again.
 */

/** The two sockets to a server. */
export interface SourceSockets {
  /** Whether this host has the shared address, and the server could respond to it. */
  hasSharedAddress?(): boolean;
  /** Sends a request, from the shared address if that is asked for and possible. Returns false if it was not sent. */
  deliver(message: Buffer, isShared?: boolean): boolean;
  /** Sends an OPTIONS probe if that is possible immediately, even to a server that was found unreachable. */
  probe(options: Buffer, isShared?: boolean): void;
}

export interface SourceChoiceOptions extends SipProbeOptions, Pick<TrialPorts, 'now' | 'forward'> {
  readonly peer: string;
  /** Whether this peer is in the cluster. Before that, no other peer could relay the response to a probe. */
  readonly hasJoined: () => boolean;
  /** Whether a request is an emergency call, which a retry must not delay. */
  readonly isEmergency: (request: SipMessage) => boolean;
  readonly instance: string;
  readonly sockets: SourceSockets;
  readonly counters: Counters;
  readonly log: Log<'info' | 'warn'>;
}

type Verdict = ProbeVerdict | 'rejected' | 'merged';

const remedies: Readonly<Record<Exclude<Verdict, 'accepted'>, string>> = {
  silent: 'it does not respond to that address; check the firewalls in both directions',
  unanswered: 'it does not respond to OPTIONS, with which the peer tests that address',
  different: 'it responds differently to OPTIONS from there; let it admit that address',
  challenged: "it challenges OPTIONS from any address; let it identify the peers' addresses",
  rejected: 'it has rejected a request from there; let it admit that address',
  merged:
    'it has rejected a call from there, and its retries with 482; check that it admits that address',
};

const forbidden = 403;
/** The responses to an unknown source. Asterisk gives it a challenge, or the dialplan and the codecs of `anonymous`. */
const rejections: readonly number[] = [401, forbidden, 404, 407, 484, 488, 603];
/** The methods whose requests a server may admit by their source. All others are treated as a part of a call. */
const initialMethods: ReadonlySet<string> = new Set([
  'INVITE',
  'REGISTER',
  'SUBSCRIBE',
  'PUBLISH',
  'MESSAGE',
  'OPTIONS',
]);

export class SourceChoice {
  readonly #options: SourceChoiceOptions;
  readonly #probes: ProbePair;
  readonly #trialPorts: TrialPorts;
  /** The running trials, by their branch. */
  readonly #trials = new Map<string, Trial>();
  /** What the trials have shown for each method. It is `doubted` after a 403, and `merged` if a retry is impossible. */
  readonly #methods = new Map<string, 'accepted' | 'doubted' | 'merged'>();
  #verdict: Verdict | undefined;
  #judgedAtMs = 0;
  #testedAtMs = -Infinity;
  #pauseMs = 0;
  #pausedUntilMs = -Infinity;
  /** No trial begins while a retry waits, because its call might be delayed too. */
  #postponedUntilMs = -Infinity;
  /** The time of the oldest request from the shared address since the server's latest response. */
  #unansweredSinceMs = Infinity;
  /** The time of the latest tick, so that a request costs no clock call. */
  #nowMs = 0;

  constructor(options: SourceChoiceOptions) {
    const { sockets, now, forward } = options;
    this.#options = options;
    this.#probes = new ProbePair({
      ...options,
      send: (probe, isShared) => sockets.probe(probe, isShared),
      judged: (verdict) => this.#judge(verdict),
    });
    const report: TrialPorts['report'] = (event, method) => this.#report(event, method);
    this.#trialPorts = { now, forward, report, send: (request) => sockets.deliver(request) };
  }

  /** Sends a fully rewritten request. Returns false if it was not sent. */
  deliver(request: Buffer): boolean {
    const method = request.toString('latin1', 0, request.indexOf(0x20));
    const source = this.#sourceFor(method);
    const message = source === 'trial' || this.#trials.size > 0 ? parsed(request) : undefined;
    const trial = message && this.#trials.get(firstBranchOf(message));
    if (trial !== undefined) {
      trial.follow(message!);
      return true;
    }
    const isShared = source === 'trial' && message ? this.#try(message) : source === 'shared';
    if (isShared && method !== 'ACK')
      this.#unansweredSinceMs = Math.min(this.#unansweredSinceMs, this.#nowMs);
    return this.#options.sockets.deliver(request, isShared);
  }

  /** Sees each response of the server, except those to health probes. Returns true if it must not be forwarded. */
  takes(response: Buffer, status: number): boolean {
    if (this.takesOwn(response, status)) return true;
    this.#unansweredSinceMs = Infinity;
    const method = status === forbidden ? (parsed(response)?.cseqMethod ?? '') : '';
    if (this.#methods.get(method) === 'accepted') this.#methods.set(method, 'doubted');
    return false;
  }

  /** The same for a response that may come from any server. */
  takesOwn(response: Buffer, status: number): boolean {
    if (this.#probes.takes(response, status)) return true;
    const message = this.#trials.size > 0 ? parsed(response) : undefined;
    return (
      message !== undefined && this.#trials.get(firstBranchOf(message))?.takes(message) === true
    );
  }

  /** Forgets what a server has shown before it was down, because it may return with another configuration. */
  forget(): void {
    this.#methods.clear();
    this.#testedAtMs = this.#pausedUntilMs = -Infinity;
  }

  /** @param isUp whether the server passes its health checks, without which a test would show nothing */
  tick(nowMs: number, isUp: boolean): void {
    this.#nowMs = nowMs;
    for (const [branch, trial] of this.#trials) {
      if (nowMs >= trial.endAtMs) this.#trials.delete(branch);
      else trial.tick(nowMs);
    }
    if (this.#options.sockets.hasSharedAddress?.() !== true) {
      this.#verdict = undefined;
      this.#testedAtMs = -Infinity;
    } else if (isUp && nowMs >= this.#pausedUntilMs && this.#options.hasJoined()) {
      if (nowMs - this.#testedAtMs >= this.#testIntervalMs) {
        this.#testedAtMs = nowMs;
        this.#unansweredSinceMs = Infinity;
        this.#probes.begin();
      }
      this.#probes.tick();
    }
  }

  get #testIntervalMs(): number {
    const { testMs, rejectedTestMs, suspectTestMs } = sharedSourceLimits;
    if (this.#verdict === 'different' || this.#verdict === 'challenged') return rejectedTestMs;
    // A silence may have a passing cause, such as a sprayer that has yet to notice a dead host.
    if (this.#verdict === 'silent' || this.#verdict === 'unanswered')
      return Math.min(testMs, suspectTestMs + Math.max(0, this.#testedAtMs - this.#judgedAtMs));
    return this.#nowMs - this.#unansweredSinceMs >= sipTimers.t1Ms ? suspectTestMs : testMs;
  }

  #sourceFor(method: string): 'own' | 'shared' | 'trial' {
    const isInitial = initialMethods.has(method);
    const known = this.#methods.get(isInitial ? method : 'INVITE');
    if (this.#verdict !== 'accepted' || known === 'merged') return 'own';
    if (known === 'accepted') return 'shared';
    return isInitial ? 'trial' : 'own';
  }

  /** Begins a trial, and returns false if the request cannot have one. */
  #try(request: SipMessage): boolean {
    const { method, toTag } = request;
    // Only the retry of an INVITE can outwait a 482, so the other methods wait until the server has accepted a call.
    if (toTag !== undefined || (method !== 'INVITE' && !this.#methods.has('INVITE'))) return false;
    if (this.#nowMs < this.#postponedUntilMs || this.#options.isEmergency(request)) return false;
    if (this.#trials.size >= sharedSourceLimits.trialsMax) {
      this.#options.counters.count('sip_shared_source', 'trials-full');
      return false;
    }
    const statuses = this.#methods.has(method) ? [forbidden] : rejections;
    this.#trials.set(firstBranchOf(request), new Trial(request, statuses, this.#trialPorts));
    return true;
  }

  #report(event: TrialEvent, method: string): void {
    const { counters, now } = this.#options;
    if (event === 'retried') counters.count('sip_shared_source', event);
    else if (event === 'postponed') this.#postponedUntilMs = now() + sharedSourceLimits.mergeMs;
    else if (event === 'accepted' || (event === 'merged' && method !== 'INVITE'))
      this.#methods.set(method, event);
    else if (now() >= this.#pausedUntilMs) this.#pause(event);
  }

  /** The rejection may have had another cause, so the address gets a further chance. */
  #pause(verdict: 'rejected' | 'merged'): void {
    const { pauseMs, pauseMsMax } = sharedSourceLimits;
    const isRepeated = this.#pauseMs > 0 && this.#methods.size === 0;
    this.#pauseMs = isRepeated ? Math.min(2 * this.#pauseMs, pauseMsMax) : pauseMs;
    this.#methods.clear();
    this.#judge(verdict);
    this.#pausedUntilMs = this.#options.now() + this.#pauseMs;
  }

  #judge(verdict: Verdict): void {
    const { counters, log, instance, hostPort: address, now } = this.#options;
    // The silence of a server at both addresses says nothing about either.
    const isVoid = verdict === 'unanswered' && this.#verdict !== undefined;
    if (isVoid || verdict === this.#verdict || now() < this.#pausedUntilMs) return;
    this.#verdict = verdict;
    this.#judgedAtMs = now();
    counters.count('sip_shared_source', verdict);
    if (verdict === 'accepted')
      return log.info({ instance, address }, 'SIP server gets requests from sip.floating.internal');
    log.warn(
      { instance, address, reason: verdict },
      `SIP server gets no requests from sip.floating.internal, so its ringing calls are lost if this host dies: ${remedies[verdict]}`,
    );
  }
}

function parsed(bytes: Buffer): SipMessage | undefined {
  const result = parseSipMessage(bytes);
  return result.ok ? result.message : undefined;
}
