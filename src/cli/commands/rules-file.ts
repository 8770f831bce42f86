import { uriReader } from '../../cluster/routing/rule-subjects.ts';
import { readBoundedFile } from '../../host/config/bounded-file.ts';
import { formatProblem } from '../../host/config/problem.ts';
import { readRulesText, rulesText } from '../../host/io/rules/index.ts';
import { formatRuleWarning, unresolvedNumbers } from '../../protocol/dcr/index.ts';
import { dcrLimits } from '../../protocol/dcr/limits.ts';
import { printError, type CliOutput } from '../output.ts';

/** Prints the warnings of a rule file. Errors are left to the peer, which reports them in its response. */
export function printWarnings(text: string, file: string, out: CliOutput): void {
  const read = readRulesText(text, file, { uris: uriReader, numbers: unresolvedNumbers });
  if (!read.ok) return;
  for (const warning of read.warnings) out.err(`${formatRuleWarning(warning)}\n`);
}

/** Returns the text of a rule file. On failure it prints the error and returns undefined. */
export async function readText(file: string, out: CliOutput): Promise<string | undefined> {
  try {
    const read = rulesText(await readBoundedFile(file, dcrLimits.fileBytesMax));
    if (read.ok) return read.text;
    out.err(`${formatProblem({ file, ...read.problem })}\n`);
  } catch (error) {
    printError(out, `cannot read ${file}: ${(error as Error).message}`);
  }
  return undefined;
}
