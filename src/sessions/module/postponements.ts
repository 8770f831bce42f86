import type { KeyDigest } from '../../base/key-digest.ts';
import { sessionLimits } from '../replication/limits.ts';
import type { SessionStore } from '../replication/store.ts';

/** The sessions whose move the module has postponed. A postponement outlasts its call, because the work may still write. */
export class Postponements {
  readonly #store: Pick<SessionStore, 'isMoving'>;
  readonly #open = new Set<{ readonly key: KeyDigest }>();

  constructor(store: Pick<SessionStore, 'isMoving'>) {
    this.#store = store;
  }

  /** Returns undefined if the session will move so soon that new work might not finish. */
  begin(key: KeyDigest): Disposable | undefined {
    if (this.#store.isMoving(key, sessionLimits.handoverPatienceMs)) return undefined;
    const postponement = { key };
    this.#open.add(postponement);
    return { [Symbol.dispose]: () => void this.#open.delete(postponement) };
  }

  keys(): Iterable<KeyDigest> {
    return this.#open.values().map(({ key }) => key);
  }
}
