import { gossipLimits } from './limits.ts';

/**
 * Limits the number of distinct member names in metric labels. The names are those of the members that report another
 * member as suspect or dead.
 */
export class Accusers {
  readonly #known = new Set<string>();

  /**
   * Returns the metric label for a member that sent a suspect or dead message: its name, or `other` once the limit of
   * distinct names is reached.
   */
  label(accuser: string): string {
    if (this.#known.has(accuser)) return accuser;
    if (this.#known.size >= gossipLimits.accusersMax) return 'other';
    this.#known.add(accuser);
    return accuser;
  }
}
