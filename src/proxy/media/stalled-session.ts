import type { Clock } from '../../base/clock.ts';
import type { Engine } from './engine.ts';
import { mediaLimits } from './limits.ts';
import { twoWayPackets } from './quality.ts';
import { findAt, type Search } from './queries.ts';

/**
 * Calls back if a session has had audio and now receives none from either side. After a pause of a few seconds, rtpengine
 * ignores every port whose queue has overflowed. Parties that suppress silence look the same, so the session must stay.
 */
export function checkForStall(
  engine: Engine,
  search: Search,
  clock: Clock,
  stalled: () => void,
): void {
  const { offerMs, stalledMs } = mediaLimits;
  findAt(engine, search, offerMs, (first) => {
    const packets = typeof first === 'string' ? 0 : twoWayPackets(first);
    if (packets === 0) return;
    clock.schedule(clock.now() + stalledMs, () =>
      findAt(engine, search, offerMs, (second) => {
        if (typeof second !== 'string' && twoWayPackets(second) === packets) stalled();
      }),
    );
  });
}
