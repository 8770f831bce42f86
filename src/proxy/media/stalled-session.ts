import type { Clock } from '../../base/clock.ts';
import type { Engine } from './engine.ts';
import { mediaLimits } from './limits.ts';
import { twoWayPackets } from './quality.ts';
import { findAt, type Search } from './queries.ts';
import { deleteAt } from './releases.ts';

/**
 * Deletes a session that has had audio and now receives none from either side, and then calls back. After a pause of a few
 * seconds, rtpengine ignores every port whose queue has overflowed, and only a new session gets other ports.
 */
export function deleteIfStalled(
  engine: Engine,
  search: Search,
  clock: Clock,
  deleted: () => void,
): void {
  const { offerMs, stalledMs } = mediaLimits;
  findAt(engine, search, offerMs, (first) => {
    const packets = typeof first === 'string' ? 0 : twoWayPackets(first);
    if (packets === 0) return;
    clock.schedule(clock.now() + stalledMs, () =>
      findAt(engine, search, offerMs, (second) => {
        if (typeof second === 'string' || twoWayPackets(second) !== packets) return;
        deleteAt(engine, search.callId, second.session, second.knownSides[0]!, {});
        clock.schedule(clock.now() + mediaLimits.nextEngineMs, deleted);
      }),
    );
  });
}
