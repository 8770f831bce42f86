/** The overloads may cost some attempts, and a short run has only a few of each kind. */
const intendedShareMin = 0.5;

/** Counts how the attempts of each kind of traffic end, because memory also stays flat in a cluster that serves nothing. */
export class Outcomes {
  readonly #kinds = new Map<string, { intended: string; counts: Map<string, number> }>();

  /** Each intended ending is a kind of its own, so that abandoned attempts cannot make up for failed ones. */
  add(traffic: string, intended: string, outcome: string): void {
    const kind = `${traffic}, ${intended}`;
    const counts = this.#kinds.get(kind)?.counts ?? new Map<string, number>();
    counts.set(outcome, (counts.get(outcome) ?? 0) + 1);
    this.#kinds.set(kind, { intended, counts });
  }

  judge(): { isServed: boolean; text: string }[] {
    const verdicts = [...this.#kinds].map(([kind, { intended, counts }]) => {
      const attempts = [...counts.values()].reduce((sum, count) => sum + count, 0);
      const served = counts.get(intended) ?? 0;
      const failures = [...counts]
        .filter(([outcome]) => outcome !== intended)
        .map(([outcome, count]) => `; ${outcome}: ${count}`);
      const isServed = served >= intendedShareMin * attempts;
      const mark = isServed ? '' : ' (too few)';
      return { isServed, text: `${kind}: ${served} of ${attempts}${mark}${failures.join('')}` };
    });
    return verdicts.sort((a, b) => a.text.localeCompare(b.text));
  }
}
