import { resolve } from 'node:path';
import {
  loadEnvFile,
  checkTlsFiles,
  formatProblem,
  processConfig,
  type Config,
} from '../../host/config/index.ts';
import { formatRuleWarning } from '../../protocol/dcr/index.ts';
import { loadPrefixes } from '../../host/io/rules/index.ts';
import { emergencySummary } from '../emergency-summary.ts';
import { probeWarnings, lacksSharedAddress, lossWithoutSharedAddress } from '../failure-advice.ts';
import { outdatedFiles } from '../init/outdated-files.ts';
import { checkModule, checkScript } from '../module-check/module-check.ts';
import { applicationModule } from '../module-check/module-kinds.ts';
import type { CliOutput } from '../output.ts';
import { readConfigWithTls } from '../read-config.ts';
import { supportsProcesses, processCount } from '../start/processes.ts';

/** Returns whether the link certificate names each further worker process, and prints the first error. */
function namesProcesses(file: string, config: Config, out: CliOutput): boolean {
  const count = processCount(config);
  for (let number = 2; number <= count; number++) {
    const [error] = checkTlsFiles(file, processConfig(config, number, count), Date.now()).errors;
    if (error === undefined) continue;
    out.err(`${formatProblem(error)}\n`);
    return false;
  }
  return true;
}

export interface CheckOptions {
  /** A module to check in place of the configured one. */
  readonly application?: string;
  /** Whether the top-level code of the module and the routing script is run. The default is true. */
  readonly runsTopLevel?: boolean;
}

function configuredModule({ application }: Config): string | undefined {
  return application.kind === 'embedded' ? application.module : undefined;
}

/** Returns whether the module and the routing script can be loaded, and prints their faults. */
async function checkCode(
  file: string,
  config: Config,
  options: CheckOptions,
  out: CliOutput,
): Promise<boolean> {
  const { application = configuredModule(config), runsTopLevel = true } = options;
  loadEnvFile(config.application);
  const hasModule = application !== undefined && application !== 'demo';
  if (
    hasModule &&
    !(await checkModule(file, applicationModule, resolve(application), runsTopLevel, out))
  )
    return false;
  return checkScript(file, config, runsTopLevel, out);
}

function printFailureAdvice(file: string, config: Config, out: CliOutput): void {
  for (const text of probeWarnings(config)) out.err(`${file}: warning: ${text}\n`);
  // Some networks allow no shared address, and `doctor` would repeat a warning there for ever.
  if (lacksSharedAddress(config))
    out.out(
      `${file}: note: ${lossWithoutSharedAddress}; to keep them, set sip.floating.internal, as docs/reference/cluster.md describes\n`,
    );
}

async function printPrefixes(config: Config, out: CliOutput): Promise<void> {
  const loaded = await loadPrefixes(config, (warning) =>
    out.err(`${formatRuleWarning(warning)}\n`),
  );
  if (loaded === undefined) return;
  const { file, rows } = loaded.table;
  out.out(
    `${file}: ${rows.size} ${rows.size === 1 ? 'prefix' : 'prefixes'} from ${loaded.source}\n`,
  );
}

/** Runs `sailring check`. Returns 0 if the configuration, its rules, its TLS files and its code are valid, or else 1. */
export async function check(
  file: string,
  out: CliOutput,
  options: CheckOptions = {},
): Promise<number> {
  const config = await readConfigWithTls(file, out);
  if (config === undefined || !supportsProcesses(processCount(config), config, file, out)) return 1;
  if (!namesProcesses(file, config, out)) return 1;
  if (!(await checkCode(file, config, options, out))) return 1;
  await printPrefixes(config, out);
  for (const text of outdatedFiles(file, config)) out.err(`${file}: warning: ${text}\n`);
  printFailureAdvice(file, config, out);
  for (const text of emergencySummary(config)) out.out(`${file}: ${text}\n`);
  out.out(`${file}: ok\n`);
  return 0;
}
