import type { KeyDigest } from '../../../src/base/key-digest.ts';
import { restLength } from '../../../src/protocol/ring/index.ts';
import { guestPrefix } from '../../../src/sessions/module/collisions/guest-session.ts';
import type { HostedModule } from '../../../src/testing/module-host.ts';
import type { SimulatedPeer } from '../../../src/testing/peer.ts';
import type { SimulatedCluster } from '../../../src/testing/simulated-cluster.ts';

/** The prefixes of the entries of a dialog and its debt, and that of the note that it has ended. */
const [livePrefixes, endedPrefix] = [['d:', 'e:'], 'x:'];

/**
 * Returns a set that gets the ID of each dialog whose last replica ends with its process. A survivor that knows of the
 * dialog's end counts as a replica, so the set does not hide a debt that was deleted too early.
 */
export function watchLostDialogs(
  cluster: SimulatedCluster<unknown>,
  keys: readonly KeyDigest[],
): ReadonlySet<string> {
  const lost = new Set<string>();
  const idsAt = ({ application }: SimulatedPeer<unknown>, prefixes: readonly string[]): string[] =>
    keys
      .flatMap((key) => (application as HostedModule).sessions.peek(key) ?? [])
      .map((name) =>
        name.startsWith(guestPrefix) ? name.slice(guestPrefix.length + restLength) : name,
      )
      .flatMap((name) => (prefixes.includes(name.slice(0, 2)) ? name.slice(2) : []));
  const ending = (name: string): void => {
    const others = cluster.running.filter((it) => it.name !== name);
    const kept = new Set(others.flatMap((it) => idsAt(it, [...livePrefixes, endedPrefix])));
    for (const id of idsAt(cluster.peer(name), livePrefixes)) if (!kept.has(id)) lost.add(id);
  };
  const [kill, leave] = [cluster.kill.bind(cluster), cluster.leave.bind(cluster)];
  cluster.kill = (name, ...rest) => {
    ending(name);
    kill(name, ...rest);
  };
  cluster.leave = (name) => {
    ending(name);
    leave(name);
  };
  return lost;
}
