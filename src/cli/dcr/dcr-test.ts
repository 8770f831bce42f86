import { defaultPool } from '../../base/pool.ts';
import { poolOf, routingKeyOf, rulesFor } from './evaluate.ts';
import { readBoundedFile } from '../../host/config/bounded-file.ts';
import { cliLimits } from '../limits.ts';
import { formatProblem } from '../../host/config/index.ts';
import { Coverage, formatRuleError, formatRuleWarning } from '../../protocol/dcr/index.ts';
import type { Branch, KeyResult, Rules, Trace, TraceStep } from '../../protocol/dcr/index.ts';
import { loadRules } from '../../host/io/rules/index.ts';
import { uriReader } from '../../cluster/routing/rule-subjects.ts';
import { readCases, type Case, type CaseMessage, type Cases } from './cases-file.ts';
import type { CliOutput } from '../output.ts';
import { wrongDecisions } from './script-test.ts';
import { formatReport, type TestReport, type WrongKey } from './test-report.ts';
import { readdirSync, statSync } from 'node:fs';
import { basename, dirname, extname, join } from 'node:path';

export interface TestOptions {
  /** Whether to print one line of JSON for each rule file instead of text. */
  readonly json?: boolean;
  readonly mergeSimilarKeys?: boolean;
  /**
   * The path of the test cases file. By default, the cases for `NAME.xml` are read from `NAME.cases.yaml` next to it.
   */
  readonly cases?: string;
}

/**
 * Runs `sailring dcr test FILE…`, which checks that each test request gets the expected routing key and pool, and lists the
 * branches of the rules that no request reaches.
 * @param files rule files or test cases files; `NAME.xml` is paired with `NAME.cases.yaml` in the same folder
 * @returns the exit code: 1 if a routing key is wrong or a file is invalid, or else 0
 */
export async function dcrTest(
  files: readonly string[],
  options: TestOptions,
  out: CliOutput,
): Promise<number> {
  let exitCode = 0;
  const seen = new Set<string>();
  for (const file of files) {
    const pair = options.cases === undefined ? pairOf(file) : { rules: file, cases: options.cases };
    if (typeof pair === 'string') {
      out.err(`${file}: error: ${pair}\n`);
      exitCode = 1;
    } else if (!seen.has(pair.rules)) {
      seen.add(pair.rules);
      if (!(await testPair(pair, options, out))) exitCode = 1;
    }
  }
  out.exitSoon?.();
  return exitCode;
}

/** Tests one rule file, prints the report and returns whether all cases passed. */
async function testPair(pair: RulePair, options: TestOptions, out: CliOutput): Promise<boolean> {
  const cases = await loadCases(pair.cases, out);
  if (cases === undefined) return false;
  if (cases.scriptCases.length > 0) return testScript(pair, cases, options, out);
  const numbers = { resolve: (number: string) => cases.numbers[number] ?? number };
  const faults: string[] = [];
  const loaded = await loadRules(pair.rules, { uris: uriReader, numbers }, ({ text }) =>
    faults.push(text),
  );
  if (!loaded.ok) {
    for (const error of loaded.errors) out.err(`${formatRuleError(error)}\n`);
    return false;
  }
  for (const warning of loaded.warnings) out.err(`${formatRuleWarning(warning)}\n`);
  const coverage = new Coverage();
  const rules = rulesFor(loaded.rules, options);
  const wrong = cases.cases.flatMap((testCase) => wrongResults(testCase, rules, coverage));
  const branches = loaded.document === undefined ? [] : coverage.branches(loaded.document);
  for (const fault of new Set(faults)) out.err(`${pair.rules}: error: plug-in error: ${fault}\n`);
  report({ ...pair, ...countsOf(cases, branches), wrong }, options, out);
  return wrong.length === 0 && faults.length === 0;
}

async function testScript(
  pair: RulePair,
  { scriptCases }: Cases,
  options: TestOptions,
  out: CliOutput,
): Promise<boolean> {
  const wrong = await wrongDecisions(pair.rules, scriptCases, out);
  if (wrong === undefined) return false;
  report(
    { ...pair, messages: scriptCases.length, branches: 0, unreached: [], wrong },
    options,
    out,
  );
  return wrong.length === 0;
}

function countsOf(
  { cases }: Cases,
  branches: readonly Branch[],
): Pick<TestReport, 'messages' | 'branches' | 'unreached'> {
  return {
    messages: cases.reduce((sum, { messages }) => sum + messages.length, 0),
    branches: branches.length,
    unreached: branches.filter(({ hadValue }) => !hadValue),
  };
}

