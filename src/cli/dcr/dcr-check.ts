import { configuredPools } from '../../host/config/configured-pools.ts';
import type { Config } from '../../host/config/index.ts';
import { missingPoolWarnings } from '../../observability/diagnostics/missing-pools.ts';
import {
  constantPools,
  formatRuleError,
  formatRuleWarning,
  unresolvedNumbers,
} from '../../protocol/dcr/index.ts';
import type { RuleDocument } from '../../protocol/dcr/index.ts';
import { loadRules } from '../../host/io/rules/index.ts';
import { uriReader } from '../../cluster/routing/rule-subjects.ts';
import type { CliOutput } from '../output.ts';
import { visible } from './explanation.ts';
import { removedHeaderWarnings } from '../../observability/diagnostics/removed-headers.ts';

/**
 * Runs `sailring dcr check FILE`, which prints a summary of the rules, or each error as `file:line:column: error:
 * text`. Warnings have the same format and do not fail the check.
 *
 * @param config the configuration that uses the rules, whose pools and trunks are then compared with them
 * @returns the exit code: 0 if the file is valid, or else 1
 */
export async function dcrCheck(file: string, out: CliOutput, config?: Config): Promise<number> {
  // Loading does not call a plug-in's functions, so no run-time error needs to be handled.
  const loaded = await loadRules(
    file,
    { uris: uriReader, numbers: unresolvedNumbers },
    () => undefined,
  );
  if (!loaded.ok) {
    for (const error of loaded.errors) out.err(`${formatRuleError(error)}\n`);
    return 1;
  }
  for (const warning of loaded.warnings) out.err(`${formatRuleWarning(warning)}\n`);
  if (config !== undefined)
    for (const warning of mismatches(loaded.document, config)) out.err(`${warning}\n`);
  const what =
    loaded.rules.kind === 'plugin'
      ? 'plug-in module'
      : `${loaded.sipRules} sip rules, ${loaded.httpRules} http rules`;
  out.out(`${file}: ok (${what}${poolSummary(loaded.document)})\n`);
  return 0;
}

/** Returns the warnings about rules that do not fit the configuration. */
function mismatches(document: RuleDocument | undefined, config: Config): string[] {
  const pools = configuredPools(config);
  return [
    ...(pools === undefined ? [] : missingPoolWarnings(document, pools)),
    ...removedHeaderWarnings(document, config).map(formatRuleWarning),
  ];
}

function poolSummary(document: RuleDocument | undefined): string {
  if (document === undefined) return '';
  const { sipPools, httpPools } = document;
  if (sipPools.length + httpPools.length === 0) return '';
  const names = [...new Set(constantPools(document).map(({ pool }) => visible(pool)))];
  const named = names.length === 0 ? '' : `; named pools: ${names.join(', ')}`;
  return `, ${sipPools.length} sip pool rules, ${httpPools.length} http pool rules${named}`;
}
