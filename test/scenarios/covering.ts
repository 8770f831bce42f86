/** One value for each option, or for some of them. */
export type Choice = Readonly<Record<string, string>>;

/** One value of one option. The search marks the values of its row, which is much faster than comparing names. */
interface Setting {
  readonly name: string;
  readonly value: string;
  isChosen: boolean;
}

type Combination = readonly Setting[];
type Index = ReadonlyMap<Setting, readonly Combination[]>;

/** Returns whether a row has all values of a combination. */
export function includes(row: Partial<Choice>, combination: Partial<Choice>): boolean {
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
  const options = Object.entries(values).map(([name, all]) =>
    all.map((value): Setting => ({ name, value, isChosen: false })),
  );
  const forbidden = excluded.flatMap((choice) => {
    const settings = options.flat().filter(({ name, value }) => choice[name] === value);
    return settings.length === Object.keys(choice).length ? [settings] : [];
  });
  const complete = (part: Combination, wanted: Index): Combination | undefined => {
    if (forbidden.some(isAllChosen)) return undefined;
    const option = options.find((settings) => !settings.some(({ isChosen }) => isChosen));
    if (option === undefined) return part;
    const ranked = option
      .map((next) => ({ next, gain: gainOf([next], wanted.get(next) ?? []) + random() }))
      .sort((one, other) => other.gain - one.gain);
    for (const { next } of ranked) {
      const row = whileChosen([next], () => complete([...part, next], wanted));
      if (row !== undefined) return row;
    }
    return undefined;
  };
  const rowFrom = (start: Combination, wanted: Index): Combination | undefined =>
    whileChosen(start, () => complete(start, wanted));
  let missing = combinations(options, strength).filter((part) => rowFrom(part, new Map()));
  const rows: Choice[] = [];
  while (missing.length > 0) {
    const step = Math.ceil(missing.length / startsMax);
    const wanted = indexBySetting(missing);
    const [best] = missing
      .filter((_, at) => at % step === 0)
      .map((start) => rowFrom(start, wanted)!)
      .map((row) => ({ row, gain: gainOf(row, missing) }))
      .sort((one, other) => other.gain - one.gain);
    rows.push(Object.fromEntries(best!.row.map(({ name, value }) => [name, value])));
    missing = whileChosen(best!.row, () => missing.filter((it) => !isAllChosen(it)));
  }
  return rows;
}

const startsMax = 8;

function isAllChosen(combination: Combination): boolean {
  return combination.every(({ isChosen }) => isChosen);
}

function whileChosen<Result>(settings: Combination, action: () => Result): Result {
  for (const setting of settings) setting.isChosen = true;
  const result = action();
  for (const setting of settings) setting.isChosen = false;
  return result;
}

/** Counts the missing combinations that the current row would have with the added settings. */
function gainOf(added: Combination, missing: readonly Combination[]): number {
  return whileChosen(added, () => missing.filter(isAllChosen).length);
}

function indexBySetting(all: readonly Combination[]): Index {
  const index = new Map<Setting, Combination[]>();
  for (const combination of all) {
    for (const setting of combination) {
      if (!index.has(setting)) index.set(setting, []);
      index.get(setting)!.push(combination);
    }
  }
  return index;
}

function combinations(options: readonly (readonly Setting[])[], size: number): Combination[] {
  if (size === 0) return [[]];
  return options.flatMap((settings, at) =>
    combinations(options.slice(at + 1), size - 1).flatMap((rest) =>
      settings.map((setting) => [setting, ...rest]),
    ),
  );
}
