import { networksOverlap } from '../../../base/network.ts';
import { globalShard, type SharedTable } from '../../../cluster/tables/index.ts';
import { isAmong, keyOf, sourceIn, type Identity } from './identity.ts';
import { banDefaults, banLimits } from './limits.ts';
import type { Logins } from './logins.ts';
import { ManualBans, type ManualBan } from './manual-bans.ts';
import type { BanParts } from './parts.ts';
import { Trickle, type Applicant } from './trickle.ts';

/** A ban, or a source that guesses passwords but is not banned. */
export interface Ban {
  /** An IPv4 address, an IPv6 /64, or the network of a manual ban. */
  readonly address: string;
  /** Set if only this account is affected. The sender chose the text, so it must be escaped wherever it is shown. */
  readonly account?: string;
  /** `reported` means that nothing is dropped, because automatic bans are off or do not apply to the address. */
  readonly kind: 'manual' | 'automatic' | 'reported';
  /** The number of failures that led to the entry; 0 for a manual ban. */
  readonly failures: number;
  readonly sinceUnixMs: number;
  /** Omitted for a manual ban without a duration. */
  readonly untilUnixMs?: number;
  /** Whether a single account fails at an address from which phones have registered, as a misconfigured phone does. */
  readonly isLonePhone: boolean;
}

/** A source, or one account at a source, whose failures have reached the threshold. */
interface Listed {
  /** Undefined if the entry concerns the whole source. */
  readonly account: string | undefined;
  readonly failures: number;
  /** The hashes of the account's phones that keep working. */
  readonly spared: readonly string[];
  /** No peer reads this member, but the values of a released table keep their form. */
  readonly isOwn: boolean;
  readonly isEnforced: boolean;
  readonly hasLogins: boolean;
  readonly forMs: number;
  readonly sinceUnixMs: number;
  readonly untilUnixMs: number;
}

interface BanListParts extends BanParts {
  /** Called at every process when a guesser has been found, and when it is found again. */
  readonly onFound: (ban: Ban) => void;
  readonly logins: Pick<Logins, 'has' | 'phonesOf'>;
}

/** What the pipeline reads to enforce bans. */
export interface BanScreen {
  readonly list: Pick<BanList, 'isEmpty' | 'covering' | 'manualAround' | 'takeTurn'>;
  /** Whether a guesser at an address is banned, and not only reported. */
  isEnforcedAt(address: string): boolean;
  /** Whether the file has the group `sip.protection.ban`, so that a ban lets nothing pass. */
  isStrict(): boolean;
  isExempt(address: string): boolean;
}

/** The bans of the cluster, which every peer keeps. */
export class BanList {
  readonly manual: ManualBans;
  readonly #parts: BanListParts;
  readonly #automatic: SharedTable<Listed>;
  readonly #trickle: Trickle;
  /** Derived on first use after a change. */
  #all: readonly Ban[] | undefined;