function report(found: TestReport, { json }: TestOptions, out: CliOutput): void {
  if (json === true) return out.out(`${JSON.stringify(found)}\n`);
  const { errors, lines } = formatReport(found);
  for (const line of errors) out.err(`${line}\n`);
  for (const line of lines) out.out(`${line}\n`);
}

async function loadCases(file: string, out: CliOutput): Promise<Cases | undefined> {
  let bytes: Buffer;
  try {
    bytes = await readBoundedFile(file, cliLimits.casesFileBytesMax);
  } catch (error) {
    out.err(`${file}: error: cannot be read: ${(error as Error).message}\n`);
    return undefined;
  }
  const read = readCases(bytes, file);
  if (read.ok) return read;
  for (const problem of read.problems) out.err(`${formatProblem(problem)}\n`);
  return undefined;
}

interface Answer {
  readonly message: CaseMessage;
  /** The routing key or the pool. */
  readonly key: string | null;
  /** The rule element that produced the value. */
  readonly by: TraceStep | undefined;
}

/** Returns the requests of a test case that get an unexpected routing key or pool. */
function wrongResults(testCase: Case, rules: Rules, coverage: Coverage): readonly WrongKey[] {
  const answersOf = (evaluate: typeof routingKeyOf): readonly Answer[] =>
    testCase.messages.map((message) =>
      answerOf(message, (trace) => evaluate(rules, message.request, trace), coverage),
    );
  const keys = answersOf(routingKeyOf);
  const pools = answersOf(poolOf).map((answer) => ({ ...answer, key: answer.key ?? defaultPool }));
  return [
    ...(testCase.checksKey ? wrongValues(keys, testCase.key) : []),
    ...wrongValues(pools, testCase.pool).map((wrong) => ({ ...wrong, isPool: true as const })),
  ];
}

/** If the case does not state the expected value, the first value that one of its requests gets is expected for the rest. */
function wrongValues(
  answers: readonly Answer[],
  stated: string | null | undefined,
): readonly WrongKey[] {
  const measure = answers.find(({ key }) => key !== null) ?? answers[0]!;
  const isShared = stated === undefined;
  const expected = isShared ? measure.key : stated;
  return answers
    .filter(({ key }) => key !== expected || (isShared && key === null))
    .map(({ message: { name, line, column }, key, by }) => ({
      name,
      line,
      column,
      key,
      by: by === undefined ? null : { line: by.line, column: by.column, element: by.element },
      expected,
      ...(isShared ? { sharedWith: measure.message.name } : {}),
    }));
}

function answerOf(
  message: CaseMessage,
  run: (trace: Trace) => KeyResult,
  coverage: Coverage,
): Answer {
  const steps: TraceStep[] = [];
  const key = run((step) => {
    steps.push(step);
    coverage.add(step);
  });
  // The simulated ENUM lookups are synchronous, so a result is never pending.
  if (typeof key !== 'string') return { message, key: null, by: undefined };
  // Rule evaluation stops at the element that yields the value, so that element is the last step of the trace.
  return { message, key, by: steps.at(-1) };
}

/** A rule file and its test cases file. */
interface RulePair {
  readonly rules: string;
  readonly cases: string;
}

const casesExtensions = ['.cases.yaml', '.cases.yml'];
const ruleExtensions = ['.xml', '.mjs', '.js', '.mts', '.ts'];

/**
 * Finds the counterpart of a file in the same folder, such as `room.cases.yaml` for `room.xml` or the reverse. Returns
 * an error message if the counterpart is missing or ambiguous.
 */
function pairOf(file: string): RulePair | string {
  const entry = statSync(file, { throwIfNoEntry: false });
  if (entry === undefined) return 'there is no such file';
  if (entry.isDirectory()) return `it is a folder; name its files, as in ${join(file, '*.xml')}`;
  const isCases = /\.ya?ml$/i.test(file);
  const base = basename(file).replace(isCases ? /(?:\.cases)?\.ya?ml$/i : extname(file), '');
  const extensions = isCases ? ruleExtensions : casesExtensions;
  const folder = dirname(file);
  const expected = join(folder, base + extensions[0]!);
  const names = readdirSync(folder).filter((name) => name.startsWith(base));
  const [found, other] = extensions
    .flatMap((it) => names.filter((name) => name.slice(base.length).toLowerCase() === it))
    .map((name) => join(folder, name));
  if (found === undefined) {
    return isCases
      ? `no rule file found next to it; expected ${expected} or a module of that name`
      : `no test cases found next to it; create ${expected}, or pass a file with --cases`;
  }
  if (other !== undefined) return `both ${found} and ${other} match it; name one of them`;
  return isCases ? { rules: found, cases: file } : { rules: file, cases: found };
}
