import type { Dialogs } from '../../../cluster/calls/dialogs.ts';
import type { SessionRouter } from '../../../sessions/replication/session-router.ts';
import { handoverObstacle } from '../handover.ts';
import { LifeCycle } from '../life-cycle.ts';
import type { Membership } from '../membership.ts';
import type { Common } from './common.ts';

interface EarlierParts {
  readonly membership: Membership;
  readonly dialogs: Dialogs;
  readonly sessions: SessionRouter | undefined;
}

/** Builds the life cycle of the local instance, and tells it which work a drain must wait for. */
export function buildLife(common: Common, earlier: EarlierParts): LifeCycle {
  const { config, world, view } = common;
  const { membership, dialogs, sessions } = earlier;
  return new LifeCycle({
    ...common,
    dialogs,
    exchanges: () => world.application.exchanges + (sessions?.forwarded.size ?? 0),
    served: () => dialogs.requests,
    hasOtherWorker: () =>
      membership.otherWorkers.some(({ announced }) => announced?.status === 'ready'),
    handoverObstacle: () =>
      handoverObstacle(config, view(), membership.members(), world.rules.keys.hasRules),
    handOverSessions: (stage) => sessions?.store.handOver(stage) === true,
    unsavedSessions: () => world.application.sessions?.unsaved ?? 0,
    strandedSessions: () => sessions?.store.room.stranded ?? 0,
    announce: (status) => membership.announce(status),
    turnAway: (isLeaving) => world.turnAway(isLeaving),
  });
}
