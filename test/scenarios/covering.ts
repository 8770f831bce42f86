/** One value for each option, or for some of them. */
export type Choice = Readonly<Record<string, string>>;

/** Returns whether a row has all values of a combination. */
export function includes(row: Partial<Choice>, combination: Partial<Choice>): boolean {
  // The search for rows calls this millions of times, so it creates no array.
  for (const name in combination) if (row[name] !== combination[name]) return false;
  return true;
}

/**
 * Returns rows that together contain every possible combination of the values of any `strength` options (a covering
 * array).
 *
 * Each row starts from a combination that is still missing. Every further option then takes the value that adds the
 * most missing combinations, and of the rows from several starts the best one is kept.
 *
 * @param excluded the combinations, of any size, that no row may have
 * @param random breaks ties, so that different seeds cover different larger combinations
 */
export function coveringRows(
  values: Readonly<Record<string, readonly string[]>>,
  excluded: readonly Partial<Choice>[],
  strength: number,
  random: () => number,
): Choice[] {
  const names = Object.keys(values);
  const complete = (part: Choice, wanted: readonly Choice[]): Choice | undefined => {
    if (excluded.some((combination) => includes(part, combination))) return undefined;
    const name = names.find((each) => !(each in part));
    if (name === undefined) return part;
    const open = wanted.filter((one) => name in one);
    const ranked = values[name]!.map((value) => ({ ...part, [name]: value }))
      .map((next) => ({ next, gain: gainOf(next, open) + random() }))
      .sort((one, other) => other.gain - one.gain);
    for (const { next } of ranked) {
      const row = complete(next, wanted);
      if (row !== undefined) return row;
    }
    return undefined;
  };
  let missing = combinations(values, names, strength).filter((part) => complete(part, []));
  const rows: Choice[] = [];
  while (missing.length > 0) {
    const step = Math.ceil(missing.length / startsMax);
    const [best] = missing
      .filter((_, at) => at % step === 0)
      .map((start) => complete(start, missing)!)
      .map((row) => ({ row, gain: gainOf(row, missing) }))
      .sort((one, other) => other.gain - one.gain);
    rows.push(best!.row);
    missing = missing.filter((combination) => !includes(best!.row, combination));
  }
  return rows;
}

const startsMax = 8;

function gainOf(row: Choice, missing: readonly Choice[]): number {
  return missing.filter((combination) => includes(row, combination)).length;
}

function combinations(
  values: Readonly<Record<string, readonly string[]>>,
  names: readonly string[],
  size: number,
): Choice[] {
  if (size === 0) return [{}];
  return names.flatMap((name, at) =>
    combinations(values, names.slice(at + 1), size - 1).flatMap((rest) =>
      values[name]!.map((value) => ({ [name]: value, ...rest })),
    ),
  );
}
