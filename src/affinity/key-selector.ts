import { OldestFirstMap } from '../base/oldest-first-map.ts';
import { own } from '../base/own-text.ts';
import { defaultPool } from '../base/pool.ts';
import { Timer } from '../base/timer.ts';
import { featureLevels } from '../cluster/features.ts';
import type { Pin } from '../cluster/state/index.ts';
import type { KeyResult, KeyScheme, Rules } from '../dcr/index.ts';
import { digestInPool } from '../ring/index.ts';
import { digestOf, KeyDeriver } from '../routing/routing-key.ts';
import { FormerKeys, type FormerKeysParts } from './former-keys.ts';
import type { PinTable } from './leases.ts';
import { formerKeyLimits } from './limits.ts';

export interface KeySelectorParts extends Pick<FormerKeysParts, 'clock' | 'counters' | 'links'> {
  /** Returns the deriver of the active rules in the default scheme. */
  readonly base: () => KeyDeriver;
  readonly level: () => number;
  /** Returns `rules.mergeSimilarKeys`. */
  readonly mergesSimilarKeys: () => boolean;
  /** Lists the digests in use at this peer, without registrations that expire within the given time. */
  readonly digestsInUse: (registrationMsMin: number) => Iterable<string>;
}

/** Returns the key scheme that all peers use at a cluster protocol level. */
export function keySchemeAt(level: number, mergesSimilarKeys: boolean): KeyScheme {
  if (level < featureLevels.uniformRuleValues) return 'written';
  if (level < featureLevels.mergedKeys) return 'uniform';
  return level < featureLevels.distinctKeys || mergesSimilarKeys ? 'merged' : 'distinct';
}

/** The former schemes in the order in which a request tries them. It is fixed, because all peers must agree. */
const schemesByAge: readonly KeyScheme[] = ['distinct', 'merged', 'uniform', 'written'];

/**
 * Selects how the active rules spell routing keys, and keeps sessions and pins working when that changes.
 *
 * The key scheme follows the cluster protocol level. When it changes, a routing key that is in use keeps its former
 * spelling until it falls out of use (`former-keys.ts`), so its calls, registrations and session values stay together.
 * A pin stores the text of its routing key, and applies to the spellings that this text had in any scheme.
 */
export class KeySelector implements PinTable {
  readonly formerKeys: FormerKeys;
  readonly #parts: KeySelectorParts;
  readonly #switchTimer: Timer;
  #scheme: KeyScheme;
  #isSwitching = false;
  #pins: readonly Pin[] = [];
  #selection: Selection | undefined;

