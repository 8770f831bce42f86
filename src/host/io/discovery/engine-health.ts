import type { Log } from '../../../base/log.ts';

/** The current warning of each failing discovery operation, keyed by its {@link EngineHealth}. */
export type EngineWarnings = Map<object, string>;

/**
 * Logs once when a discovery engine (DNS or etcd) starts failing and once when it recovers, regardless of the number of
 * retries. A further failure is logged only if its advice to the operator differs from the last warning's.
 */
export class EngineHealth {
  readonly #engine: string;
  readonly #task: string;
  readonly #log: Log;
  readonly #engineWarnings: EngineWarnings;
  #isFailing = false;
  /** The advice to the operator that the last logged warning contained. */
  #remedy: string | undefined;

  /**
   * @param task the name of the operation, such as "registration", for log messages
   * @param engineWarnings the map that holds this task's warning while it is failing
   */
  constructor(engine: string, task: string, log: Log, engineWarnings: EngineWarnings = new Map()) {
    this.#engine = engine;
    this.#task = task;
    this.#log = log;
    this.#engineWarnings = engineWarnings;
  }

  failed(fault: string, remedy?: string): void {
    const isNewFailure = !this.#isFailing || (remedy !== undefined && remedy !== this.#remedy);
    this.#isFailing = true;
    const todo = remedy === undefined ? '' : `; ${remedy}`;
    this.#engineWarnings.set(this, `${this.#engine}: ${this.#task} fails: ${fault}${todo}`);
    if (!isNewFailure) {
      this.#log.debug({ engine: this.#engine, fault }, `${this.#task} is still failing`);
      return;
    }
    this.#remedy = remedy;
    const fields = { engine: this.#engine, fault, ...(remedy === undefined ? {} : { remedy }) };
    this.#log.warn(fields, `${this.#task} failed; retrying until it succeeds`);
  }

  answered(): void {
    if (this.#isFailing) this.#log.info({ engine: this.#engine }, `${this.#task} has recovered`);
    this.#isFailing = false;
    this.#engineWarnings.delete(this);
    this.#remedy = undefined;
  }
}
