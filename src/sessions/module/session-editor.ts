import type { KeyDigest } from '../../base/key-digest.ts';
import { hashInDigest, shortDigest } from '../../protocol/ring/index.ts';
import type { StoredDialogs } from './dialogs/stored-dialogs.ts';
import type { SessionAccess } from './session-access.ts';
import type { SessionEntries, SessionLabel } from './session-entries.ts';
import { readLabel } from './session-label.ts';
import { SessionView, type SessionParts } from './session-view.ts';

/** Gives an operator's commands the sessions of a module, through the same gates as a handler. */
export class SessionEditor implements SessionAccess {
  readonly #parts: SessionParts;
  readonly #dialogs: StoredDialogs;

  constructor(parts: SessionParts, dialogs: StoredDialogs) {
    this.#parts = parts;
    this.#dialogs = dialogs;
  }

  get unsaved(): number {
    const { store, stored } = this.#parts;
    const indebted = [...this.#dialogs.indebted()].filter((key) => !store.hasLeft(key));
    return new Set([...indebted, ...(stored?.uncommitted() ?? [])]).size;
  }

  async edit<Result>(
    digest: KeyDigest,
    label: SessionLabel,
    use: (entries: SessionEntries) => Result,
  ): Promise<Result> {
    const { store, stored, gates, alarms } = this.#parts;
    const [short, hash] = [shortDigest(digest), hashInDigest(digest)];
    store.admitted(short);
    const visit = gates.visit(
      short,
      hash === undefined ? label : { ...label, hash, wasGuest: true },
    );
    visit.hasClient = true;
    // An import may have changed the row behind a loaded copy.
    stored?.for(short)?.doubt(short);
    await new Promise<void>((resolve) => gates.whenLoaded(visit, resolve));
    const { key } = visit;
    const view = new SessionView(key, 'other', this.#parts, this.#dialogs, visit);
    const entries = SessionView.entriesOf(view);
    try {
      return await gates.run(visit, async () => {
        const result = use(entries);
        alarms.load(entries);
        this.#dialogs.expiry.settle(key);
        await view.sync();
        return result;
      });
    } finally {
      visit.end();
    }
  }

  *held(): Generator<{ readonly label: SessionLabel; readonly entries: SessionEntries }> {
    for (const entries of this.#parts.store.held()) yield { label: readLabel(entries), entries };
  }
}
