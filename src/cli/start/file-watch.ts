import { unwatchFile, watchFile } from 'node:fs';
import type { Config } from '../../host/config/index.ts';
import { isPluginFile } from '../../host/io/rules/load-rules.ts';
import { checkPrefixes, loadSource, readConfigWithTls, type ConfigSource } from '../read-config.ts';
import { cliLimits } from '../limits.ts';
import type { CliOutput } from '../output.ts';
import type * as ModuleCheck from '../module-check/module-check.ts';

/**
 * Validates the configuration file, its rule file, its prefix table and its routing script whenever one of them changes,
 * without applying them. A file that nobody has reloaded would otherwise go unnoticed until it fails the next start,
 * perhaps after a power cut.
 *
 * @param checked receives the errors, or an empty list and the configuration if a peer could start with the files
 */
export function watchFiles(
  source: ConfigSource,
  running: Config,
  out: CliOutput,
  checked: (faults: readonly string[], valid?: Config) => void,
): void {
  const file = typeof source === 'string' ? source : undefined;
  let followed: readonly string[] = [];
  let checkCount = 0;
  // Polling also notices a file that is replaced by a rename or through a symbolic link.
  const watch = (path: string): unknown =>
    watchFile(path, { interval: cliLimits.fileWatchMs, persistent: false }, changed);
  const followRules = ({ rules }: Config): void => {
    const next = [rules.file, rules.prefixes, rules.script].filter((path) => path !== undefined);
    for (const path of followed) if (!next.includes(path)) unwatchFile(path, changed);
    for (const path of next) if (!followed.includes(path)) watch(path);
    followed = next;
  };
  const check = async (): Promise<void> => {
    const number = ++checkCount;
    const loaded = loadSource(source);
    if (loaded.ok) followRules(loaded.config);
    let output = '';
    const err = (text: string): void => void (output += text);
    // Checking a rule plug-in would run its code in this process, which only a reload may do.
    const hasValidRules =
      loaded.ok && isPluginFile(loaded.config.rules.file ?? '')
        ? await checkPrefixes(loaded.config, { ...out, err })
        : (await readConfigWithTls(source, { ...out, err })) !== undefined;
    const { checkScript } = await loadModuleCheck();
    const isValid =
      hasValidRules && loaded.ok && (await checkScript(file ?? '', loaded.config, true, { err }));
    // The check of a script can take seconds, so that of a later change may have overtaken it.
    if (number !== checkCount) return;
    if (isValid) checked([], loaded.config);
    else checked(output.trimEnd().split('\n'));
  };
  function changed(): void {
    check().catch((error: unknown) => checked([`${file ?? '--rules'}: ${String(error)}`]));
  }
  if (file !== undefined) watch(file);
  followRules(running);
}

/** A peer calls this soon after its start, for the reason in `host/admin/later-code.ts`. */
export function loadModuleCheck(): Promise<typeof ModuleCheck> {
  return import('../module-check/module-check.ts');
}
