import { visible } from '../dcr/explanation.ts';

/** The result of one check. `skipped` means that the check could not be made, which proves nothing either way. */
export interface Finding {
  readonly result: 'ok' | 'skipped' | 'warning' | 'failed';
  /** What was checked, such as `floating udp 192.0.2.10:5060`. */
  readonly check: string;
  readonly text: string;
  readonly remedy?: string;
}

export function finding(
  result: Finding['result'],
  check: string,
  text: string,
  remedy?: string,
): Finding {
  return { result, check, text, ...(remedy === undefined ? {} : { remedy }) };
}

/** The name of the checks that repeat what `sailring status` shows. */
export const statusCheck = 'status';

/** The body of `--json`. */
export interface Verdict {
  /** Whether the exit code is 0. */
  readonly ok: boolean;
  /** Whether no check was skipped. */
  readonly isComplete: boolean;
  readonly checks: readonly Finding[];
}

/** A warning of `status` counts against the site. Other warnings, such as those about the file, occur on healthy sites. */
export function verdictOf(checks: readonly Finding[]): Verdict {
  const isProblem = ({ result, check }: Finding): boolean =>
    result === 'failed' || (result === 'warning' && check === statusCheck);
  const isComplete = checks.every(({ result }) => result !== 'skipped');
  return { ok: !checks.some(isProblem), isComplete, checks };
}

/** The word with which the last line begins, for the worst result among the checks. */
const verdicts = [
  ['failed', 'FAILED'],
  ['warning', 'WARNING'],
  ['skipped', 'INCOMPLETE'],
  ['ok', 'OK'],
] as const;

/** Returns one line for each check, and a last line that counts the results. */
export function textOf(checks: readonly Finding[]): string {
  const byResult = Map.groupBy(checks, ({ result }) => result);
  const [, verdict] = verdicts.find(([result]) => byResult.has(result)) ?? verdicts[3];
  const counts = verdicts.map(([result]) => {
    const count = byResult.get(result)?.length ?? 0;
    return `${count} ${result}${result === 'warning' && count !== 1 ? 's' : ''}`;
  });
  return [...checks.map(lineOf), '', `${verdict}: ${counts.join(', ')}`].join('\n');
}

function lineOf({ result, check, text, remedy }: Finding): string {
  const word = result === 'ok' || result === 'skipped' ? result : result.toUpperCase();
  // The advice of the overview consists of whole sentences.
  const next = remedy === undefined ? '' : `${check === statusCheck ? '.' : ';'} ${remedy}`;
  return visible(`${word.padEnd(7)}  ${check}: ${text}${next}`);
}
