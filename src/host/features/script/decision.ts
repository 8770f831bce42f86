/*
 * The checks that the decisions for SIP and for HTTP share. Nothing is repaired, because `{ staus: 403 }` must not admit a
 * request. No message quotes a value, because that may be a client's text or a secret.
 */

/** A result of the script that is no valid decision. The message says what is wrong with it. */
export class InvalidDecision extends Error {}

export type HeaderLine = readonly [name: string, value: string];

export interface HeaderEdits {
  /** The names whose lines in the request are removed. A name may end with `*`. */
  readonly removed: readonly string[];
  readonly lines: readonly HeaderLine[];
}

export const noHeaderEdits: HeaderEdits = { removed: [], lines: [] };

/** Control characters could end a header line. A tab is allowed, because a value that was copied from a request may have one. */
const controlCharacter = /[^\P{Cc}\t]/u;
const headerName = /^[a-z][\w.-]*$/iu;
const headerFamily = /^[xp]-[\w.-]*\*$/iu;

export function demand(condition: boolean, problem: string): asserts condition {
  if (!condition) throw new InvalidDecision(problem);
}

/** Returns the members of a plain object. */
export function membersOf(value: unknown, what: string): Readonly<Record<string, unknown>> {
  const prototype: unknown = typeof value === 'object' && value && Object.getPrototypeOf(value);
  const isPlain = prototype === Object.prototype || (prototype === null && value !== null);
  demand(isPlain, `${what} is not a plain object`);
  return value as Record<string, unknown>;
}

export function demandOnly(members: object, allowed: readonly string[]): void {
  const other = Object.keys(members).find((name) => !allowed.includes(name));
  if (other === undefined) return;
  throw new InvalidDecision(
    `this kind of decision has only ${allowed.join(', ')}, but not ${other}`,
  );
}

export function isLine(value: unknown): value is string {
  return typeof value === 'string' && !controlCharacter.test(value);
}

/**
 * Reads `pool` and `key`. A pool that is present but undefined is invalid, so that a column that is missing in a database row
 * does not select the default pool.
 */
export function placementOf(members: Readonly<Record<string, unknown>>): {
  pool: string | undefined;
  key: string | undefined;
} {
  const { pool, key } = members;
  demand(!('pool' in members) || (isLine(pool) && pool !== ''), 'pool is not the name of a pool');
  demand(
    key === undefined || (isLine(key) && key !== ''),
    'key is empty or not a text on one line',
  );
  return { pool: (pool as string | undefined)?.toLowerCase(), key };
}

/** @param isReserved gets a name in lower case, with `-` for `_`, because some servers map both to the same variable */
export function headerEditsOf(
  headers: unknown,
  isReserved: (name: string) => boolean,
): HeaderEdits {
  if (headers === undefined) return noHeaderEdits;
  const members = membersOf(headers, 'headers');
  const names = Object.keys(members);
  const lines: HeaderLine[] = [];
  for (const name of names) {
    const value = members[name];
    demand(
      headerName.test(name) || (value === null && headerFamily.test(name)),
      'a header name is invalid',
    );
    demand(
      !isReserved(name.toLowerCase().replaceAll('_', '-')),
      `the header ${name} cannot be changed`,
    );
    if (value === null) continue;
    for (const each of Array.isArray(value) ? (value as unknown[]) : [value]) {
      demand(isLine(each), `the value of ${name} is not a text on one line`);
      lines.push([name, each]);
    }
  }
  return { removed: names, lines };
}
