import type { CallTracker } from '../../cluster/calls/call-tracker.ts';
import { Denials, type DenialsParts } from './denials.ts';
import { EngineWatch } from './engine-watch.ts';
import { recoveryLimits } from './limits.ts';
import type { MediaParts } from './media-session.ts';
import { Poll, type PollParts } from './poll.ts';
import { RepairQueue, type RepairQueueParts, type Standing } from './repair-queue.ts';
import type { Loss } from './repairs.ts';
import { nextDigestOf } from './resume-points.ts';
import { readKey, type Call } from './saved-calls.ts';

export interface InstanceWatchParts extends PollParts, RepairQueueParts, DenialsParts, MediaParts {
  /** Whether `health.probeCalls` is `true` for an instance. A repair needs probes about all calls. */
  readonly probesCalls: (instance: string) => boolean;
  readonly tracker: Pick<CallTracker, 'of' | 'history'>;
  /** Called when calls of an instance have been found lost. */
  readonly onLoss: (instance: string, loss: Loss) => void;
}

/**
 * Watches the saved calls of one instance at the owner of its shard. Hanging up a live call is far worse than leaving a
 * dead one silent, so a call counts as lost only if its server denies it, if the server's port is closed, or if even the
 * server's host has gone silent.
 */
export class InstanceWatch {
  readonly queue: RepairQueue;
  readonly engines: EngineWatch;
  readonly #instance: string;
  readonly #parts: InstanceWatchParts;
  readonly #poll: Poll;
  readonly #denials: Denials;
  #sweep: Iterator<Call, undefined> | undefined;
  #checkedAtMs = -Infinity;
  #searchedAtMs = -Infinity;
  /** The time of the first probe since the server's latest response. */
  #probedSinceMs = Infinity;
  #crashedAfterMs = -Infinity;
  #hasLiveCalls = true;

