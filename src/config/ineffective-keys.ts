import type { Config } from './config.ts';
import { valueError, type ConfigError } from './problem.ts';
import { acmeWarnings } from './sections/acme.ts';

/**
 * Returns a warning for each key that a file sets in vain.
 * @param content the valid content of the file, which has no defaults
 */
export function ineffectiveKeys(config: Config, content: unknown): ConfigError[] {
  const warnings: ConfigError[] = [];
  const warn = (key: string, condition: string, remedy: string): void => {
    warnings.push(valueError(key.split('.'), `${key} has no effect ${condition}`, remedy));
  };
  const written = (content as { sip?: { failover?: { silenceMs?: number } } }).sip?.failover;
  const hasStatuses = [config, ...Object.values(config.pools ?? {})].some(
    ({ sip }) => (sip?.failover?.statuses?.length ?? 0) > 0,
  );
  const isOverridden = config.sip.failover.responseMs !== undefined || !hasStatuses;
  if (written?.silenceMs !== undefined && isOverridden)
    warn('sip.failover.silenceMs', 'with responseMs or empty statuses', 'set only responseMs');
  if (config.instances.countCalls !== undefined)
    warn('instances.countCalls', 'once all peers run 0.4.0 or newer', 'remove it if they do');
  return [...warnings, ...acmeWarnings(config)];
}
