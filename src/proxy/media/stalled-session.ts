import type { Clock } from '../../base/clock.ts';
import type { Engine } from './engine.ts';
import { mediaLimits } from './limits.ts';
import { receptionOf, type Reception } from './quality.ts';
import { findAt, type Search } from './queries.ts';

/**
 * Calls back if a session has received audio during a pause of its engine, and now receives none from either side.
 *
 * After a pause of a few seconds, rtpengine reads a part of each queue, and then ignores every port whose queue was full.
 * A call whose last packet is older than the pause has had empty queues, and is only quiet. Parties that fall silent
 * during the pause look like stalled ports, so the session must stay.
 */
export function checkForStall(
  engine: Engine,
  search: Search,
  clock: Clock & { readonly unixMs: () => number },
  stalled: () => void,
): void {
  const { offerMs, stalledMs, stalledEncryptedMs } = mediaLimits;
  const pausedAtUnixMs = clock.unixMs() - (clock.now() - engine.failingSinceMs);
  const query = (done: (reception: Reception) => void): void =>
    findAt(engine, search, offerMs, (found) => {
      const reception = typeof found === 'string' ? undefined : receptionOf(found);
      if (reception !== undefined) done(reception);
    });
  query(({ packets, lastPacketUnixSeconds, isEncrypted }) => {
    if (packets === 0 || lastPacketUnixSeconds < Math.floor(pausedAtUnixMs / 1_000)) return;
    clock.schedule(clock.now() + (isEncrypted ? stalledEncryptedMs : stalledMs), () =>
      query((later) => {
        if (later.packets === packets) stalled();
      }),
    );
  });
}
