import type { KeyDigest } from '../../base/key-digest.ts';
import { OldestFirstMap } from '../../base/oldest-first-map.ts';
import { defaultPool } from '../../base/pool.ts';
import type { Pin } from '../state/index.ts';
import type { KeyResult } from '../../protocol/dcr/index.ts';
import { digestInPool } from '../../protocol/ring/index.ts';
import { digestOf } from '../routing/routing-key.ts';
import type { PinTable } from './key-overrides.ts';
import { pinLimits } from './limits.ts';

/**
 * The operators' pins by digest. A pin stores its routing key as it was spelled when the pin was set, so it also
 * applies to the routing keys that had this spelling. A pin on the exact text always takes precedence.
 */
export class PinnedKeys implements PinTable {
  readonly #pins: readonly Pin[];
  readonly #pinsByKey: ReadonlyMap<string, readonly Pin[]>;
  readonly #instances = new Map<KeyDigest, string>();
  /** A merged key has countless spellings, so this table has only those that requests have carried. */
  readonly #followers = new OldestFirstMap<KeyDigest, string>(pinLimits.pinnedSpellingsMax);

  constructor(pins: readonly Pin[]) {
    this.#pins = pins;
    this.#pinsByKey = Map.groupBy(pins, ({ key }) => key);
    this.respell((key) => key);
  }

  get size(): number {
    return this.#pins.length;
  }

  get(digest: KeyDigest): string | undefined {
    return this.#instances.get(digest) ?? this.#followers.get(digest);
  }

  /** Extends each pin to another spelling of its text, for example from `+31-20` to `+3120`. */
  respell(spell: (key: string) => string): void {
    for (const pin of this.#pins) {
      const digest = digestFor(pin, spell(pin.key));
      if (!this.#instances.has(digest)) this.#instances.set(digest, pin.instance);
    }
  }

  /** Extends the pins on another spelling, such as `5550100`, to the routing key of a request, such as `555-0100`. */
  follow(key: string, other: KeyResult): void {
    if (typeof other !== 'string' || other === key) return;
    const pins = this.#pinsByKey.get(other);
    if (pins === undefined) return;
    for (const pin of pins) this.#followers.set(digestFor(pin, key), pin.instance);
  }
}

function digestFor({ pool = defaultPool }: Pin, key: string): KeyDigest {
  return digestInPool(digestOf(key), pool);
}
