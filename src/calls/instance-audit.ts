import type { Counters } from '../base/counters.ts';
import type { ProbedDialog } from '../sip/index.ts';
import { transactionLimits } from '../sip/limits.ts';
import { at, isAnswered, lifeMsOf, liveDialogsOf, type Call } from './call-state.ts';
import type { CallTracker } from './call-tracker.ts';
import { outcomeOf } from './dialog-probes.ts';
import type { Dialogs, NamedCall } from './dialogs.ts';
import { hasPath, probeFor, sessionMsOf } from './lease.ts';
import { dialogLimits, probeLimits } from './limits.ts';
import { ServerTest, type ServerTestParts } from './server-test.ts';

export interface InstanceAuditParts extends ServerTestParts {
  readonly tracker: CallTracker;
  readonly counters: Counters;
  readonly isNearTrunkLimit: (call: Call) => boolean;
}

/** The state of an instance and of the cluster at one step of an audit. */
export interface Circumstances {
  /** Whether this peer can send to the server, and `health.probeCalls` allows it. */
  readonly canProbe: boolean;
  /** Whether a drain waits for the calls, or the instance has reached `callsMax`. */
  readonly matters: boolean;
  /** Whether this peer has received what all other peers have seen. */
  readonly isInformed: boolean;
  /** The time for which the cluster has been recording the refreshes of session timers. */
  readonly recordedMs: number;
  /** Whether the server's port has stayed closed for so long that no probe is going to decide. */
  readonly isStopped: boolean;
}

type Evidence = 'port-closed' | 'session-expired' | 'unreachable' | 'operator';

/** A call whose latest probe has neither confirmed nor denied it. */
interface OpenQuestion {
  readonly askedAtMs: number;
  /** The number of probes in a row that a responding proxy could not deliver. */
  readonly misses: number;
}

/** Goes through the calls of one instance in rounds, asks about those in doubt, and ends those that are over. */
export class InstanceAudit {
  readonly test: ServerTest;
  readonly #instance: string;
  readonly #parts: InstanceAuditParts;
  readonly #dialogs: Dialogs;
  readonly #beganAtMs: number;
  readonly #open = new Map<string, OpenQuestion>();
  /** The calls that an operator wants to be checked. They do not wait for the round. */
  readonly #requested = new Set<string>();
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
    this.test = new ServerTest(instance, parts);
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
    this.test.reset();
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

