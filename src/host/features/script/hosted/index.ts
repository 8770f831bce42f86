import type { Config } from '../../../config/index.ts';
import { surviveUncaughtErrors } from '../../../io/application/uncaught-errors.ts';
import type { FeatureHost, HostedPart } from '../../feature.ts';
import { scriptLimits } from '../limits.ts';
import type { ScriptRouting } from '../routing.ts';
import { loadScript, type LoadedScript } from './load-script.ts';

/** Loads the file of `rules.script` before the sockets are bound, and again at each reload that finds it changed. */
export async function hostScript(
  routing: ScriptRouting,
  { node, log }: FeatureHost,
): Promise<HostedPart> {
  const { config, world } = node;
  let running: LoadedScript | undefined;
  const close = (loaded: LoadedScript | undefined): Promise<void> =>
    Promise.try(() => loaded?.script.close?.()).then(
      () => undefined,
      (error: unknown) =>
        log.warn({ problem: String(error) }, 'the function close of the routing script has failed'),
    );
  const prepareReload = async ({ rules: { script: file } }: Config): Promise<() => string[]> => {
    if (file !== undefined) surviveUncaughtErrors(log, world.counters);
    const next = file === undefined ? undefined : await loadScript(file, running);
    return () => {
      const former = running;
      if (next === former) return [];
      running = next;
      routing.use(next?.script);
      // The former script closes when its last run must have ended.
      setTimeout(
        () => void close(former),
        config.rules.scriptTimeoutMs + scriptLimits.claimGraceMs,
      ).unref();
      return ['rules.script'];
    };
  };
  (await prepareReload(config))();
  return {
    prepareReload,
    service: {
      start: () => undefined,
      stop: () => void close(running),
      notices: () => routing.runner.notices(),
    },
  };
}
