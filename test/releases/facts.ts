/*
 * A public surface is a set of facts, each one line of text. There are two kinds.
 *
 * - An offer is something that users can rely on: `config sip.t1Ms: defaults to 500`. It must stay.
 * - A demand restricts how users may use an offer: `config sip.t1Ms: may be integer; requires at least 10`. It may be
 *   relaxed or dropped, but an offer of a release must not get a new or a stricter demand.
 */

const separator = '; requires ';

export function demand(offer: string, requirement: string): string {
  return offer + separator + requirement;
}

/** Returns what `today` has lost or changed of a release, as `lost FACT` and `new FACT`. */
export function breaks(release: readonly string[], today: readonly string[]): string[] {
  const [before, now] = [new Set(release), new Set(today)];
  const lost = release.filter(
    (fact) => !fact.includes(separator) && !now.has(fact) && !now.has(widened(fact)),
  );
  const added = today.filter((fact) => {
    const [offer = '', requirement] = fact.split(separator);
    if (requirement === undefined || before.has(fact) || !before.has(offer)) return false;
    return !release.some((old) => isWeakerBound(fact, old));
  });
  return [...lost.map((fact) => `lost ${fact}`), ...added.map((fact) => `new ${fact}`)];
}

/** Returns the offer that includes this one: any string includes a word or a pattern, and a number an integer. */
function widened(fact: string): string {
  return fact
    .replace(/: may be (?:".*"|string matching .*)$/u, ': may be string')
    .replace(/: may be integer$/u, ': may be number');
}

function isWeakerBound(fact: string, than: string): boolean {
  const bound = /^(.*; requires (at least|more than|at most|less than)) (\S+)(.*)$/u;
  const [, start, relation, value, unit] = bound.exec(fact) ?? [];
  const [, otherStart, , otherValue, otherUnit] = bound.exec(than) ?? [];
  if (start === undefined || start !== otherStart || unit !== otherUnit) return false;
  const isLower = relation === 'at least' || relation === 'more than';
  return isLower ? Number(value) < Number(otherValue) : Number(value) > Number(otherValue);
}
