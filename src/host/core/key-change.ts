/** A key as a message names it to the operator, and as peers compare it. */
export interface NamedKey {
  readonly id: string;
  readonly digest: string;
}

/**
 * Returns the reasons why a change of one peer's key list would cut it off from the others. In each list, the first key
 * signs or encrypts, and all keys verify or decrypt.
 *
 * @param others the digests of the keys of each other member
 */
export function keyChangeFaults(
  setting: string,
  before: readonly NamedKey[],
  after: readonly NamedKey[],
  others: ReadonlyMap<string, readonly string[]>,
): string[] {
  const namesOf = (holds: (digests: readonly string[]) => boolean): string =>
    [...others]
      .flatMap(([name, digests]) => (holds(digests) ? name : []))
      .sort()
      .join(', ');
  const faults: string[] = [];
  const first = after[0]!;
  const lacking = namesOf((digests) => !digests.includes(first.digest));
  if (first.digest !== before[0]!.digest && lacking !== '')
    faults.push(
      `${setting} begins with the key "${first.id}", which is missing or could not be confirmed at ${lacking}; first add it as the last key and reload on all peers, and finish any upgrade`,
    );
  for (const { id, digest } of before) {
    const using = namesOf(([active]) => active === digest);
    if (using !== '' && !after.some((key) => key.digest === digest))
      faults.push(
        `${setting} lacks the key "${id}", which is still the first one at ${using}; keep it until all peers have another first key`,
      );
  }
  return faults;
}
