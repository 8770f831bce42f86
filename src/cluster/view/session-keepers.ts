import type { SessionKeeper } from '../../base/session-keeper.ts';
import type { ClusterView } from './view.ts';

const known = new WeakMap<ClusterView, SessionKeeper | 'none'>();
/** The latest result, because several steps of one request need it. */
let last: { readonly view: ClusterView; readonly keeper: SessionKeeper | 'none' } | undefined;

/**
 * Returns what keeps sessions at the instances of a view, which may be narrowed to a pool. A module takes precedence,
 * because any request may fail over to it.
 */
export function sessionKeeperIn(view: ClusterView): SessionKeeper | 'none' {
  if (last?.view === view) return last.keeper;
  let keeper = known.get(view);
  if (keeper === undefined) {
    const keepers = [...view.instances.values()].flatMap(({ sessions }) => sessions ?? []);
    keeper = keepers.includes('module') ? 'module' : (keepers[0] ?? 'none');
    known.set(view, keeper);
  }
  last = { view, keeper };
  return keeper;
}
