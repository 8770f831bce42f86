import type { Branch } from '../../protocol/dcr/index.ts';
import { visible } from './explanation.ts';

/** A request that did not get the expected routing key or pool. */
export interface WrongKey {
  readonly name: string;
  /** The request's position in the test cases file, counted from 1. */
  readonly line: number;
  readonly column: number;
  readonly key: string | null;
  /** The rule element that produced the routing key. */
  readonly by: { readonly line: number; readonly column: number; readonly element: string } | null;
  readonly expected: string | null;
  /**
   * If the test case states no expected routing key, the request of that case whose routing key was expected instead.
   */
  readonly sharedWith?: string;
  /** Present if `key` and `expected` are pool names. */
  readonly isPool?: true;
}

/** A request that did not get the expected decision from a routing script. Null stands for no decision. */
export interface WrongDecision extends Pick<WrongKey, 'name' | 'line' | 'column'> {
  readonly expected: unknown;
  readonly decision?: unknown;
  /** Why the script has failed, in which case there is no `decision`. */
  readonly fault?: string;
}

/** The result of `dcr test` for one rule file. `--json` prints this object. */
export interface TestReport {
  readonly rules: string;
  readonly cases: string;
  /** The number of requests that were evaluated. */
  readonly messages: number;
  readonly wrong: readonly (WrongKey | WrongDecision)[];
  /** The number of rule elements that can produce a routing key, or 0 for a plug-in. */
  readonly branches: number;
  /** The rule elements that could produce a routing key but did so for none of the test requests. */
  readonly unreached: readonly Branch[];
}

/** Formats the report as lines that start with a file position, followed by a summary line. */
export function formatReport(report: TestReport): {
  readonly errors: readonly string[];
  readonly lines: readonly string[];
} {
  const { rules, cases, messages, wrong, branches, unreached } = report;
  const facts = [`${messages} messages`];
  if (branches > 0) facts.push(`${branches - unreached.length} of ${branches} branches reached`);
  return {
    errors: wrong.map(
      (one) =>
        `${cases}:${one.line}:${one.column}: error: ${'key' in one ? wrongText(one, rules) : decisionText(one)}`,
    ),
    lines: [
      ...unreached.map((branch) => `${rules}:${branch.line}:${branch.column}: ${missed(branch)}`),
      `${rules}: ${wrong.length === 0 ? 'ok' : `${wrong.length} wrong`} (${facts.join(', ')})`,
    ],
  };
}

function wrongText(
  { name, key, by, expected, sharedWith, isPool }: WrongKey,
  rules: string,
): string {
  const what = isPool ? 'pool' : 'key';
  const shown = (value: string | null): string =>
    value === null ? `no ${what}` : `the ${what} "${visible(value)}"`;
  const branch = by === null ? '' : ` by ${positionOf(by, rules)}`;
  const wanted =
    sharedWith === undefined
      ? shown(expected)
      : expected === null
        ? 'one key for all of them'
        : `${shown(expected)}, as "${visible(sharedWith)}" has`;
  return `"${visible(name)}" has ${shown(key)}${branch}; expected ${wanted}`;
}

function decisionText({ name, expected, decision, fault }: WrongDecision): string {
  const shown = (value: unknown): string =>
    value === null ? 'no decision' : `the decision ${JSON.stringify(value)}`;
  const result = fault === undefined ? `has ${shown(decision)}` : `makes the script fail: ${fault}`;
  return visible(`"${name}" ${result}; expected ${shown(expected)}`);
}

function positionOf({ line, element }: NonNullable<WrongKey['by']>, rules: string): string {
  return line === 0 ? rules : `${rules}:${line} ${visible(element)}`;
}

function missed({ element, isEvaluated }: Branch): string {
  const how = isEvaluated ? 'evaluated, but had no value' : 'never evaluated';
  return `no message reaches ${visible(element)} (${how})`;
}
