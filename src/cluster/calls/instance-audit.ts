import type { Clock } from '../../base/clock.ts';
import type { Counters } from '../../base/counters.ts';
import type { ProbedDialog } from '../../protocol/sip/index.ts';
import { transactionLimits } from '../../protocol/sip/limits.ts';
import { at, isAnswered, lifeMsOf, liveDialogsOf, type Call } from './call-state.ts';
import type { CallTracker } from './call-tracker.ts';
import type { DialogProbes, ProbeOutcome } from './dialog-probes.ts';
import type { Dialogs, NamedCall } from './dialogs.ts';
import { probeFor, serverRoleOf, sessionMsOf } from './lease.ts';
import { dialogLimits, probeLimits } from './limits.ts';
import type { TrunkCalls } from './trunk-calls.ts';

export interface InstanceAuditParts {
  /** Whether the server of an instance gets probes. */
  readonly isEnabled: (instance: string) => boolean;
  /** Whether such a server may get a certain probe about one of its calls. */
  readonly isHarmless: (instance: string, call: Call, probe: ProbedDialog) => boolean;
  readonly clock: Clock;
  readonly probes: DialogProbes;
  readonly tracker: CallTracker;
  readonly counters: Counters;
  readonly trunkCalls: Pick<TrunkCalls, 'isNearLimit' | 'fullTrunksOf'>;
}

/** The calls that nothing has confirmed for `unconfirmedMs` on a full trunk, or with an empty name at a full or draining instance. */
export type UnconfirmedCalls = readonly [trunk: string, calls: number];

/** The state of an instance and of the cluster at one step of an audit. */
export interface Circumstances {
  /** Whether this peer can send to the server, and that server gets probes. */
  readonly canProbe: boolean;
  /** Whether a drain waits for the calls, or the instance has reached `callsMax`. */
  readonly matters: boolean;
  /** Whether this peer has received what all other peers have seen. */
  readonly isInformed: boolean;
  /** Whether other peers may have adopted the server lately, and delivered the ACK of an answer that they had not seen. */
  readonly mayMissAcks: boolean;
  /** The time for which the cluster has been recording the refreshes of session timers. */
  readonly recordedMs: number;
  /** Whether the server's port has stayed closed for so long that no probe is going to decide. */
  readonly isStopped: boolean;
}

type Evidence = 'port-closed' | 'session-expired' | 'operator';

/** A call whose latest probe has neither confirmed nor denied it. */
interface OpenQuestion {
  readonly askedAtMs: number;
  /** Whether the server has sent a response that says nothing, so that asking again soon would not help. */
  isInconclusive: boolean;
}

/** Goes through the calls of one instance in rounds, asks about those in doubt, and ends those that are over. */
export class InstanceAudit {
  /** The result of the latest complete round. */
  unconfirmed: readonly UnconfirmedCalls[] = [];
  readonly #instance: string;
  readonly #parts: InstanceAuditParts;
  readonly #dialogs: Dialogs;
  readonly #beganAtMs: number;
  readonly #open = new Map<string, OpenQuestion>();
  /** The calls that an operator wants to be checked. They do not wait for the round. */
  readonly #requested = new Set<string>();
  /** The numbers of {@link UnconfirmedCalls} in the current round, by their trunk. */
  readonly #unconfirmedInRound = new Map<string, number>();
  #round: Iterator<NamedCall> | undefined;
  /** The calls that were last confirmed before this time are due at once. */
  #doubtedAtMs = -Infinity;
  /** The latest time at which a drain or `callsMax` depended on the calls. */
  #matteredAtMs = -Infinity;
  /** The server's return after which all calls have been confirmed, and the one that the current round may add. */
  #verifiedReturn: number | undefined;
  #roundReturn: number | undefined;

  constructor(instance: string, parts: InstanceAuditParts) {
    this.#instance = instance;
    this.#parts = parts;
    this.#beganAtMs = parts.clock.now();
    this.#dialogs = parts.tracker.of(instance);
  }

  get isEnabled(): boolean {
    return this.#parts.isEnabled(this.#instance);
  }