  constructor(parts: BanListParts) {
    const { tables, counters } = parts;
    this.#parts = parts;
    this.#trickle = new Trickle(parts.clock.now);
    this.#automatic = tables.define<Listed>({
      name: 'bans',
      entriesMax: banLimits.automaticMax,
      onEvicted: () => counters.count('sip_bans', 'bans-full'),
      lifeMs: ({ forMs }) => forMs,
      onChange: ({ key, value, before }) => this.#changed(key, value, before),
    });
    this.manual = new ManualBans(parts, () => (this.#all = undefined));
  }

  get isEmpty(): boolean {
    return this.manual.size === 0 && this.#automatic.sizeOf(globalShard) === 0;
  }

  /** Lists all entries, the newest first. The result is cached until the list changes. */
  all(): readonly Ban[] {
    return (this.#all ??= [
      ...Array.from(this.manual.entries(), (entry) => manualBan(...entry)),
      ...this.#automaticBans(),
    ].sort((one, other) => other.sinceUnixMs - one.sinceUnixMs));
  }

  /** Returns the ban, or else the report, under which a request falls. */
  covering(source: string, identity: Identity | undefined, isEnforced = true): Listed | undefined {
    const whole = this.#get(source, undefined);
    // A ban of the whole source does not apply if that source has logins.
    if (whole?.isEnforced === isEnforced && !whole.hasLogins) return whole;
    if (identity === undefined) return undefined;
    const own = this.#get(source, identity.account);
    return own?.isEnforced === isEnforced && !isAmong(own.spared, identity) ? own : undefined;
  }

  /** Returns 0 if a request may try its password in spite of a default ban, or else the time until the next turn. */
  takeTurn(source: string, ban: Listed, applicant: Applicant): number {
    const key = keyOf(source, ban.account);
    // `review` rewrites an entry with its remaining duration.
    const remainingMs = ban.forMs - this.#automatic.ageMs(globalShard, key);
    const ageMs = ban.untilUnixMs - ban.sinceUnixMs - remainingMs;
    const waitMs = this.#trickle.take({ key, ageMs, spared: ban.spared }, applicant);
    if (waitMs === 0 && applicant.isDryRun !== true)
      this.#parts.counters.count('sip_bans', 'attempt-passed');
    return waitMs;
  }

  /** Whether a further failure would add nothing, because it falls under a ban or under a recent report. */
  hasFound(source: string, identity: Identity): boolean {
    const found = this.covering(source, identity, this.#parts.isEnforcedAt(source));
    if (found === undefined) return false;
    const ageMs = this.#automatic.ageMs(globalShard, keyOf(source, found.account));
    return found.isEnforced || ageMs < banLimits.reportMs;
  }

  /** Returns the networks with a manual ban that contain an address or a whole network. */
  manualAround(network: string): readonly string[] {
    return this.manual.around(network);
  }

  /** Publishes a ban or a report. A report is renewed while the guessing goes on. */
  record(source: string, account: string | undefined, failures: number): void {
    const { settings, logins, clock, counters } = this.#parts;
    const isEnforced = this.#parts.isEnforcedAt(source);
    const forMs = (settings() ?? banDefaults)[isEnforced ? 'forMs' : 'withinMs'];
    const nowUnixMs = Math.round(clock.unixMs());
    const renewed = isEnforced ? undefined : this.#get(source, account);
    const spared = account === undefined ? [] : logins.phonesOf(source, account);
    this.#automatic.set(globalShard, keyOf(source, account), {
      ...{ account, failures, isOwn: false, spared, isEnforced, forMs },
      hasLogins: logins.has(source),
      sinceUnixMs: renewed?.sinceUnixMs ?? nowUnixMs,
      untilUnixMs: nowUnixMs + forMs,
    });
    const scope = account === undefined ? 'source' : 'account';
    if (renewed === undefined) counters.count('sip_bans', isEnforced ? scope : 'reported');
  }

  /**
   * Lifts the ban of a source that has logins, and makes the ban of an account spare its phones. The peer that issued
   * the ban may have lacked these logins, for example in a partition.
   */
  review(source: string, account: string | undefined): void {
    const { logins } = this.#parts;
    if (!logins.has(source)) return;
    if (this.#get(source, undefined) !== undefined) this.#automatic.delete(globalShard, source);
    const ban = this.#get(source, account);
    if (ban === undefined || account === undefined) return;
    const key = keyOf(source, account);
    const spared = [...new Set([...ban.spared, ...logins.phonesOf(source, account)])];
    const forMs = Math.round(ban.forMs - this.#automatic.ageMs(globalShard, key));
    if (spared.length > ban.spared.length && forMs > 0)
      this.#automatic.set(globalShard, key, { ...ban, spared, hasLogins: true, forMs });
  }

  /**
   * Bans a network that `networkText` has formatted, or replaces its ban.
   * @returns undefined if the table is full
   */
  add(network: string, forMs: number | undefined): Ban | undefined {
    const ban = this.manual.add(network, forMs);
    return ban && manualBan(network, ban);
  }

  /** Removes the manual ban of exactly this network and the automatic bans in it, and returns them. */
  remove(network: string): readonly Ban[] {
    const automatic = this.#automaticBans().filter((it) => networksOverlap(it.address, network));
    for (const { address, account } of automatic)
      this.#automatic.delete(globalShard, keyOf(address, account));
    const manual = this.manual.remove(network);
    return manual === undefined ? automatic : [manualBan(network, manual), ...automatic];
  }

  #get(source: string, account: string | undefined): Listed | undefined {
    return this.#automatic.get(globalShard, keyOf(source, account));
  }

  #automaticBans(): Ban[] {
    const entries = this.#automatic.entriesOf(globalShard);
    return Array.from(entries, ([key, listed]) => automaticBan(sourceIn(key), listed));
  }

  #changed(key: string, value: Listed | undefined, before: Listed | undefined): void {
    const source = sourceIn(key);
    this.#all = undefined;
    if (value === undefined) return;
    // A peer that has just started receives the old entries too.
    const isNew = this.#automatic.ageMs(globalShard, key) < banLimits.waitMs;
    if (isNew && value.untilUnixMs !== before?.untilUnixMs)
      this.#parts.onFound(automaticBan(source, value));
    this.review(source, value.account);
  }
}

function manualBan(address: string, { sinceUnixMs, forMs }: ManualBan): Ban {
  const until = forMs === null ? {} : { untilUnixMs: sinceUnixMs + forMs };
  return { address, kind: 'manual', failures: 0, sinceUnixMs, ...until, isLonePhone: false };
}

function automaticBan(address: string, listed: Listed): Ban {
  const { account, isEnforced, failures, sinceUnixMs, untilUnixMs, hasLogins } = listed;
  return {
    address,
    ...(account === undefined ? {} : { account }),
    kind: isEnforced ? 'automatic' : 'reported',
    failures,
    sinceUnixMs,
    untilUnixMs,
    isLonePhone: account !== undefined && hasLogins,
  };
}
