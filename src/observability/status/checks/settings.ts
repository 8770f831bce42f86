import type { JudgedPeer, Check, Evidence, Verdict } from '../check.ts';
import type { Problem } from '../shape.ts';
import { namesText } from '../words.ts';

declare module '../report.ts' {
  interface PeerReport {
    readonly settings: SettingsReport;
  }
}

export const settingsLimits = {
  /** The time after the last start or reload of a peer for which the shared settings of the peers may differ. */
  deploymentMs: 60_000,
} as const;

export const settingsCheck: Check = { judge: judgeSettings };

export interface SettingsReport {
  /** A digest of the value of each key that must be equal on all peers; see `config/shared-settings.ts`. */
  readonly digests: Readonly<Record<string, string>>;
  /** The time since the process has started, or since a reload has changed any setting. */
  readonly ageMs: number;
}

/** Keeps the digests of the settings that must be equal on all peers. */
export class SettingsLog {
  readonly #read: () => SettingsReport['digests'];
  readonly #now: () => number;
  #changedMs: number;
  #digests: SettingsReport['digests'] | undefined;

  constructor(read: () => SettingsReport['digests'], now: () => number) {
    this.#read = read;
    this.#now = now;
    this.#changedMs = now();
  }

  configChanged(): void {
    this.#changedMs = this.#now();
    this.#digests = undefined;
  }

  report(): SettingsReport {
    this.#digests ??= this.#read();
    return { digests: this.#digests, ageMs: Math.round(this.#now() - this.#changedMs) };
  }
}

/** A shared key, and the peers that have each of its values. The largest group comes first. */
interface Difference {
  readonly key: string;
  readonly groups: readonly (readonly string[])[];
}

/**
 * Compares the settings that must be equal on all peers. They differ during every host-by-host deployment, so a
 * difference is a problem only after no peer has started or reloaded for `settingsLimits.deploymentMs`.
 */
function judgeSettings({ peers }: Evidence): Verdict {
  const living = peers.filter(({ row }) => row.processes > 0);
  const reporting = living.filter(({ reports }) => reports.length > 0);
  // Another release may have other members and defaults, so only the most common release is compared.
  const [compared = []] = largestFirst(Map.groupBy(reporting, ({ row }) => row.version));
  const differences = differencesOf(compared);
  const isDeploying = reporting.some(
    ({ reports }) => reports[0]!.settings.ageMs < settingsLimits.deploymentMs,
  );
  const alike = Map.groupBy(differences, ({ groups }) => JSON.stringify(groups));
  return {
    settings: {
      differingKeys: differences.map(({ key }) => key),
      notCompared: living.filter((peer) => !compared.includes(peer)).map(({ row }) => row.name),
    },
    problems: isDeploying ? [] : [...alike.values()].map(problemOf),
  };
}

function largestFirst<Item>(groups: ReadonlyMap<unknown, Item[]>): Item[][] {
  return [...groups.values()].sort((one, other) => other.length - one.length);
}

function differencesOf(peers: readonly JudgedPeer[]): Difference[] {
  const values = peers.flatMap(({ row: { name }, reports }) =>
    Object.entries(reports[0]!.settings.digests).map(([key, digest]) => ({ key, digest, name })),
  );
  return [...Map.groupBy(values, ({ key }) => key)].flatMap(([key, all]) => {
    const groups = largestFirst(Map.groupBy(all, ({ digest }) => digest));
    return groups.length > 1 ? { key, groups: groups.map((it) => it.map(({ name }) => name)) } : [];
  });
}

/** @param alike the keys that divide the peers in the same way */
function problemOf(alike: readonly Difference[]): Problem {
  const [most = [], ...others] = alike[0]!.groups;
  const odd = others.flat();
  const keys = alike.map(({ key }) => key).join(', ');
  return {
    severity: 'warning',
    kind: 'settings',
    subject: odd[0]!,
    text: `the settings of ${namesText(odd)} differ from those of ${namesText(most)}: ${keys}`,
    advice:
      'Compare "sailring config" on these hosts. Give all peers the same values, and reload or restart them.',
  };
}
