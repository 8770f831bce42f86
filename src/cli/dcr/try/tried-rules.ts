import { defaultPool } from '../../../base/pool.ts';
import {
  formatRuleError,
  formatRuleWarning,
  unresolvedNumbers,
} from '../../../protocol/dcr/index.ts';
import type { RuleDocument, Rules, TraceStep } from '../../../protocol/dcr/index.ts';
import { loadRules } from '../../../host/io/rules/index.ts';
import { uriReader } from '../../../cluster/routing/rule-subjects.ts';
import type { ExplainedRequest } from '../../explain/request-file.ts';
import type { CliOutput } from '../../output.ts';
import { poolOf, routingKeyOf, rulesFor } from '../evaluate.ts';
import { namesDroppedParts } from './shortened-addresses.ts';

/** A loaded rule file. */
export interface TriedRules {
  readonly file: string;
  readonly rules: Rules;
  readonly document: RuleDocument | undefined;
  /** Whether the rules of a protocol name a part that the access log of a peer leaves out. */
  readonly namesDropped: Readonly<Record<'http' | 'sip', boolean>>;
  /** The errors of a plug-in, which the caller removes after each request. */
  readonly errors: string[];
}

/** The value of one section, and the last element that was evaluated. */
interface Result {
  readonly value: string | null;
  readonly last: TraceStep | undefined;
}

export interface Decision {
  readonly key: Result;
  readonly pool: Result;
  readonly poolName: string;
}

/** Loads a rule file and prints its errors and warnings. Returns undefined if it is invalid. */
export async function loadTriedRules(
  file: string,
  options: { readonly mergeSimilarKeys?: boolean },
  out: CliOutput,
): Promise<TriedRules | undefined> {
  const errors: string[] = [];
  const tools = { uris: uriReader, numbers: unresolvedNumbers };
  const loaded = await loadRules(file, tools, ({ text }) => errors.push(`${file}: ${text}`));
  if (!loaded.ok) {
    for (const error of loaded.errors) out.err(`${formatRuleError(error)}\n`);
    return undefined;
  }
  for (const warning of loaded.warnings) out.err(`${formatRuleWarning(warning)}\n`);
  const { document } = loaded;
  const rules = rulesFor(loaded.rules, options);
  return { file, rules, document, namesDropped: namesDroppedParts(document), errors };
}

export function decide(rules: Rules, request: ExplainedRequest): Decision {
  const pool = resultOf(poolOf, rules, request);
  return { key: resultOf(routingKeyOf, rules, request), pool, poolName: pool.value ?? defaultPool };
}

function resultOf(evaluate: typeof poolOf, rules: Rules, request: ExplainedRequest): Result {
  let last: TraceStep | undefined;
  const value = evaluate(rules, request, (step) => {
    last = step;
  });
  // ENUM is off, so a result is never pending.
  return { value: typeof value === 'string' ? value : null, last };
}
