import type { Config, ConfigResult } from '../host/config/index.ts';
import { checkTlsFiles, formatProblem, formatWarning, loadConfig } from '../host/config/index.ts';
import { loadPrefixes } from '../host/io/rules/index.ts';
import { dcrCheck } from './dcr/dcr-check.ts';
import { checkGossipTags } from './gossip-tags.ts';
import type { CliOutput } from './output.ts';

/** The path of a configuration file, or a function that returns a configuration that has no file. */
export type ConfigSource = string | (() => ConfigResult);

export function loadSource(source: ConfigSource): ConfigResult {
  return typeof source === 'string' ? loadConfig(source) : source();
}

/** Loads and validates a configuration and its rules. On failure it prints all errors and returns undefined. */
export async function readConfig(
  source: ConfigSource,
  out: CliOutput,
): Promise<Config | undefined> {
  const result = loadSource(source);
  if (!result.ok) {
    for (const problem of result.problems) out.err(`${formatProblem(problem)}\n`);
    return undefined;
  }
  const tags = checkGossipTags(result.config);
  for (const problem of result.locate(tags.errors)) out.err(`${formatProblem(problem)}\n`);
  for (const warning of [...result.warnings, ...result.locate(tags.warnings)])
    out.err(`${formatWarning(warning)}\n`);
  if (tags.errors.length > 0) return undefined;
  const rules = result.config.rules.file;
  const silent = { ...out, out: () => undefined };
  const isUsable = rules === undefined || (await dcrCheck(rules, silent, result.config)) === 0;
  return (await checkPrefixes(result.config, out)) && isUsable ? result.config : undefined;
}

/** Returns whether the prefix table is valid or absent, and prints its errors. */
export async function checkPrefixes(config: Config, out: CliOutput): Promise<boolean> {
  try {
    await loadPrefixes(config);
    return true;
  } catch (error) {
    out.err(`${(error as Error).message}\n`);
    return false;
  }
}

/**
 * Works like {@link readConfig} and also validates the TLS files.
 * @param inForce the configuration of the running peer; a TLS error that this configuration has too is only a warning
 */
export async function readConfigWithTls(
  source: ConfigSource,
  out: CliOutput,
  inForce?: Config,
): Promise<Config | undefined> {
  const config = await readConfig(source, out);
  // Only a configuration file can name TLS files.
  if (config === undefined || typeof source !== 'string') return config;
  const { errors, warnings } = checkTlsFiles(source, config, Date.now(), inForce);
  for (const problem of errors) out.err(`${formatProblem(problem)}\n`);
  for (const problem of warnings) out.err(`${formatWarning(problem)}\n`);
  return errors.length > 0 ? undefined : config;
}
