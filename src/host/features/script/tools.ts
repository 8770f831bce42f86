import type { ReplaceableConfig } from '../../config/index.ts';
import type { Core } from '../../core/core.ts';
import { script as definition } from './index.ts';
import type { RoutingScript } from './interface.ts';
import type { ScriptTrial } from './trial.ts';

/* The only entry for the commands and the simulator, which work with a routing script outside a real peer. */

export { exportFault, exportTypesOf, type ExportTypes } from './exports.ts';
export type { ExplainAt } from './trial.ts';

/** Puts a script that has no file in force. The core reads from `rules.script` that a request may get any pool or routing key. */
export function useScript(
  core: Core,
  script: RoutingScript,
  onFailure?: (problem: string) => void,
): void {
  const config: ReplaceableConfig = core.config;
  config.rules = { ...config.rules, script: 'script' };
  const routing = core.features.of(definition);
  routing.runner.onFailure = onFailure;
  routing.use(script);
}

/** Loads a script for a command. Rejects with a message for the user. */
export async function openTrial(file: string): Promise<ScriptTrial> {
  return (await import('./hosted/trial.ts')).loadTrial(file);
}
