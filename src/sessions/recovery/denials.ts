import type { DialogProbes } from '../../cluster/calls/dialog-probes.ts';
import { probeUri, tagOf } from '../../protocol/sip/index.ts';
import { transactionLimits } from '../../protocol/sip/limits.ts';
import { recoveryLimits } from './limits.ts';
import { uriIn } from './messages.ts';
import type { RecoveryParts } from './parts.ts';
import type { ProbeResults } from './probe-results.ts';
import type { Loss } from './repairs.ts';
import type { Call } from './saved-calls.ts';

export interface DenialsParts extends RecoveryParts {
  readonly probes: Pick<DialogProbes, 'ask'>;
  readonly results: ProbeResults;
}

interface Denial {
  readonly call: Call;
  readonly atMs: number;
  /** The latest time at which the server is known to have had the call. */
  readonly aliveUnixMs: number;
  loss: Loss;
}

/**
 * Asks a running server about its calls, because a supervisor may restart it before any peer finds its port closed. A
 * call is lost only if its own probe gets 481. That leads to a round through the other calls, until one that is old
 * enough shows that the server has not restarted, and has only ended the first call.
 */
export class Denials {
  /** The time of the server's latest response to a probe. */
  respondedAtMs = -Infinity;
  readonly #instance: string;
  readonly #parts: DenialsParts;
  readonly #onLost: (call: Call, loss: Loss) => void;
  readonly #isHandled: (key: string) => boolean;
  readonly #denials = new Map<string, Denial>();
  readonly #confirmedUnixMs = new Map<string, number>();
  #round: Iterator<Call, undefined> | undefined;
  #roundDueMs = 0;

  constructor(
    instance: string,
    parts: DenialsParts,
    onLost: (call: Call, loss: Loss) => void,
    isHandled: (key: string) => boolean,
  ) {
    this.#instance = instance;
    this.#parts = parts;
    this.#onLost = onLost;
    this.#isHandled = isHandled;
  }

  get isBusy(): boolean {
    return this.#round !== undefined || this.#denials.size > 0;
  }

  /**
   * Asks about the oldest call, and returns false if there is none. It prefers an incoming call, because a caller may accept
   * the probe, which says nothing. A server that has never confirmed a call is asked about the newest, which it most likely has.
   */
  askAboutOne(): boolean {
    const oldestFirst = this.#parts.calls.of(this.#instance);
    const calls = this.#parts.results.hasConfirmed(this.#instance)
      ? oldestFirst
      : [...oldestFirst].reverse();
    let outgoing: Call | undefined;
    let skipped = 0;
    for (const call of calls) {
      if (!this.#isAskable(call)) continue;
      if (call.isIncoming) return this.#ask(call);
      outgoing ??= call;
      if (++skipped >= recoveryLimits.probesPerStep) break;
    }
    return outgoing !== undefined && this.#ask(outgoing);
  }

  /** Asks about a call that the call table no longer has. Returns whether it has sent a probe. */
  askAboutUncounted(call: Call): boolean {
    const sinceMs = this.#parts.clock.unixMs() - (this.#confirmedUnixMs.get(call.key) ?? 0);
    return (
      Math.abs(sinceMs) >= recoveryLimits.uncountedMs && this.#isAskable(call) && this.#ask(call)
    );
  }

  /** Continues the round, and reports the denials that nothing has refuted. */
  step(): void {
    const { clock, calls } = this.#parts;
    if (clock.now() >= this.#roundDueMs) this.#continueRound();
    for (const [key, { call, atMs, loss }] of this.#denials) {
      if (clock.now() - atMs < recoveryLimits.deniedMs) break;
      this.#denials.delete(key);
      if (calls.get(this.#instance, key) !== undefined) this.#onLost(call, loss);
    }
  }

  /** Removes the entries of calls that have ended. */
  prune(): void {
    for (const key of this.#confirmedUnixMs.keys())
      if (this.#parts.calls.get(this.#instance, key) === undefined)
        this.#confirmedUnixMs.delete(key);
  }

  #continueRound(): void {
    this.#roundDueMs = this.#parts.clock.now() + recoveryLimits.stepMs;
    for (let sent = 0; this.#round !== undefined && sent < recoveryLimits.probesPerStep;) {
      const call = this.#round.next().value;
      if (call === undefined) this.#round = undefined;
      else if (this.#isAskable(call)) sent += Number(this.#ask(call));
    }
  }

  /** A caller has no dialog until the 2xx reaches it, which may take all retransmissions (RFC 3261 section 13.3.1.4). */
  #isAskable(call: Call): boolean {
    const { key, byes, isIncoming, serverSequence } = call;
    if (byes !== undefined || this.#denials.has(key) || this.#isHandled(key)) return false;
    const hasDialog = isIncoming || serverSequence !== undefined;
    return hasDialog || this.#parts.calls.ageMs(call) > transactionLimits.timeoutMs;
  }

  #ask(call: Call): true {
    const { callId, remote, serverTag: toTag } = call.answer;
    const uri = uriIn(call.serverContact ?? `<${probeUri}>`);
    const [raw, fromTag] = [Buffer.from(callId).toString('latin1'), tagOf(remote) ?? ''];
    const dialog = { callId: raw, toTag, fromTag, uri, isCaller: !call.isIncoming };
    this.#parts.probes.ask(this.#instance, dialog, (outcome) => {
      this.responded(outcome === 'confirmed');
      if (outcome === 'confirmed') this.#confirmed(call);
      else if (outcome === 'denied' && this.#parts.results.hasConfirmed(this.#instance))
        this.#denied(call);
    });
    return true;
  }

  /** Records a response of the server to a probe or a ping. */
  responded(isConfirmation: boolean): void {
    this.respondedAtMs = this.#parts.clock.now();
    this.#parts.results.record(this.#instance, isConfirmation);
  }

  #confirmed({ key, answer }: Call): void {
    this.#confirmedUnixMs.set(key, this.#parts.clock.unixMs());
    const denials = [...this.#denials.values()];
    for (const denial of denials) if (answer.unixMs <= denial.aliveUnixMs) denial.loss = 'ended';
    if (denials.length > 0 && denials.every(({ loss }) => loss === 'ended'))
      this.#round = undefined;
  }

  #denied(call: Call): void {
    const { clock, calls } = this.#parts;
    const { key, answer } = call;
    if (this.#denials.has(key) || calls.get(this.#instance, key) === undefined) return;
    const aliveUnixMs = Math.max(answer.unixMs, this.#confirmedUnixMs.get(key) ?? 0);
    if (this.#denials.size === 0) this.#round ??= calls.of(this.#instance);
    this.#denials.set(key, { call, atMs: clock.now(), aliveUnixMs, loss: 'crashed' });
  }
}