  constructor(parts: KeySelectorParts) {
    this.#parts = parts;
    this.#scheme = keySchemeAt(featureLevels.distinctKeys, parts.mergesSimilarKeys());
    this.#switchTimer = new Timer(parts.clock, () => this.#switch());
    this.formerKeys = new FormerKeys({
      ...parts,
      // The next REGISTER renews the entry of a shorter registration, if its routing key needs the entry at all.
      digestsInUse: () => parts.digestsInUse(formerKeyLimits.lifeMs / 2),
      onSchemes: () => (this.#selection = undefined),
    });
  }

  /** The deriver with which requests are routed. */
  get keys(): KeyDeriver {
    return this.#selected().keys;
  }

  get size(): number {
    return this.#pins.length;
  }

  get(digest: string): string | undefined {
    const { pinned, pinnedSpellings } = this.#selected();
    return pinned.get(digest) ?? pinnedSpellings.get(digest);
  }

  setPins(pins: readonly Pin[]): void {
    this.#pins = pins;
    this.#selection = undefined;
  }

  /** Must be called when the cluster protocol level or `rules.mergeSimilarKeys` may have changed. */
  review(): void {
    const { clock, level, digestsInUse } = this.#parts;
    if (this.#selection?.isCarrying !== this.#isCarrying) this.#selection = undefined;
    if (this.#wanted === this.#scheme) return;
    // Older peers switch as soon as they see the new level.
    if (level() < featureLevels.distinctKeys) return this.#switch();
    if (this.#isSwitching) return;
    this.#isSwitching = true;
    this.formerKeys.add(this.#scheme, digestsInUse(0));
    this.#switchTimer.set(clock.now() + formerKeyLimits.switchDelayMs);
  }

  stop(): void {
    this.#switchTimer.stop();
    this.formerKeys.stop();
  }

  get #wanted(): KeyScheme {
    return keySchemeAt(this.#parts.level(), this.#parts.mergesSimilarKeys());
  }

  /** Older peers know no former spellings, and all peers must route alike. */
  get #isCarrying(): boolean {
    return this.#parts.level() >= featureLevels.distinctKeys;
  }

  #switch(): void {
    this.#isSwitching = false;
    if (this.#wanted === this.#scheme) return;
    this.formerKeys.add(this.#scheme, this.#parts.digestsInUse(0));
    this.#scheme = this.#wanted;
    this.#selection = undefined;
  }

  #selected(): Selection {
    const base = this.#parts.base();
    if (this.#selection?.base === base) return this.#selection;
    const formerKeys = this.#isCarrying ? this.formerKeys : undefined;
    return (this.#selection = new Selection(base, this.#scheme, this.#pins, formerKeys));
  }
}

/** The routing keys and pins that result from one set of rules, one scheme and one set of pins. */
class Selection {
  readonly base: KeyDeriver;
  readonly isCarrying: boolean;
  readonly keys: KeyDeriver;
  /** The instance of each pinned digest. */
  readonly pinned = new Map<string, string>();
  /** The instance of each digest that follows the pin of its merged spelling. Requests reveal these spellings. */
  readonly pinnedSpellings = new OldestFirstMap<string, string>(formerKeyLimits.pinnedSpellingsMax);

  /** @param formerKeys undefined while older peers are in the cluster */
  constructor(base: KeyDeriver, scheme: KeyScheme, pins: readonly Pin[], formerKeys?: FormerKeys) {
    this.base = base;
    this.isCarrying = formerKeys !== undefined;
    for (const pin of pins) this.pinned.set(digestOfPin(pin, pin.key), pin.instance);
    const current = base.rules && inScheme(base.rules, scheme);
    if (current?.inScheme === undefined || formerKeys === undefined) {
      this.keys = current === base.rules ? base : new KeyDeriver(current);
      return;
    }
    for (const pin of pins) {
      const key = current.normalizedKey?.(pin.key);
      const digest = typeof key === 'string' ? digestOfPin(pin, key) : '';
      if (digest !== '' && !this.pinned.has(digest)) this.pinned.set(digest, pin.instance);
    }
    const former = schemesByAge
      .filter((each) => each !== scheme && formerKeys.schemes.includes(each))
      .map((each) => [each, inScheme(base.rules!, each)] as const);
    const followPin =
      scheme === 'distinct' ? this.#pinFollower(current, pins, formerKeys) : undefined;
    const spelling = <Result extends KeyResult>(
      key: Result,
      derive: (rules: Rules) => KeyResult,
    ): Result | string => {
      if (typeof key !== 'string') return key;
      for (const [each, rules] of former) {
        const before = derive(rules);
        if (typeof before !== 'string' || before === key) continue;
        if (formerKeys.use(each, digestOf(before))) return before;
      }
      followPin?.(key);
      return key;
    };
    const normalized = (rules: Rules, key: string): Exclude<KeyResult, null> =>
      rules.normalizedKey?.(key) ?? key;
    this.keys = new KeyDeriver(
      former.length === 0 && followPin === undefined
        ? current
        : {
            ...current,
            sipKey: (subject, trace) =>
              spelling(current.sipKey(subject, trace), (rules) => rules.sipKey(subject)),
            httpKey: (subject, trace) =>
              spelling(current.httpKey(subject, trace), (rules) => rules.httpKey(subject)),
            normalizedKey: (key) =>
              spelling(normalized(current, key), (rules) => normalized(rules, key)),
          },
    );
  }

  /**
   * Returns a function that extends a pin such as `5550100` to the routing key `555-0100`, which had that spelling in
   * the scheme `merged`. The two keep separate sessions. A routing key that was in use in 0.2.0 is not moved.
   */
  #pinFollower(
    rules: Rules,
    pins: readonly Pin[],
    formerKeys: FormerKeys,
  ): ((key: string) => void) | undefined {
    if (pins.length === 0) return undefined;
    const merged = inScheme(rules, 'merged');
    const pinsByKey = Map.groupBy(pins, ({ key }) => key);
    return (key) => {
      const before = merged.normalizedKey?.(key);
      const found =
        typeof before === 'string' && before !== key ? pinsByKey.get(before) : undefined;
      if (found === undefined || formerKeys.use('uniform', digestOf(key))) return;
      for (const pin of found) this.pinnedSpellings.set(own(digestOfPin(pin, key)), pin.instance);
    };
  }
}

function digestOfPin({ pool = defaultPool }: Pin, key: string): string {
  return digestInPool(digestOf(key), pool);
}

/** Compiling takes about 1 ms per KiB of rules, so each scheme of a set of rules is compiled once. */
const compiled = new WeakMap<Rules, Map<KeyScheme, Rules>>();

function inScheme(rules: Rules, scheme: KeyScheme): Rules {
  const known = compiled.get(rules) ?? new Map<KeyScheme, Rules>([['distinct', rules]]);
  compiled.set(rules, known);
  const found = known.get(scheme) ?? rules.inScheme?.(scheme) ?? rules;
  known.set(scheme, found);
  return found;
}
