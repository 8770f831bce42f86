import { handoverObstacle } from '../handover.ts';
import { LifeCycle } from '../life-cycle.ts';
import type { Common } from './inputs.ts';
import type { Parts } from './parts.ts';

/** Builds the life cycle of the local instance, and tells it which work a drain must wait for. */
export function buildLife(
  common: Common,
  { membership, dialogs, sessions }: Pick<Parts, 'membership' | 'dialogs' | 'sessions'>,
): LifeCycle {
  const { config, world, view } = common;
  return new LifeCycle({
    ...common,
    dialogs,
    exchanges: () => world.application.exchanges + (sessions?.forwarded.size ?? 0),
    served: () => dialogs.requests,
    hasOtherWorker: () =>
      membership.otherWorkers.some(({ announced }) => announced?.status === 'ready'),
    handoverObstacle: () =>
      handoverObstacle(config, view(), membership.members(), common.hasRules()),
    handOverSessions: (stage) => sessions?.store.handOver(stage) === true,
    unsavedSessions: () => world.application.sessions?.unsaved ?? 0,
    strandedSessions: () => sessions?.store.room.stranded ?? 0,
    announce: (status) => membership.announce(status),
    turnAway: (isLeaving) => world.turnAway(isLeaving),
  });
}
