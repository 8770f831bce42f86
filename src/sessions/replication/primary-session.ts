import type { KeyDigest } from '../../base/key-digest.ts';
import type { SessionRecord } from './record.ts';
import type { HeldSession } from './store.ts';

/** The application's handle on a session. It is valid while this instance remains the primary. */
export class PrimarySession implements HeldSession {
  readonly key: KeyDigest;
  readonly set: HeldSession['set'];
  readonly #record: SessionRecord;

  constructor(record: SessionRecord, set: HeldSession['set']) {
    this.key = record.key;
    this.set = set;
    this.#record = record;
  }

  get isHeld(): boolean {
    return this.#record.primary?.held === this;
  }

  isOf(record: SessionRecord | undefined): boolean {
    return this.#record === record;
  }

  get size(): number {
    return this.#record.entries.size;
  }

  get(name: string): string | undefined {
    return this.#record.entries.get(name);
  }

  namesWith(prefix: string): ReadonlySet<string> {
    return this.#record.entries.namesWith(prefix);
  }

  names(): Iterable<string> {
    return this.#record.entries.names();
  }
}
