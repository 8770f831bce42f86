import type { Counters } from '../../../base/counters.ts';
import type { Log } from '../../../base/log.ts';
import { discoveryLimits } from './limits.ts';
import { endpointText, type Seed } from '../../../protocol/gossip/index.ts';
import { EngineHealth, type EngineWarnings } from './engine-health.ts';
import { backoffMs, pause } from './pause.ts';
import type { Outcome, RendezvousPeer } from './rendezvous.ts';

/** The options that all discovery engines share. */
export interface EngineOptions {
  readonly self: RendezvousPeer;
  readonly pollIntervalMs: number;
  readonly counters: Counters;
  readonly log: Log;
  readonly engineWarnings?: EngineWarnings;
}

export interface PollingOptions extends EngineOptions {
  /**
   * The discovery engine's name. Its polls are counted in `discovery_<engine>_polls` as `done`, `alone` or `failed`.
   */
  readonly engine: 'dns' | 'etcd';
  /** Performs one lookup. The function must enforce its own timeout. */
  readonly lookup: (signal: AbortSignal) => Promise<Outcome<readonly Seed[]>>;
}

/**
 * Polls a discovery engine (DNS or etcd) for seeds until `signal` aborts. A peer that finds only itself polls again
 * sooner, because two peers that start together may each have queried before the other was listed.
 */
export async function* pollSeeds(
  options: PollingOptions,
  signal: AbortSignal,
): AsyncGenerator<readonly Seed[], void, void> {
  const { engine, self, lookup, counters, log, pollIntervalMs } = options;
  const health = new EngineHealth(engine, 'discovery', log, options.engineWarnings);
  const own = endpointText(self.endpoint);
  let failedAttempts = 0;
  for (;;) {
    const found = await lookup(signal);
    if (signal.aborted) return;
    const isAlone =
      found.ok &&
      found.value.every(({ host, port }) => endpointText({ address: host, port }) === own);
    counters.count(`discovery_${engine}_polls`, pollReason(found.ok, isAlone));
    failedAttempts = found.ok && !isAlone ? 0 : failedAttempts + 1;
    if (found.ok) {
      health.answered();
      const seeds = found.value.slice(0, discoveryLimits.seedsMax);
      const above = found.value.length - seeds.length;
      if (above > 0) counters.count('discovery_drops', 'full', above);
      yield seeds;
    } else {
      health.failed(found.fault, found.remedy);
    }
    // Jitter keeps peers that started together from polling in lockstep.
    const wait =
      failedAttempts === 0
        ? pollIntervalMs * (0.75 + Math.random() / 4)
        : backoffMs(failedAttempts, discoveryLimits.backoffMinMs, pollIntervalMs);
    await pause(wait, signal);
  }
}

function pollReason(isAnswered: boolean, isAlone: boolean): 'done' | 'alone' | 'failed' {
  if (!isAnswered) return 'failed';
  return isAlone ? 'alone' : 'done';
}
