import { acceptsNewSessions, type ClusterView } from '../../cluster/view/index.ts';
import type { Turn } from '../../cluster/routing/candidates.ts';
import { slowStartLimits as limits } from './limits.ts';
import type { HttpWindows } from '../overload/http-windows.ts';

/*
 * Selects the instance with the fewest open requests for its weight. A WebSocket or event stream is an open request
 * until it closes.
 *
 * Each ingress peer counts only the requests that it forwards. If every peer balances its own share, then the sum is
 * balanced too. Shared counts would always be out of date, and all peers would rush to the same instance.
 *
 * Round robin proposes an instance, which settles the priority and breaks ties. Only a less loaded instance replaces
 * it. Two kinds of instance look idle without being able to take everything:
 *
 * - An instance that fails its requests at once gets no more than its round-robin share.
 * - An instance that has just started has far fewer connections than most others. It begins with its round-robin share,
 *   which rises to all new sessions during the slow start.
 */

interface Load {
  readonly name: string;
  readonly perWeight: number;
}

/**
 * Returns the instance for a new session.
 * @param proposed the next instance in round-robin order
 */
export function leastConnected(
  proposed: string,
  view: ClusterView,
  windows: HttpWindows,
  turn: Turn,
): string {
  const loads = loadsBeside(proposed, view, windows);
  let best = loads.find(({ name }) => name === proposed);
  if (best === undefined) return proposed;
  const ofProposed = windows.of(proposed);
  for (const load of loads) {
    if (load.perWeight < best.perWeight && !windows.of(load.name).failsBeside(ofProposed))
      best = load;
  }
  const share = slowStartShare(best, loads, turn, windows.now());
  if (share >= 1) return best.name;
  // Multiples of the golden ratio spread evenly, and never fall into step with the round-robin rotation.
  turn.phase = ((turn.phase ?? 0) + (Math.sqrt(5) - 1) / 2) % 1;
  return turn.phase < share ? best.name : proposed;
}

/** Returns the loads of the available instances that have the same priority as the given one. */
function loadsBeside(instance: string, view: ClusterView, windows: HttpWindows): readonly Load[] {
  const ring = view.priorities?.find(({ members }) => members.some((it) => it.name === instance));
  return (ring ?? view.ring).members
    .filter(({ name }) => view.instances.get(name)?.status === 'ready')
    .filter(({ name }) => acceptsNewSessions(view, name))
    .map(({ name, weight }) => ({ name, perWeight: windows.of(name).connections / weight }));
}

/** Returns the share of the new sessions that the least loaded instance may take from round robin; 1 or more is all. */
function slowStartShare(best: Load, loads: readonly Load[], turn: Turn, nowMs: number): number {
  const busy = Math.max(limits.connectionsMin, best.perWeight * limits.loadRatioMin);
  const isCold = 2 * loads.filter(({ perWeight }) => perWeight >= busy).length >= loads.length;
  const sinceMs = turn.coldSinceMs?.get(best.name);
  if (isCold && sinceMs !== undefined) return (nowMs - sinceMs) / limits.durationMs;
  if (!isCold && sinceMs === undefined) return 1;
  const others = [...(turn.coldSinceMs ?? [])].filter(
    ([name]) => name !== best.name && loads.some((load) => load.name === name),
  );
  turn.coldSinceMs = new Map(isCold ? [...others, [best.name, nowMs]] : others);
  return isCold ? 0 : 1;
}
