/** Returns whether two plain objects or arrays have equal content. Undefined members and the order of members do not count. */
export function isAlike(one: object, other: object): boolean {
  return JSON.stringify(sorted(one)) === JSON.stringify(sorted(other));
}

function sorted(value: object): unknown[] {
  return Object.entries(value)
    .filter(([, one]) => one !== undefined)
    .sort(([a], [b]) => (a < b ? -1 : 1))
    .map(([name, one]) => [
      name,
      typeof one === 'object' ? sorted(one as object) : (one as unknown),
    ]);
}
