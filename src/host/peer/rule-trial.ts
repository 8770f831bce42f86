import { trialLimits } from '../admin/limits.ts';
import type { TrialOrder } from '../admin/trial-pages.ts';
import type { Core } from '../core/core.ts';
import type { RuleError } from '../../protocol/dcr/index.ts';
import { explain, savedRequest } from '../../observability/diagnostics/explain/index.ts';
import { missingPools, servedPools } from '../../observability/diagnostics/missing-pools.ts';
import { removedHeaderWarnings } from '../../observability/diagnostics/removed-headers.ts';
import {
  peerWithRules,
  type Evaluator,
} from '../../observability/diagnostics/trial/peer-with-rules.ts';
import type { Finding, Trial, TriedSample } from '../../observability/diagnostics/trial/shape.ts';
import { triedRoute } from '../../observability/diagnostics/trial/tried-route.ts';
import type { PeerRules } from './rules.ts';

const warmUpDraft = `<user-centric-rules>
  <sip-rules><request-uri><match>^sip:([^@]+)@</match></request-uri></sip-rules>
</user-centric-rules>`;
let isWarm = false;

/** The first draft of a process makes V8 compile the parser and the checks, which would use up half of its budget. */
function warmUp(rules: PeerRules): void {
  if (!isWarm) rules.readDraft(warmUpDraft);
  isWarm = true;
}

/**
 * Checks a draft as `dcr check` does, and explains each sample request twice: with the rules in force and with the
 * draft. It changes no state and sends nothing. It rejects if the draft exceeds its budget.
 */
export async function tryDraft(
  core: Core,
  rules: PeerRules,
  { draft, requests, client, budget }: TrialOrder,
): Promise<Trial> {
  warmUp(rules);
  const read = budget.run(() => rules.readDraft(draft));
  const warnings = read.ok
    ? budget.run(() => [
        ...read.warnings,
        ...missingPools(read.document, servedPools(core.view())),
        ...removedHeaderWarnings(read.document, core.config),
      ])
    : [];
  const activeKeys = core.keySelector.preview(rules.keys.rules);
  const draftKeys = read.ok ? budget.run(() => core.keySelector.preview(read.rules)) : undefined;

  const unresolved = new Set<string>();
  // The rules in force have no budget, because an interruption could damage the caches that real requests use.
  const quietly: Evaluator = (evaluate) => rules.withoutEffects(unresolved, evaluate);
  const withinBudget: Evaluator = (evaluate) => {
    const result = quietly(() => budget.run(evaluate));
    const isTooLong = typeof result === 'string' && result.length > trialLimits.keyCharactersMax;
    return isTooLong ? budget.abort() : result;
  };

  const route = async (text: string): Promise<TriedSample> => {
    if (savedRequest(text) === undefined)
      return {
        error:
          'expected a URI like sip:42@example.com, a URL like https://example.com/, or a whole request',
      };
    const known = core.explainable();
    if (known === undefined) return { error: 'this peer is still starting; try again in a moment' };
    const before = await explain(text, client, peerWithRules(known, activeKeys, quietly));
    if (typeof before === 'string') return { error: before };
    const inForce = triedRoute(before);
    if (draftKeys === undefined) return { inForce };
    const after = await explain(text, client, peerWithRules(known, draftKeys, withinBudget));
    return typeof after === 'string' ? { error: after } : { inForce, draft: triedRoute(after) };
  };
  const tried: TriedSample[] = [];
  for (const text of requests) tried.push(text.trim() === '' ? {} : await route(text));

  return {
    errors: findingsOf(read.ok ? [] : read.errors),
    warnings: findingsOf(warnings).sort((one, other) => one.line - other.line),
    requests: tried,
    unresolved: [...unresolved],
  };
}

function findingsOf(errors: readonly RuleError[]): Finding[] {
  return errors.map(({ line, column, text }) => ({ line, column, text }));
}
