import type { Counters } from '../../base/counters.ts';
import { NetworkMap, networksOverlap, networkText, parseAddress } from '../../base/network.ts';
import { v6SourceBits } from '../../base/source-quota.ts';
import { featureLevels } from '../../cluster/features.ts';
import { globalShard, type SharedTable, type SharedTables } from '../../cluster/tables/index.ts';
import { banLimits } from './limits.ts';
import type { Finding } from './score.ts';

/** The value of `sip.protection.ban`. */
export interface BanSettings {
  readonly failures: number;
  readonly withinMs: number;
  readonly forMs: number;
}

/** A ban, or a source that guesses passwords but is not banned. */
export interface Ban {
  /** An IPv4 address, an IPv6 /64, or the network of a manual ban. */
  readonly address: string;
  /** Set if only this account is affected. The sender chose the text, so it must be escaped wherever it is shown. */
  readonly account?: string;
  /** `reported` means that nothing is dropped, because automatic bans are off. */
  readonly kind: 'manual' | 'automatic' | 'reported';
  /** The number of failures that led to the entry; 0 for a manual ban. */
  readonly failures: number;
  readonly sinceUnixMs: number;
  /** Omitted for a manual ban without a duration. */
  readonly untilUnixMs?: number;
  /** Whether a single account fails at an address from which phones have registered, as a misconfigured phone does. */
  readonly isLonePhone: boolean;
}

/** A finding as all peers store it. */
export interface Listed extends Finding {
  readonly isEnforced: boolean;
  readonly hasLogins: boolean;
  readonly forMs: number;
  readonly sinceUnixMs: number;
  readonly untilUnixMs: number;
}

interface Manual {
  readonly sinceUnixMs: number;
  readonly forMs: number | null;
}

export interface BanListParts {
  readonly tables: SharedTables;
  readonly clock: { readonly unixMs: () => number };
  readonly counters: Counters;
  /** Called at every process when a guesser has been found, and when it is found again. */
  readonly onFound: (ban: Ban) => void;
  /** Called at every process when an automatic ban of a source has arrived or changed. */
  readonly onBanned: (source: string) => void;
}

/** What the pipeline reads to enforce bans. */
export interface BanScreen {
  readonly list: Pick<BanList, 'isEmpty' | 'findingsAt' | 'manualAround'>;
  /** Whether `sip.protection.ban` is set. */
  isAutomatic(): boolean;
  isExempt(address: string): boolean;
}

const none: readonly Listed[] = [];

/** The bans of the cluster, which every peer keeps. Manual ones have their own table, so that no flood evicts them. */
export class BanList {
  readonly #parts: BanListParts;
  readonly #automatic: SharedTable<Listed>;
  readonly #manual: SharedTable<Manual>;
  readonly #bySource = new Map<string, readonly Listed[]>();
  /** Both are derived on first use after a change. */
  #networks: NetworkMap<string> | undefined;
  #all: readonly Ban[] | undefined;
  #manualCount = 0;

