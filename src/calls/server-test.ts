import type { Clock } from '../base/clock.ts';
import type { SharedTable } from '../cluster/tables/index.ts';
import type { ProbedDialog } from '../sip/index.ts';
import { outcomeOf, type DialogProbes } from './dialog-probes.ts';
import { probeLimits } from './limits.ts';

/** Whether a server's responses tell a live call from an unknown one, or else how they fail to. */
export type TestResult = 'reliable' | 'confirms-all' | 'denies-all';

export type ProbeObstacle = Exclude<TestResult, 'reliable'> | 'silent';

export interface ServerTestParts {
  /** Whether `health.probeCalls` is set for an instance. */
  readonly isEnabled: (instance: string) => boolean;
  readonly clock: Clock;
  readonly probes: DialogProbes;
  /** Has the latest result in the shard of each instance, so that it outlives the owner. */
  readonly results: SharedTable<TestResult>;
}

const resultKey = 'result';

/**
 * Tests whether the server of one instance can be asked about its calls. It first asks about an invented dialog, which
 * the server must reject, and then about a call that has just been answered, which must get another response. A server
 * that does not reject the invented dialog never gets a probe in a real one, because a script such as SIPp's would fail.
 */
export class ServerTest {
  readonly #instance: string;
  readonly #parts: ServerTestParts;
  /** The number of tests since the last one that has passed. Each doubles the pause before the next one. */
  #failures = 0;
  /** The number of tests in total, which an outage does not reset. */
  #tests = 0;
  #dueAtMs = 0;
  #inventedAtMs = -Infinity;
  #respondedAtMs = -Infinity;
  /** The time until which the response about a live call is awaited. */
  #testingUntilMs = 0;

  constructor(instance: string, parts: ServerTestParts) {
    this.#instance = instance;
    this.#parts = parts;
  }

  get isEnabled(): boolean {
    return this.#parts.isEnabled(this.#instance);
  }

  get result(): TestResult | undefined {
    return this.isEnabled ? this.#parts.results.get(this.#instance, resultKey) : undefined;
  }

  get hasPassed(): boolean {
    return this.result === 'reliable';
  }

  /** Whether probes are going to decide about the calls. That is assumed of a server that has not been tested yet. */
  get mayPass(): boolean {
    return this.isEnabled && this.obstacle === undefined;
  }

  get isDue(): boolean {
    return this.#parts.clock.now() >= this.#dueAtMs;
  }

  /** Whether to test again for a call that waits for its probe. The growing pause must not prolong an outage. */
  get isWorthRepeating(): boolean {
    const sinceTestMs = this.#parts.clock.now() - this.#inventedAtMs;
    return this.result === undefined && (this.isDue || sinceTestMs >= probeLimits.retryMs);
  }

  /** If no new call was there to test a server with, it is trusted to follow RFC 3261 once it has rejected the invented dialog. */
  get mayAsk(): boolean {
    if (this.result !== undefined) return this.hasPassed;
    return this.#respondedAtMs > -Infinity && this.#parts.clock.now() >= this.#testingUntilMs;
  }

  /** Why the server cannot be asked, or undefined if it can or if that is still unknown. */
  get obstacle(): ProbeObstacle | undefined {
    const { result } = this;
    if (result !== undefined) return result === 'reliable' ? undefined : result;
    const isSilent = this.#respondedAtMs === -Infinity;
    return isSilent && this.#tests > probeLimits.silentTestsMax ? 'silent' : undefined;
  }

  /** Whether the server has just responded about an invented dialog. It asks again if that is due. */
  isResponding(model: ProbedDialog): boolean {
    const nowMs = this.#parts.clock.now();
    if (nowMs - this.#inventedAtMs >= probeLimits.retryMs) this.#askAboutInvented(model);
    return nowMs - this.#respondedAtMs <= 2 * probeLimits.retryMs;
  }

  /** Completes a test without a result, because the server has confirmed a real call after it has rejected the invented one. */
  confirmed(): void {
    if (this.result === undefined && this.mayAsk) this.#record('reliable');
  }

  /** Makes the next test due now, because an outage may have made the last ones fail. */
  reset(): void {
    if (this.#failures > 0) this.#failures = this.#dueAtMs = 0;
  }

  /** @param isLive whether the model is still tracked; undefined if the call is too old to be sure that it exists */
  run(model: ProbedDialog, isLive?: () => boolean): void {
    const { clock, probes } = this.#parts;
    const { testPauseMsMin, testIntervalMs, freshMs } = probeLimits;
    const startMs = clock.now();
    this.#tests++;
    const isInTime = (): boolean => clock.now() - startMs <= freshMs;
    if (this.isDue)
      this.#dueAtMs = startMs + Math.min(testIntervalMs, testPauseMsMin * 2 ** this.#failures++);
    this.#askAboutInvented(model, (invented) => {
      // A proxy never reports an unknown dialog itself.
      const isRejected = model.routes === '' ? invented === 481 : invented >= 300;
      if (!isRejected) return this.#record('confirms-all');
      if (isLive === undefined || !isInTime()) return;
      this.#testingUntilMs = clock.now() + freshMs + probeLimits.crossingByeMs;
      probes.ask(this.#instance, model, (status) => {
        const outcome = outcomeOf(status);
        if (outcome !== 'denied' && status === invented) this.#record('confirms-all');
        else if (outcome === 'confirmed') this.#record('reliable');
        else if (outcome === 'denied' && isInTime() && this.#isDenialConclusive(model))
          clock.schedule(clock.now() + probeLimits.crossingByeMs, () => {
            if (isLive()) this.#concludeFromDenial(model);
          });
      });
    });
  }

  /** A caller rightly denies a call whose 2xx it has not received, or that it has lost in a restart while it rang. */
  #isDenialConclusive({ isCaller }: ProbedDialog): boolean {
    return !isCaller || !this.hasPassed || this.#failures > probeLimits.callerDenialsMax;
  }

  /** A caller is asked once more, because by now it has received a repetition of the 2xx (RFC 3261 section 13.3.1.4). */
  #concludeFromDenial(model: ProbedDialog): void {
    if (!model.isCaller) return this.#record('denies-all');
    this.#parts.probes.ask(this.#instance, model, (status) =>
      this.#record(outcomeOf(status) === 'confirmed' ? 'reliable' : 'denies-all'),
    );
  }

  #askAboutInvented(model: ProbedDialog, responded?: (status: number) => void): void {
    const { clock, probes } = this.#parts;
    this.#inventedAtMs = clock.now();
    probes.askAboutInvented(this.#instance, model, (status) => {
      // An overloaded server says nothing about the dialog.
      if (status === 503) return;
      this.#respondedAtMs = clock.now();
      responded?.(status);
    });
  }

  #record(result: TestResult): void {
    const { clock, results } = this.#parts;
    results.set(this.#instance, resultKey, result);
    if (result !== 'reliable') return;
    this.#failures = 0;
    this.#dueAtMs = clock.now() + probeLimits.testIntervalMs;
  }
}
