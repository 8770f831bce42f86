import { unwatchFile, watchFile } from 'node:fs';
import { loadConfig, type Config } from '../../config/index.ts';
import { isPluginFile } from '../../io/rules/load-rules.ts';
import { readConfigWithTls } from '../commands/check.ts';
import { cliLimits } from '../limits.ts';
import type { CliOutput } from '../output.ts';

/**
 * Validates the configuration file and its rule file whenever one of them changes, without applying them. A file that
 * nobody has reloaded would otherwise go unnoticed until it fails the next start, perhaps after a power cut.
 *
 * @param checked receives the errors, or an empty list if a peer could start with the files
 */
export function watchFiles(
  file: string,
  running: Config,
  out: CliOutput,
  checked: (faults: readonly string[]) => void,
): void {
  let rules: string | undefined;
  // Polling also notices a file that is replaced by a rename or through a symbolic link.
  const watch = (path: string): unknown =>
    watchFile(path, { interval: cliLimits.fileWatchMs, persistent: false }, changed);
  const followRules = ({ rules: { file: next } }: Config): void => {
    if (next === rules) return;
    if (rules !== undefined) unwatchFile(rules, changed);
    rules = next;
    if (rules !== undefined) watch(rules);
  };
  const check = async (): Promise<readonly string[]> => {
    const loaded = loadConfig(file);
    if (loaded.ok) followRules(loaded.config);
    // Checking a rule plug-in would run its code in this process, which only a reload may do.
    if (loaded.ok && isPluginFile(rules ?? '')) return [];
    let output = '';
    const err = (text: string): void => void (output += text);
    const config = await readConfigWithTls(file, { ...out, err });
    return config === undefined ? output.trimEnd().split('\n') : [];
  };
  function changed(): void {
    check().then(checked, (error: unknown) => checked([`${file}: ${String(error)}`]));
  }
  watch(file);
  followRules(running);
}