  constructor(parts: BanListParts) {
    const { tables, counters } = parts;
    const onEvicted = (): void => counters.count('sip_bans', 'bans-full');
    this.#parts = parts;
    this.#automatic = tables.define<Listed>({
      name: 'bans',
      level: featureLevels.sharedTables,
      entriesMax: banLimits.automaticMax,
      onEvicted,
      lifeMs: ({ forMs }) => forMs,
      onChange: ({ key, value, before }) => this.#changed(key, value, before),
    });
    this.#manual = tables.define<Manual>({
      name: 'manual-bans',
      level: featureLevels.sharedTables,
      entriesMax: banLimits.manualMax,
      onEvicted,
      lifeMs: ({ forMs }) => forMs ?? Infinity,
      onChange: ({ value, before }) => {
        this.#manualCount += Number(value !== undefined) - Number(before !== undefined);
        this.#networks = this.#all = undefined;
      },
    });
  }

  get isEmpty(): boolean {
    return this.#manualCount === 0 && this.#bySource.size === 0;
  }

  /** Lists all entries, the newest first. The result is cached until the list changes. */
  all(): readonly Ban[] {
    return (this.#all ??= [
      ...Array.from(this.#manual.entriesOf(globalShard), (entry) => manualBan(...entry)),
      ...[...this.#bySource].flatMap(([source, all]) => all.map((it) => automaticBan(source, it))),
    ].sort((one, other) => other.sinceUnixMs - one.sinceUnixMs));
  }

  findingsAt(source: string): readonly Listed[] {
    return this.#bySource.get(source) ?? none;
  }

  /** Returns the networks with a manual ban that contain an address or a whole network. */
  manualAround(network: string): readonly string[] {
    if (this.#manualCount === 0) return [];
    if (this.#networks === undefined) {
      this.#networks = new NetworkMap();
      for (const [key] of this.#manual.entriesOf(globalShard)) this.#networks.getOrInsert(key, key);
    }
    return this.#networks.around(network);
  }

  /** Publishes a finding. One that is only reported is renewed while the guessing goes on, but not too often. */
  record(source: string, found: Omit<Listed, 'sinceUnixMs' | 'untilUnixMs'>): void {
    const key = keyOf(source, found);
    const known = this.#automatic.get(globalShard, key);
    const isRenewal = known?.isEnforced === false && !found.isEnforced;
    const isRecent = isRenewal && this.#automatic.ageMs(globalShard, key) < banLimits.reportMs;
    // `status` must learn at once that the failures have become too many for a phone.
    if (isRecent && (isManyForPhone(known) || !isManyForPhone(found))) return;
    const nowUnixMs = Math.round(this.#parts.clock.unixMs());
    const sinceUnixMs = isRenewal ? known.sinceUnixMs : nowUnixMs;
    const untilUnixMs = nowUnixMs + found.forMs;
    this.#automatic.set(globalShard, key, { ...found, sinceUnixMs, untilUnixMs });
    const scope = found.account === undefined ? 'source' : 'account';
    if (!isRenewal) this.#parts.counters.count('sip_bans', found.isEnforced ? scope : 'reported');
  }

  /** Makes a ban spare further accounts or phones. It keeps its end, unless it would spare too many accounts. */
  spare(source: string, ban: Listed, further: readonly string[]): void {
    const key = keyOf(source, ban);
    const spared = [...new Set([...ban.spared, ...further])];
    const forMs = Math.round(ban.forMs - this.#automatic.ageMs(globalShard, key));
    if (spared.length === ban.spared.length || forMs <= 0) return;
    const isTooMany = spared.length > banLimits.sparedMax;
    if (isTooMany) this.#parts.counters.count('sip_bans', 'spared-full');
    this.#automatic.set(
      globalShard,
      key,
      isTooMany ? null : { ...ban, spared, hasLogins: true, forMs },
    );
  }

  /**
   * Bans a network that {@link networkText} has formatted, or replaces its ban.
   * @returns undefined if the table is full
   */
  add(network: string, forMs: number | undefined): Ban | undefined {
    const isNew = this.#manual.get(globalShard, network) === undefined;
    if (isNew && this.#manualCount >= banLimits.manualMax) {
      this.#parts.counters.count('sip_bans', 'manual-full');
      return undefined;
    }
    const value = { sinceUnixMs: Math.round(this.#parts.clock.unixMs()), forMs: forMs ?? null };
    this.#manual.set(globalShard, network, value);
    this.#parts.counters.count('sip_bans', 'manual');
    return manualBan(network, value);
  }

  /** Removes the manual ban of exactly this network and the automatic bans in it, and returns them. */
  remove(network: string): readonly Ban[] {
    const removed = this.all().filter(({ kind, address }) =>
      kind === 'manual' ? address === network : networksOverlap(address, network),
    );
    for (const ban of removed) {
      if (ban.kind === 'manual') this.#manual.delete(globalShard, network);
      else this.#automatic.delete(globalShard, keyOf(ban.address, ban));
    }
    return removed;
  }

  #changed(key: string, value: Listed | undefined, before: Listed | undefined): void {
    const [source = ''] = key.split(' ', 1);
    const { account } = value ?? before!;
    const entries = this.findingsAt(source).filter((it) => it.account !== account);
    if (value !== undefined) entries.push(value);
    if (entries.length > 0) this.#bySource.set(source, entries);
    else this.#bySource.delete(source);
    this.#all = undefined;
    if (value === undefined) return;
    if (value.isEnforced) this.#parts.onBanned(source);
    // A peer that has just started receives the old entries too.
    const isNew = this.#automatic.ageMs(globalShard, key) < banLimits.graceMs;
    if (isNew && value.untilUnixMs !== before?.untilUnixMs)
      this.#parts.onFound(automaticBan(source, value));
  }
}

/** Returns the source that an IP address belongs to: an IPv4 address, or an IPv6 /64 in CIDR notation. */
export function sourceText(address: string): string {
  const groups = address.includes(':') ? parseAddress(address) : undefined;
  return groups === undefined
    ? address
    : networkText(groups, Math.min(groups.length * 16, v6SourceBits));
}

function keyOf(source: string, { account }: { readonly account?: string | undefined }): string {
  return account === undefined ? source : `${source} ${account}`;
}

export function isManyForPhone({ failures }: Pick<Ban, 'failures'>): boolean {
  return failures > banLimits.phoneFailuresMax;
}

function manualBan(address: string, { sinceUnixMs, forMs }: Manual): Ban {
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
