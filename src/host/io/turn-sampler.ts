import type { Backlog } from '../../proxy/overload/backlog.ts';
import { ownLoadLimits } from '../../proxy/overload/limits.ts';
import { systemClock } from './system-clock.ts';
import { datagramReads } from './udp/index.ts';

/**
 * Reports turns of the event loop to a {@link Backlog}. Node runs timers before it polls the sockets and immediates
 * afterwards, so a timer and an immediate enclose one turn. Every turn is measured while datagrams remain unread.
 *
 * @returns a function that stops the reports
 */
export function sampleTurns(backlog: Pick<Backlog, 'turnEnded' | 'stop'>): () => void {
  const { now } = systemClock;
  let timer: NodeJS.Timeout | undefined;
  let immediate: NodeJS.Immediate | undefined;
  const begin = (): void => {
    immediate = setImmediate(end, now(), datagramReads.mark());
  };
  const end = (beganMs: number, mark: number): void => {
    const hasUnread = datagramReads.hasUnreadSince(mark);
    backlog.turnEnded(beganMs, hasUnread, performance.nodeTiming.idleTime);
    const leftMs = Math.floor(beganMs + ownLoadLimits.sampleIntervalMs - now());
    if (hasUnread || leftMs <= 0) begin();
    else timer = setTimeout(begin, leftMs).unref();
  };
  begin();
  return () => {
    clearTimeout(timer);
    clearImmediate(immediate);
    backlog.stop();
  };
}
