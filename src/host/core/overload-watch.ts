import { ownLoadLimits } from '../../proxy/overload/limits.ts';
import { OverloadReadiness } from '../../proxy/overload/readiness.ts';
import { Timer } from '../../base/timer.ts';
import { instanceNameOf, type LivingPeer } from '../../cluster/view/index.ts';
import { instanceOf, type Config } from '../config/index.ts';
import type { World } from './world.ts';

/** Connects this process's load to its gossip tags, its readiness, the log and the metrics. */
export class OverloadWatch {
  readonly readiness: OverloadReadiness;
  readonly #config: Config;
  readonly #world: World;
  readonly #timer: Timer;

  /** @param announce publishes the gossip tags of this process */
  constructor(config: Config, world: World, announce: () => void) {
    const { clock } = world;
    this.readiness = new OverloadReadiness(instanceOf(config));
    this.#config = config;
    this.#world = world;
    this.#timer = new Timer(clock, () => {
      this.#timer.set(clock.now() + ownLoadLimits.readinessIntervalMs);
      this.#update(announce);
    });
    this.#timer.set(clock.now() + ownLoadLimits.readinessIntervalMs);
  }

  /** Counts the peers that could take over traffic. */
  peersChanged(living: readonly LivingPeer[]): void {
    // A peer without an application always announces the status `disabled`.
    const serving = this.#config.application.kind === 'none' ? 'disabled' : 'ready';
    const reports = living
      .filter(({ announced: { status } }) => status === 'ready' || status === serving)
      .map((it) => ({
        peer: instanceNameOf(it),
        isOverloaded: it.announced.isOverloaded === true,
      }));
    this.readiness.reportsChanged(reports, this.#world.clock.now());
  }

  stop(): void {
    this.#timer.stop();
  }

  #update(announce: () => void): void {
    const { readiness } = this;
    const { sip, clock, counters, log } = this.#world;
    const { isAnnounced: wasAnnounced, isUnready: wasUnready } = readiness;
    readiness.update(sip.load.isCongested, clock.now());
    if (readiness.isUnready && !wasUnready) counters.count('peer_overload', 'not-ready');
    if (readiness.isAnnounced === wasAnnounced) return;
    announce();
    if (wasAnnounced) return log.info({}, 'this peer is no longer overloaded');
    counters.count('peer_overload', 'began');
    log.warn(
      {},
      'this peer is overloaded and rejects some new sessions with 503; raise its CPU quota, or add worker processes or peers',
    );
  }
}