  /** Whether no call from before the server's latest outage still awaits its probe, or the time for that is over. */
  get isVerified(): boolean {
    const { tracker, clock } = this.#parts;
    const ownedMs = clock.now() - this.#beganAtMs;
    const waitedMs = Math.min(ownedMs, tracker.history.sinceReturnMs(this.#instance));
    const returnedUnixMs = tracker.history.returnedUnixMs(this.#instance);
    return waitedMs > probeLimits.doubtMs || this.#verifiedReturn === returnedUnixMs;
  }

  /** Makes all calls due, and keeps them in doubt for as long as a server may still confirm a call that has ended. */
  doubt(): void {
    this.#doubtedAtMs = this.#parts.clock.now();
    this.#open.clear();
  }

  /** Returns those probes about a call that the server may get, by their dialog. */
  allowedProbesOf(call: Call): Map<string, ProbedDialog> {
    const { isHarmless } = this.#parts;
    return new Map([...probesOf(call)].filter(([, it]) => isHarmless(this.#instance, call, it)));
  }

  check(name: string): void {
    this.#requested.add(name);
    this.#open.delete(name);
  }

  /** Stops counting a call. Its parties get no message. */
  end(name: string, evidence: Evidence): void {
    this.#parts.counters.count('calls_corrected', evidence);
    this.#dialogs.forget(name);
  }

  /** Continues the round. Returns whether it has ended. */
  step(circumstances: Circumstances): boolean {
    const { tracker, clock } = this.#parts;
    if (circumstances.matters) {
      // An instance may reach its limit again and again, which must not make all calls due each time.
      if (clock.now() - this.#matteredAtMs > probeLimits.doubtedSilenceMs) this.doubt();
      this.#matteredAtMs = clock.now();
    }
    if (this.#round === undefined) {
      this.#round = this.#dialogs.all();
      this.#roundReturn = tracker.history.returnedUnixMs(this.#instance);
    }
    const { callsPerStep, probesPerStep } = probeLimits;
    const { isEnabled } = this;
    let sent = 0;
    for (const name of this.#requested) {
      if (sent >= probesPerStep) break;
      this.#requested.delete(name);
      const call = this.#dialogs.get(name);
      if (call !== undefined && circumstances.canProbe) sent += this.#ask(name, call);
    }
    for (let visited = 0; visited < callsPerStep && sent < probesPerStep; visited++) {
      const next = this.#round.next();
      if (next.done === true) return this.#endRound();
      sent += this.#visit(next.value, circumstances, isEnabled);
    }
    return false;
  }

  #endRound(): true {
    this.#round = undefined;
    this.#verifiedReturn = this.#roundReturn;
    this.unconfirmed = [...this.#unconfirmedInRound];
    this.#unconfirmedInRound.clear();
    for (const name of this.#open.keys()) if (!this.#dialogs.get(name)) this.#open.delete(name);
    return true;
  }

  /** Returns the number of requests that it has caused. */
  #visit([name, call]: NamedCall, circumstances: Circumstances, isEnabled: boolean): number {
    if (!isAnswered(call)) return 0;
    // Most visits do not need the result, which takes parsing.
    const isAskable = (): boolean => isEnabled && this.allowedProbesOf(call).size > 0;
    const evidence = this.#evidenceOfEnd([name, call], circumstances, isAskable);
    if (evidence !== undefined) {
      this.end(name, evidence);
      return 0;
    }
    // A server that has really missed the ACK sends a BYE (RFC 3261 section 13.3.1.4).
    if (circumstances.mayMissAcks && lacksAck(call) && !isAskable()) this.#dialogs.renew(name);
    const silentMs = this.#dialogs.silentMs(name);
    if (silentMs > this.#parts.tracker.history.sinceReturnMs(this.#instance) && isAskable())
      this.#roundReturn = undefined;
    if (silentMs > probeLimits.unconfirmedMs) this.#countUnconfirmed(call, circumstances);
    return circumstances.canProbe && this.#isDue(name, call, silentMs) ? this.#ask(name, call) : 0;
  }

  #countUnconfirmed(call: Call, { matters }: Circumstances): void {
    for (const trunk of [...(matters ? [''] : []), ...this.#parts.trunkCalls.fullTrunksOf(call)])
      this.#unconfirmedInRound.set(trunk, (this.#unconfirmedInRound.get(trunk) ?? 0) + 1);
  }

  #isDue(name: string, call: Call, silentMs: number): boolean {
    const { doubtedSilenceMs, silenceMs, retryMs } = probeLimits;
    const silentMsMax = this.#isInDoubt(call) ? doubtedSilenceMs : silenceMs;
    const open = this.#open.get(name);
    const doubtedMs = this.#parts.clock.now() - (open?.askedAtMs ?? this.#doubtedAtMs);
    if (silentMs > Math.min(silentMsMax, doubtedMs))
      return open === undefined || doubtedMs >= (open.isInconclusive ? silentMsMax : retryMs);
    this.#open.delete(name);
    return false;
  }

  /** Returns the evidence, other than a probe, that a call has ended. */
  #evidenceOfEnd(
    [name, call]: NamedCall,
    { isInformed, isStopped, recordedMs }: Circumstances,
    isAskable: () => boolean,
  ): Evidence | undefined {
    const [lease, silentMs] = [call[at.lease], Math.min(this.#dialogs.silentMs(name), recordedMs)];
    const isLost = this.#parts.tracker.isLost(this.#instance, name, call);
    // A probe is better evidence than a closed port, and the calls of a proxy outlive its restart.
    if (isLost && (isStopped || !(isAskable() || serverRoleOf(lease) === 'proxy')))
      return 'port-closed';
    const isExpired = lease && silentMs > sessionMsOf(lease) + probeLimits.refreshGraceMs;
    return isExpired === true && isInformed ? 'session-expired' : undefined;
  }

  #isInDoubt(call: Call): boolean {
    const { clock, trunkCalls } = this.#parts;
    const sinceMs = clock.now() - Math.max(this.#doubtedAtMs, this.#matteredAtMs);
    // `isNearLimit` must run first, because it records the time at which the trunk was near its limit.
    return trunkCalls.isNearLimit(call) || sinceMs < probeLimits.doubtMs || lacksAck(call);
  }

  #ask(name: string, call: Call): number {
    const { clock, probes } = this.#parts;
    const dialogs = this.allowedProbesOf(call);
    if (dialogs.size === 0) return 0;
    const isFirst = !this.#open.has(name);
    const question = { askedAtMs: clock.now(), isInconclusive: false };
    this.#open.set(name, question);
    for (const [dialog, probe] of dialogs)
      probes.ask(this.#instance, probe, (outcome) => {
        question.isInconclusive = outcome === 'unreachable';
        // A caller accepts any CSeq number in its first request (RFC 3261 section 12.2.2). Asterisk rejects the second.
        if (question.isInconclusive && isFirst && probe.isCaller) this.#requested.add(name);
        this.#responded(name, dialog, probe.isCaller, outcome);
      });
    return dialogs.size;
  }

  #responded(name: string, dialog: string, isCaller: boolean, outcome: ProbeOutcome): void {
    const { counters } = this.#parts;
    counters.count('call_probes', outcome);
    if (outcome === 'confirmed') {
      this.#open.delete(name);
      this.#dialogs.renew(name);
    }
    if (outcome !== 'denied' || this.#dialogs.get(name) === undefined) return;
    // A caller has no dialog until the 2xx reaches it, which may take all retransmissions (RFC 3261 section 13.3.1.4).
    if (isCaller && this.#dialogs.silentMs(name) < transactionLimits.timeoutMs) return;
    counters.count('calls_corrected', 'denied');
    this.#dialogs.ended(name, dialog);
  }
}

/** An answered call whose ACK no keeper has seen is about to expire. */
function lacksAck(call: Call): boolean {
  return lifeMsOf(call) < dialogLimits.confirmedMs;
}

/** Returns the probe for each dialog of a call that can be asked about. */
export function probesOf(call: Call): Map<string, ProbedDialog> {
  const lease = serverRoleOf(call[at.lease]) === 'user-agent' ? call[at.lease] : undefined;
  const probes = liveDialogsOf(call).flatMap((dialog) => {
    const probe = lease && probeFor(lease, dialog, call[at.callId]);
    return probe === undefined ? [] : [[dialog, probe] as const];
  });
  return new Map(probes);
}
