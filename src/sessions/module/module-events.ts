import type { Counters } from '../../base/counters.ts';
import { applicationLimits } from './limits.ts';

/** Implements `context.count`. A module may pass a caller's text by mistake, so the series are bounded in number and size. */
export class ModuleEvents {
  readonly #counters: Counters;
  readonly #reasons = new Set<string>();

  constructor(counters: Counters) {
    this.#counters = counters;
  }

  count(given: unknown): void {
    const { eventReasonsMax, eventReasonCharactersMax } = applicationLimits;
    // Two lone surrogates would have the same bytes, and Prometheus rejects a page on which a series occurs twice.
    const reason = String(given).slice(0, eventReasonCharactersMax).toWellFormed();
    if (this.#reasons.size < eventReasonsMax) this.#reasons.add(reason);
    this.#counters.count('module_events', this.#reasons.has(reason) ? reason : 'reason-limit');
  }
}
