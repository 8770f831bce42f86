import type { KeyDigest } from '../../base/key-digest.ts';
import { memoized } from '../../base/memoized.ts';
import type { Pin } from '../state/index.ts';
import type { KeyResult, Rules } from '../../protocol/dcr/index.ts';
import { KeyDeriver } from '../routing/routing-key.ts';
import type { PinTable } from './key-overrides.ts';
import { PinnedKeys } from './pinned-keys.ts';

export interface KeySelectorParts {
  /** Returns the deriver of the active rules, which does not merge similar keys. */
  readonly base: () => KeyDeriver;
  /** Returns `rules.mergeSimilarKeys`. */
  readonly mergesSimilarKeys: () => boolean;
  /** Called when that setting has changed, which changes routing keys as new rules do. */
  readonly onChange: () => void;
}

/** The deriver and the pins that result from one set of rules, one setting and one list of pins. */
interface Selection {
  readonly base: KeyDeriver;
  readonly keys: KeyDeriver;
  readonly pins: PinnedKeys;
}

/** Applies `rules.mergeSimilarKeys` to the active rules, and lets pins apply in either spelling (`pinned-keys.ts`). */
export class KeySelector implements PinTable {
  readonly #parts: KeySelectorParts;
  #isMerging: boolean;
  #pins: readonly Pin[] = [];
  #selection: Selection | undefined;

  constructor(parts: KeySelectorParts) {
    this.#parts = parts;
    this.#isMerging = parts.mergesSimilarKeys();
  }

  /** The deriver with which requests are routed. */
  get keys(): KeyDeriver {
    return this.#selected().keys;
  }

  get size(): number {
    return this.#pins.length;
  }

  get(digest: KeyDigest): string | undefined {
    return this.#selected().pins.get(digest);
  }

  /** Returns the deriver and the pins that the given rules would have if they were active. Using them changes no state. */
  preview(rules: Rules | undefined): { readonly keys: KeyDeriver; readonly pins: PinTable } {
    return this.#select(new KeyDeriver(rules));
  }

  setPins(pins: readonly Pin[]): void {
    this.#pins = pins;
    this.#selection = undefined;
  }

  /** Must be called when `rules.mergeSimilarKeys` may have changed. */
  review(): void {
    if (this.#parts.mergesSimilarKeys() === this.#isMerging) return;
    this.#isMerging = !this.#isMerging;
    this.#selection = undefined;
    this.#parts.onChange();
  }

  #selected(): Selection {
    const base = this.#parts.base();
    if (this.#selection?.base === base) return this.#selection;
    return (this.#selection = this.#select(base));
  }

  #select(base: KeyDeriver): Selection {
    const { rules } = base;
    const pins = new PinnedKeys(this.#pins);
    const merged = rules && (this.#isMerging || pins.size > 0) ? mergedFormOf(rules) : undefined;
    if (rules === undefined || merged === undefined) return { base, keys: base, pins };
    const current = this.#isMerging ? merged : rules;
    pins.respell((key) => current.offlineKey?.(key) ?? key);
    const keys = new KeyDeriver(this.#isMerging ? merged : followingPins(rules, merged, pins));
    return { base, keys, pins };
  }
}

/** Returns rules whose routing keys also obey a pin on their merged spelling. */
function followingPins(rules: Rules, merged: Rules, pins: PinnedKeys): Rules {
  const followed = <Result extends KeyResult>(key: Result): Result => {
    if (typeof key === 'string') pins.follow(key, merged.normalizedKey?.(key) ?? key);
    return key;
  };
  return {
    ...rules,
    sipKey: (subject, trace) => followed(rules.sipKey(subject, trace)),
    httpKey: (subject, trace) => followed(rules.httpKey(subject, trace)),
    normalizedKey: (key) => followed(rules.normalizedKey?.(key) ?? key),
  };
}

/**
 * Returns undefined for a plug-in, whose routing keys are never changed. Compiling takes about 1 ms per KiB of rules, so
 * each set of rules is compiled once.
 */
const mergedFormOf = memoized((rules: Rules): Rules | undefined => rules.inScheme?.('merged'));
