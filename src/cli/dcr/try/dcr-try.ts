/**
 * `sailring dcr try` shows what a draft of the rules would do with recorded traffic.
 *
 * The input streams through four steps: `text-lines.ts` decodes it, `traffic-reader.ts` finds the requests,
 * `initial-requests.ts` selects those that rules route, and `trial.ts` evaluates and counts them. No step keeps more
 * than `limits.ts` allows, so files of any size can be read.
 */
import { createReadStream } from 'node:fs';
import { stat } from 'node:fs/promises';
import { Readable } from 'node:stream';
import { printError, type CliOutput } from '../../output.ts';
import { tryLimits } from './limits.ts';
import { counted, percent } from './report-layout.ts';
import { formatTryReport } from './report-text.ts';
import { textLines, type Chunks } from './text-lines.ts';
import { TrafficReader } from './traffic-reader.ts';
import { Trial, type TryReport } from './trial.ts';
import { loadTriedRules } from './tried-rules.ts';

export interface TryOptions {
  readonly instances: number;
  /** The rule file with which the draft is compared. */
  readonly against?: string;
  /** The name of the listener at which all requests have arrived. */
  readonly listener?: string;
  readonly mergeSimilarKeys?: boolean;
  readonly json?: boolean;
}

/**
 * Runs `sailring dcr try RULES FILE…`.
 *
 * @returns the exit code: 1 if a rule file is invalid, a file cannot be read to its end or no request is found, or else 0
 */
export async function dcrTry(
  rulesFile: string,
  files: readonly string[],
  options: TryOptions,
  out: CliOutput,
): Promise<number> {
  const { against } = options;
  const draft = await loadTriedRules(rulesFile, options, out);
  const other = against === undefined ? undefined : await loadTriedRules(against, options, out);
  if (draft === undefined || (against !== undefined && other === undefined)) return 1;

  const trial = new Trial(draft, other, options.instances, options.listener);
  let isComplete = true;
  for (const file of files) {
    try {
      await readInto(trial, file, out);
    } catch (error) {
      out.err(`${file}: error: cannot be read: ${(error as Error).message}\n`);
      isComplete = false;
    }
  }
  return printReport(trial.report(), isComplete, options, out);
}

/** Prints the report and returns the exit code. */
function printReport(
  report: TryReport,
  isComplete: boolean,
  options: TryOptions,
  out: CliOutput,
): number {
  const isEmpty = report.requests.total === 0;
  if (isEmpty && !isComplete) return 1;
  out.out(`${options.json === true ? JSON.stringify(report) : formatTryReport(report)}\n`);
  if (isEmpty)
    printError(
      out,
      'found no request that rules route; pass a text capture, an access log in common, combined, HAProxy or Sailring format, or a list of URLs or SIP URIs',
    );
  return isComplete && !isEmpty ? 0 : 1;
}

async function readInto(trial: Trial, file: string, out: CliOutput): Promise<void> {
  const { name, sizeBytes, stream } =
    file === '-'
      ? { name: 'stdin', sizeBytes: 0, stream: undefined }
      : { name: file, sizeBytes: (await stat(file)).size, stream: createReadStream(file) };
  const reader = new TrafficReader(name, trial.input);
  let shownAtMs = -Infinity;
  try {
    for await (const lines of textLines(stream ?? (await standardInput(out)))) {
      for (const line of lines) reader.add(line);
      if (performance.now() - shownAtMs < tryLimits.progressMs) continue;
      shownAtMs = performance.now();
      const part =
        stream && sizeBytes > 0 ? `${percent(stream.bytesRead / sizeBytes)} of` : 'reading';
      out.progress?.(`${counted(trial.requests.total, 'request')}, ${part} ${name}`);
    }
    reader.end();
  } finally {
    stream?.destroy();
    out.progress?.('');
  }
}

async function standardInput(out: CliOutput): Promise<Chunks> {
  return out.streamStdin?.() ?? Readable.from([await out.readStdin()]);
}
