/** Long work, written as a generator that yields wherever other work may run. Its caller decides whether it pauses there. */
export type Steps<Result> = Generator<undefined, Result, undefined>;

/** Runs all steps, perhaps over several turns of the event loop. */
export type StepRunner = <Result>(steps: Steps<Result>) => Promise<Result>;

/** Runs all steps without a pause. */
export function atOnce<Result>(steps: Steps<Result>): Result {
  for (;;) {
    const step = steps.next();
    if (step.done === true) return step.value;
  }
}

/** Works like `Array.from` with a mapping function, with one step for each item. */
export function* mapInSteps<Item, Result>(
  items: Iterable<Item>,
  map: (item: Item) => Result,
): Steps<Result[]> {
  const results: Result[] = [];
  for (const item of items) {
    results.push(map(item));
    yield;
  }
  return results;
}