  /** Tests the server with a call that has just been answered. */
  testWith(name: string): void {
    const call = this.#dialogs.get(name);
    const [probe] = call === undefined ? [] : probesOf(call).values();
    if (probe === undefined || this.#dialogs.silentMs(name) > probeLimits.freshMs) return;
    this.test.run(probe, () => this.#dialogs.get(name) !== undefined);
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
    const isReliable = this.test.mayPass;
    let sent = 0;
    for (const name of this.#requested) {
      if (sent >= probesPerStep) break;
      this.#requested.delete(name);
      const call = this.#dialogs.get(name);
      if (call !== undefined && circumstances.canProbe)
        sent += this.#ask(name, call, circumstances);
    }
    for (let visited = 0; visited < callsPerStep && sent < probesPerStep; visited++) {
      const next = this.#round.next();
      if (next.done === true) return this.#endRound();
      sent += this.#visit(next.value, circumstances, isReliable);
    }
    return false;
  }

  #endRound(): true {
    this.#round = undefined;
    this.#verifiedReturn = this.#roundReturn;
    for (const name of this.#open.keys()) if (!this.#dialogs.get(name)) this.#open.delete(name);
    return true;
  }

  /** Returns the number of requests that it has caused. */
  #visit([name, call]: NamedCall, circumstances: Circumstances, isReliable: boolean): number {
    if (!isAnswered(call)) return 0;
    const { tracker, clock } = this.#parts;
    const isAskable = isReliable && hasPath(call[at.lease]);
    const evidence = this.#evidenceOfEnd([name, call], circumstances, isAskable);
    if (evidence !== undefined) {
      this.end(name, evidence);
      return 0;
    }
    const silentMs = this.#dialogs.silentMs(name);
    if (isAskable && silentMs > tracker.history.sinceReturnMs(this.#instance))
      this.#roundReturn = undefined;
    if (!circumstances.canProbe) return 0;
    const silentMsMax = this.#isInDoubt(call)
      ? probeLimits.doubtedSilenceMs
      : probeLimits.silenceMs;
    const doubtedAtMs = this.#open.get(name)?.askedAtMs ?? this.#doubtedAtMs;
    if (silentMs > Math.min(silentMsMax, clock.now() - doubtedAtMs))
      return this.#ask(name, call, circumstances);
    this.#open.delete(name);
    return 0;
  }

  /** Returns the evidence, other than a probe, that a call has ended. */
  #evidenceOfEnd(
    [name, call]: NamedCall,
    { isInformed, isStopped, recordedMs }: Circumstances,
    isAskable: boolean,
  ): Evidence | undefined {
    const [lease, silentMs] = [call[at.lease], Math.min(this.#dialogs.silentMs(name), recordedMs)];
    if ((isStopped || !isAskable) && this.#parts.tracker.isLost(this.#instance, name, call))
      return 'port-closed';
    const isExpired = lease && silentMs > sessionMsOf(lease) + probeLimits.refreshGraceMs;
    return isExpired === true && isInformed ? 'session-expired' : undefined;
  }

  #isInDoubt(call: Call): boolean {
    const { clock, isNearTrunkLimit } = this.#parts;
    const sinceMs = clock.now() - Math.max(this.#doubtedAtMs, this.#matteredAtMs);
    // A call whose ACK no keeper has seen is about to expire.
    const lacksAck = lifeMsOf(call) < dialogLimits.confirmedMs;
    // `isNearTrunkLimit` must run first, because it records the time at which the trunk was near its limit.
    return isNearTrunkLimit(call) || sinceMs < probeLimits.doubtMs || lacksAck;
  }

  #ask(name: string, call: Call, { isInformed }: Circumstances): number {
    const { clock, probes } = this.#parts;
    const open = this.#open.get(name);
    if (open !== undefined && clock.now() - open.askedAtMs < probeLimits.retryMs) return 0;
    const dialogs = probesOf(call);
    const [first] = dialogs.values();
    if (first === undefined) return 0;
    if (!this.test.mayAsk) {
      if (this.test.isWorthRepeating) this.test.run(first);
      return 0;
    }
    const misses = isInformed ? this.#missesOf(open, first) : 0;
    if (misses >= probeLimits.missesMax) {
      this.end(name, 'unreachable');
      return 0;
    }
    this.#open.set(name, { askedAtMs: clock.now(), misses });
    for (const [dialog, probe] of dialogs)
      probes.ask(this.#instance, probe, (status) => this.#responded(name, dialog, probe, status));
    return [...dialogs.values()].reduce((sum, { isCaller }) => sum + (isCaller ? 2 : 1), 0);
  }

  /** A user agent that ignores a probe proves nothing, whereas a proxy that works has lost touch with the party. */
  #missesOf(open: OpenQuestion | undefined, probe: ProbedDialog): number {
    const mayCount = open !== undefined && probe.routes !== '' && this.test.hasPassed;
    return mayCount && this.test.isResponding(probe) ? open.misses + 1 : 0;
  }

  #responded(name: string, dialog: string, { isCaller }: ProbedDialog, status: number): void {
    const { counters } = this.#parts;
    const outcome = outcomeOf(status);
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

/** Returns the probe for each dialog of a call that can be asked about. */
export function probesOf(call: Call): Map<string, ProbedDialog> {
  const lease = call[at.lease];
  const probes = liveDialogsOf(call).flatMap((dialog) => {
    const probe = lease && probeFor(lease, dialog, call[at.callId]);
    return probe === undefined ? [] : [[dialog, probe] as const];
  });
  return new Map(probes);
}
