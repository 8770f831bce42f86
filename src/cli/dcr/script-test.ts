import { isDeepStrictEqual } from 'node:util';
import { openTrial } from '../../host/features/script/tools.ts';
import type { CliOutput } from '../output.ts';
import type { ScriptCase } from './cases-file.ts';
import type { WrongDecision } from './test-report.ts';

/** Returns the cases that a routing script fails. If the script cannot be loaded, it prints why and returns undefined. */
export async function wrongDecisions(
  file: string,
  cases: readonly ScriptCase[],
  out: CliOutput,
): Promise<WrongDecision[] | undefined> {
  const trial = await openTrial(file).catch((error: unknown) =>
    out.err(`${file}: error: ${(error as Error).message}\n`),
  );
  if (trial === undefined) return undefined;
  const wrong: WrongDecision[] = [];
  for (const { name, line, column, request, stated, decision: expected } of cases) {
    const result = await (request.kind === 'sip'
      ? trial.testSip(request.message!, stated)
      : trial.testHttp(request.head!, stated));
    const place = { name, line, column, expected };
    if ('fault' in result) wrong.push({ ...place, fault: result.fault });
    else if (!isDeepStrictEqual(asInCasesFile(result.decision), expected))
      wrong.push({ ...place, decision: asInCasesFile(result.decision) });
  }
  await trial.close();
  return wrong;
}

/** A cases file has every number as text, and no undefined members. */
function asInCasesFile(decision: unknown): unknown {
  return JSON.parse(JSON.stringify(decision ?? null), (_name, value: unknown) =>
    typeof value === 'number' ? String(value) : value,
  );
}