  constructor(instance: string, parts: InstanceWatchParts) {
    this.#instance = instance;
    this.#parts = parts;
    this.#poll = new Poll(instance, parts);
    this.queue = new RepairQueue(instance, parts, () => this.#standing);
    const isHandled = (key: string): boolean => this.queue.isLost(key);
    this.#denials = new Denials(instance, parts, (call, loss) => this.#lose(call, loss), isHandled);
    this.engines = new EngineWatch(instance, parts, this.#poll);
  }

  /** Does what is due, and returns the time of the next step. */
  step(): number {
    const { clock } = this.#parts;
    if (clock.now() >= this.#checkedAtMs + recoveryLimits.checkMs) this.#check();
    const isInDoubt = this.#isInDoubt;
    const hasOrphans = this.#hasOrphans;
    const needsPoll = isInDoubt || hasOrphans || this.queue.size > 0 || this.engines.isBusy;
    this.#poll.watchLinks();
    if (needsPoll) this.#poll.run({ isInDoubt, mayProbe: this.#mayProbe });
    this.#judge(isInDoubt);
    // A server may be back before the peers can act on its closed port.
    if (hasOrphans && this.#poll.hasConsent()) this.#endUnanswered(this.#sinceCrashMs, true);
    this.#denials.step();
    this.engines.step();
    this.queue.step();
    // The response to the latest probe, or the error of a closed port, is due within moments.
    const hasJustProbed = clock.now() - this.#checkedAtMs < recoveryLimits.stepMs;
    const isBusy = needsPoll || hasJustProbed || this.#denials.isBusy || this.queue.size > 0;
    return isBusy
      ? clock.now() + recoveryLimits.stepMs
      : this.#checkedAtMs + recoveryLimits.checkMs;
  }

  get #mayPing(): boolean {
    const { senses } = this.#parts;
    return senses.signsOfLife(this.#instance) !== undefined;
  }

  get #mayAskAboutCalls(): boolean {
    return this.#mayPing && this.#parts.probesCalls(this.#instance);
  }

  /** Whether the server gets probes and is known to respond to them, so that its silence is evidence. */
  get #mayProbe(): boolean {
    return this.#mayPing && this.#parts.results.hasResponded(this.#instance);
  }

  get #isResponding(): boolean {
    return this.#parts.clock.now() - this.#denials.respondedAtMs <= recoveryLimits.freshMs;
  }

  get #isInDoubt(): boolean {
    const { clock, senses } = this.#parts;
    if (!this.#hasLiveCalls) return false;
    if (senses.isPortClosed(this.#instance)) return true;
    if (this.#denials.respondedAtMs >= this.#probedSinceMs) this.#probedSinceMs = Infinity;
    const isLate = clock.now() - this.#probedSinceMs >= recoveryLimits.checkMs;
    return isLate || (senses.isSuspect(this.#instance) && !this.#isResponding);
  }

  get #standing(): Standing {
    const { isSilent, relinkedAtMs } = this.#poll;
    const isResponding = this.#isResponding;
    const flowingMs = this.#parts.clock.now() - this.engines.flowingAtMs;
    return {
      hasConsent: this.#poll.hasConsent(),
      keepsConsent: this.#poll.hasConsent(recoveryLimits.consentMs),
      relinkedAtMs,
      isSilent: isSilent && !isResponding && flowingMs > recoveryLimits.settledMs,
      isResponding: this.#mayProbe ? isResponding : !this.#parts.senses.isSuspect(this.#instance),
    };
  }

  #check(): void {
    const { clock, senses, movesMedia } = this.#parts;
    const instance = this.#instance;
    // The probes from before a pause of this peer have had no chance.
    if (clock.now() - this.#checkedAtMs > 2 * recoveryLimits.checkMs)
      this.#probedSinceMs = Infinity;
    this.#checkedAtMs = clock.now();
    this.#sweepOn();
    if (movesMedia() || this.#isInDoubt) this.engines.check();
    if (this.#oldestWatched === undefined && !this.#hasLiveCalls) return;
    senses.testPort(instance);
    if (this.#mayProbe) this.#probedSinceMs = Math.min(this.#probedSinceMs, clock.now());
    if (this.#mayAskAboutCalls && this.#denials.askAboutOne()) return;
    if (this.#mayPing) senses.signsOfLife(instance)?.ping(() => this.#denials.responded(false));
  }

  /** The oldest call, if `lostCalls` applies to the server. Its calls may be saved only for `media.recover`. */
  get #oldestWatched(): Call | undefined {
    const { calls, modeOf } = this.#parts;
    const call = calls.of(this.#instance).next().value;
    return call?.byes !== undefined || modeOf(call?.answer.pool) !== 'ignore' ? call : undefined;
  }

  /** Goes on through the saved calls, for the steps that a former owner has left and for the calls that have ended unseen. */
  #sweepOn(): void {
    const { calls, unanswered } = this.#parts;
    this.#sweep ??= calls.of(this.#instance);
    this.#hasLiveCalls = this.#oldestWatched !== undefined && hasLive(calls.of(this.#instance));
    this.#hasLiveCalls ||= unanswered.has(this.#instance);
    for (let seen = 0, sent = 0; seen < recoveryLimits.callsPerCheck; seen++) {
      const call = sent < recoveryLimits.probesPerStep ? this.#sweep.next().value : null;
      if (call === null) return;
      if (call === undefined) {
        this.#sweep = undefined;
        this.engines.prune();
        return this.#denials.prune();
      }
      if (this.#review(call)) sent++;
    }
  }

  /** Returns whether it has sent a probe. */
  #review(call: Call): boolean {
    if (this.#forgetIfEnded(call)) return false;
    const isAnsweredLate = call.byes === undefined && this.#parts.unanswered.isLost(call);
    this.queue.add(call, isAnsweredLate ? 'crashed' : undefined);
    this.engines.consider(call);
    return call.byes === undefined && this.#compare(call);
  }

  /** Handles a call that the call table no longer has. Returns whether it has sent a probe. */
  #compare(call: Call): boolean {
    const { calls, tracker, modeOf, results } = this.#parts;
    const [instance, ageMs] = [this.#instance, calls.ageMs(call)];
    const isCounted = tracker.of(instance).get(readKey(call.key).name) !== undefined;
    if (isCounted || ageMs < recoveryLimits.settledMs || this.queue.has(call.key)) return false;
    const mayAsk = modeOf(call.answer.pool) !== 'ignore' && this.#mayAskAboutCalls;
    if (mayAsk && results.hasConfirmed(instance)) return this.#denials.askAboutUncounted(call);
    // Two peers that find a port closed end the count, but only the poll may take a call for lost.
    const awaitsPoll =
      tracker.history.precedesRestart(instance, ageMs, call.answer.unixMs) &&
      tracker.history.sinceRestartMs(instance) < recoveryLimits.giveUpMs;
    // Once the server has confirmed another call, a probe decides about this one.
    if (!awaitsPoll && !this.#isInDoubt && !mayAsk) calls.end(instance, call.key);
    return false;
  }

  /** Takes the calls of a dead server for lost, those of one routing key together. */
  #judge(isInDoubt: boolean): void {
    const { clock, calls, senses } = this.#parts;
    const nowMs = clock.now();
    if (!isInDoubt || nowMs - this.#searchedAtMs < recoveryLimits.checkMs) return;
    const silence = this.#standing.isSilent ? 'silent' : undefined;
    const loss = this.#poll.closure ?? silence;
    if (loss === undefined) return;
    this.#searchedAtMs = nowMs;
    // A port counts as closed until the next probe, so a later call may belong to the restarted server.
    const ageMsMin = Math.min(recoveryLimits.settledMs, senses.sinceClosedMs(this.#instance));
    const lost = [...calls.of(this.#instance)].filter(
      (call) => call.byes === undefined && calls.ageMs(call) > ageMsMin,
    );
    for (const call of [...Map.groupBy(lost, nextDigestOf).values()].flat()) this.#lose(call, loss);
    // A server behind a firewall rings on, and only its caller's CANCEL can stop that.
    if (this.#poll.hasConsent()) this.#endUnanswered(ageMsMin, loss !== 'closed');
    else if (loss === 'crashed') this.#crashedAfterMs = nowMs - ageMsMin;
  }

  /** The age above which a ringing call belongs to a process that has ended. */
  get #sinceCrashMs(): number {
    return this.#parts.clock.now() - this.#crashedAfterMs;
  }

  get #hasOrphans(): boolean {
    const ageMsMin = this.#sinceCrashMs;
    if (ageMsMin > recoveryLimits.ringingMs) return false;
    return this.#parts.unanswered.ringingAt(this.#instance, ageMsMin).next().done !== true;
  }

  #endUnanswered(ageMsMin: number, endsIncoming: boolean): void {
    const { unanswered, repairs } = this.#parts;
    const ringing = [...unanswered.ringingAt(this.#instance, ageMsMin)].filter(
      ([, ending]) => endsIncoming || ending.startsWith('CANCEL'),
    );
    for (const [key, ending] of ringing.slice(0, recoveryLimits.callsPerCheck))
      repairs.cancel(this.#instance, key, ending);
  }

  #forgetIfEnded(call: Call): boolean {
    const hasEnded = call.byes === undefined && this.#parts.acceptedByes.covers(call);
    if (hasEnded) this.#parts.calls.end(call.instance, call.key);
    return hasEnded;
  }

  #lose(call: Call, loss: Loss): void {
    const { modeOf, onLoss } = this.#parts;
    if (modeOf(call.answer.pool) === 'ignore' || this.#forgetIfEnded(call)) return;
    this.queue.add(call, loss);
    onLoss(this.#instance, loss);
  }
}

function hasLive(calls: Iterable<Call>): boolean {
  for (const { byes } of calls) if (byes === undefined) return true;
  return false;
}
