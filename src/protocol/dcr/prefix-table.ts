/**
 * Selects the pool of a SIP request by the longest prefix of the called number. One rule for each prefix would cost one
 * regular expression each, whereas the table costs one hash lookup for each length that its prefixes have.
 *
 * Spreadsheets drop the `+` or `00` of a number, and some carriers do too. Prefixes and numbers are therefore compared
 * without them.
 */
import { dcrLimits } from './limits.ts';
import { canonicalNumber } from './number.ts';
import type { PrefixMap } from './prefix-map.ts';
import type { Rules, Trace, TraceStep } from './rules.ts';
import type { SipSubject, UriReader } from './subject.ts';
import { plainPart } from './uniform-text.ts';

export interface PrefixRow {
  readonly line: number;
  readonly digitCount: number;
  readonly pool: string;
}

export interface PrefixTable {
  readonly file: string;
  /** The rows by the {@link comparedDigits} of their prefix. */
  readonly rows: PrefixMap<PrefixRow>;
}

/** Returns the digits of a number without a leading `+` or `00`. */
export function comparedDigits(number: string): string {
  if (number.startsWith('+')) return number.slice(1);
  return number.startsWith('00') ? number.slice(2) : number;
}

const noRules: Rules = {
  kind: 'rule',
  sipReadings: undefined,
  httpReadings: undefined,
  sipKey: () => null,
  httpKey: () => null,
  selectsOnlyPools: true,
};

/** Returns rules in which the table selects the pool of each SIP request for which the given rules select none. */
export function withPrefixTable(
  given: Rules | undefined,
  table: PrefixTable,
  uris: UriReader,
): Rules {
  const rules = given ?? noRules;
  const { kind, sipPool, httpPool, selectsOnlyPools, sipReadings, httpReadings } = rules;
  return {
    kind,
    httpPool,
    selectsOnlyPools,
    sipReadings,
    httpReadings,
    sipKey: rules.sipKey.bind(rules),
    httpKey: rules.httpKey.bind(rules),
    sipPool: (subject, trace) => sipPool?.(subject, trace) ?? poolOf(table, subject, uris, trace),
    ...(rules.normalizedKey && { normalizedKey: rules.normalizedKey.bind(rules) }),
    ...(rules.offlineKey && { offlineKey: rules.offlineKey.bind(rules) }),
    ...(rules.inScheme && {
      inScheme: (scheme) => withPrefixTable(rules.inScheme!(scheme), table, uris),
    }),
  };
}

/** Matches the usual Request-URI of a call, which needs no full parse. */
const plainNumberUri = /^sips?:\+\d+@/;

function poolOf(
  table: PrefixTable,
  { requestUri, prefixDigitsMin }: SipSubject,
  uris: UriReader,
  trace: Trace | undefined,
): string | null {
  const { file, rows } = table;
  if ((trace ?? prefixDigitsMin) === undefined && plainNumberUri.test(requestUri))
    return (
      rows.longest(requestUri, requestUri.indexOf('+') + 1, requestUri.indexOf('@'))?.pool ?? null
    );
  const number = calledNumber(requestUri, uris);
  const digits = comparedDigits(number);
  const found = rows.longest(digits, 0, digits.length);
  const row = found && found.digitCount >= (prefixDigitsMin ?? 0) ? found : undefined;
  trace?.(stepOf(file, number, row));
  return row?.pool ?? null;
}

/** Returns the number in a Request-URI. It is empty for a name, an extension or an emergency number: 911 is not in +91. */
function calledNumber(requestUri: string, uris: UriReader): string {
  const number =
    canonicalNumber(plainPart(requestUri, 'user') ?? uris.uri(requestUri)?.user ?? '') ?? '';
  return number.startsWith('+') || number.length >= dcrLimits.numberDigitsMin ? number : '';
}

function stepOf(file: string, number: string, row: PrefixRow | undefined): TraceStep {
  if (row === undefined) {
    const element =
      number === ''
        ? `${file} applies only to numbers with "+" or at least ${dcrLimits.numberDigitsMin} digits`
        : `no prefix of ${number} in ${file}`;
    return { line: 0, column: 0, depth: 0, element, value: null };
  }
  const prefix = number.slice(0, number.length - comparedDigits(number).length + row.digitCount);
  return {
    line: row.line,
    column: 1,
    depth: 0,
    element: `prefix ${prefix} in ${file}`,
    value: row.pool,
  };
}
