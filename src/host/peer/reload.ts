import type { Logger } from 'pino';
import type { ConfigAnswer, ConfigSource, ReloadOutcome } from '../admin/index.ts';
import type { Counters } from '../../base/counters.ts';
import type { LogLevel } from '../../base/log-level.ts';
import { defaultPool } from '../../base/pool.ts';
import {
  configuredPools,
  differentKeys,
  isLiveChange,
  changedOwnHealth,
  poolHealth,
  effectiveConfig,
  copyKey,
  copyListenerKeys,
  type Config,
  type ReplaceableConfig,
} from '../config/index.ts';
import { isLoopback } from '../config/address.ts';
import type { Core } from '../core/core.ts';
import type { RuleDocument } from '../../protocol/dcr/index.ts';
import { missingPoolWarnings, servedPools } from '../../observability/diagnostics/missing-pools.ts';
import { moduleVersion } from '../io/application/module-version.ts';
import type { ModuleVersions } from '../../observability/status/checks/modules.ts';
import type { Notice } from '../../observability/status/notice.ts';
import type { GossipIo } from './gossip-io.ts';
import type { HostedFeatures } from './hosted-features.ts';
import { loginFaults } from './session-store.ts';

/*
 * Reloads the configuration file of a running peer, on SIGHUP or by the admin API.
 *
 * A reload is atomic: the file and its rules are read and validated first, and after any error the old configuration
 * stays in force. A new secret that would lose calls, members or the database counts as an error. Each changed key that
 * its section marks as reloadable is then copied into the one `Config` object that all subsystems share. Other changed keys
 * keep their old values and are reported as needing a restart.
 *
 * Most subsystems read a reloadable value each time they use it. The few that cache one are notified. Reloads run one
 * at a time, and requests that arrive during a reload share the next one.
 */

/** Reads the configuration file again. Errors and warnings are formatted lines that include their positions. */
export type ReadConfig = () => Promise<
  | { readonly ok: true; readonly config: Config; readonly warnings: readonly string[] }
  | { readonly ok: false; readonly faults: readonly string[] }
>;

/** Returns the first of a file's formatted errors and warnings that is an error. */
function firstError(lines: readonly string[]): string | undefined {
  return lines.find((line) => !line.includes(': warning: ')) ?? lines[0];
}

const checkedSecrets = ['stamps.keys', 'gossip.keys', 'application.store', 'admin.token'];

/** Each key that names certificate files, with the counter of their renewals. */
const certificateUses = [
  ['link.tls', 'link_certificates'],
  ['sip.listeners', 'sip_certificates'],
  ['http.listeners', 'http_certificates'],
] as const;

/** The subsystems that a reload reads or notifies. */
export interface ReloadParts {
  /** The running configuration. All subsystems share this object, so they all see a change to it. */
  readonly config: ReplaceableConfig;
  readonly read: ReadConfig;
  readonly log: Logger;
  readonly counters: Counters;
  readonly core: Core;
  /** `load` compiles a rule file and returns a function that activates the rules and returns whether they changed. */
  readonly rules: {
    load(file: string | undefined): Promise<() => boolean>;
    /** Does the same for the prefix table. */
    loadPrefixes(config: Config): Promise<() => boolean>;
    /** Announces the digest of the rules again, after the file of a feature has changed. */
    replaced(): void;
    readonly document?: RuleDocument | undefined;
    readonly configuredText?: string | undefined;
  };
  readonly hosted: Pick<HostedFeatures, 'prepareReload' | 'reload'>;
  /** Applies `instances.overrides` and the health settings of pools to the connections to remote SIP servers. */
  readonly overridesChanged: () => void;
  readonly gossip: Pick<GossipIo, 'keyFaults'>;
  /** Gives the gossip agent, the admin server, the store and the users of certificates their new settings and secrets. */
  readonly secretsChanged: (changed: readonly string[]) => Promise<unknown>;
  /** Applies the rules, timeouts and limits of the HTTP listeners and connection pools. */
  readonly httpChanged: () => void;
}

/** Runs reloads, and serves the running configuration and the log level to the admin API. */
export class Reload implements ConfigSource {
  /** The first error in the files on disk, as the last reload or the last check after a change has found it. */
  fileError: string | undefined;
  module: ModuleVersions | undefined;
  readonly #parts: ReloadParts;
  readonly #ownHealth: Config['health'];
  #needsRestart: readonly string[] = [];
  /** The edited keys that a runtime override keeps out. Each reload reports them, until that override ends. */
  #overruledEdits: readonly string[] = [];
  /** The reason why the last reload has refused a changed secret, while the file still has it. */
  #secretFault: string | undefined;
  #last: Promise<unknown> = Promise.resolve();
  /**
   * The reload that is queued behind the running reload. A new reload request cannot share the running reload, because
   * that may have read the file before the latest edit.
   */
  #next: Promise<ReloadOutcome> | undefined;
  #isNextForced = false;

  constructor(parts: ReloadParts) {
    this.#parts = parts;
    this.#ownHealth = poolHealth(parts.config, parts.config.pool);
  }

  get shown(): ConfigAnswer {
    const { config, core } = this.#parts;
    return {
      config: effectiveConfig(config),
      needsRestart: this.#restartKeys(),
      overruled: core.state.overruled(this.#parts.rules.configuredText),
    };
  }

  get logLevel(): LogLevel {
    return this.#parts.config.log.level;
  }

  setLogLevel(level: LogLevel): void {
    const { config, log } = this.#parts;
    config.log = { ...config.log, level };
    log.level = level;
  }

  /** Records the outcome of a check of the files on disk. A key that has its running value again needs no restart. */
  filesChecked(faults: readonly string[], onDisk?: Config): void {
    this.fileError = firstError(faults);
    if (onDisk === undefined) return;
    const different = [
      ...differentKeys(this.#parts.config, onDisk),
      ...changedOwnHealth(this.#ownHealth, onDisk),
    ];
    this.#needsRestart = this.#needsRestart.filter((key) => different.includes(key));
    if (!different.some((key) => checkedSecrets.includes(key))) this.#secretFault = undefined;
  }

  /** Reads the version of the application module on disk. The first call must come just before the module is loaded. */
  async readModule(): Promise<void> {
    const { application, pool = defaultPool } = this.#parts.config;
    if (application.kind !== 'embedded' || application.module === 'demo') return;
    const installed = await moduleVersion(application.module);
    this.module = { pool, running: this.module?.running ?? installed, installed };
  }

  /** A new version of the module needs a restart too. It causes no notice, because a deployment must raise no alarm. */
  #restartKeys(): readonly string[] {
    if (this.module?.running === this.module?.installed) return this.#needsRestart;
    return [...new Set([...this.#needsRestart, 'application.module'])];
  }

  notices(): Notice[] {
    return [...this.#secretNotices(), ...this.#restartNotices()];
  }

  #secretNotices(): Notice[] {
    if (this.#secretFault === undefined) return [];
    const text = `has refused to reload its file: ${this.#secretFault}`;
    const advice = 'A restart would apply the file without this check, so correct it now.';
    return [{ severity: 'warning', kind: 'other', text, advice }];
  }

  #restartNotices(): Notice[] {
    const keys = this.#needsRestart;
    if (keys.length === 0) return [];
    const text = `must be restarted to apply ${keys.join(', ')}`;
    const advice =
      'A reload cannot apply these keys. Restart one peer at a time, or undo the change.';
    return [{ severity: 'warning', kind: 'restart', text, advice }];
  }

  /** Reloads the file and logs the outcome. The promise never rejects. */
  reload(isForced = false): Promise<ReloadOutcome> {
    this.#isNextForced ||= isForced;
    this.#next ??= this.#last.then(() => {
      const outcome = this.#reload(this.#isNextForced);
      this.#next = undefined;
      this.#isNextForced = false;
      this.#last = outcome;
      return outcome;
    });
    return this.#next;
  }

  async #reload(isForced: boolean): Promise<ReloadOutcome> {
    const { read, rules, core, hosted } = this.#parts;
    const undo = new DisposableStack();
    try {
      const found = await read();
      this.fileError = found.ok ? undefined : firstError(found.faults);
      if (!found.ok) return this.#reject(found.faults);
      const unsafe = await this.#secretFaults(found.config, isForced);
      [this.#secretFault] = unsafe;
      if (unsafe.length > 0) return this.#reject(unsafe);
      await this.readModule();
      // Loading these files is the last step that can fail, so it runs before any setting is changed.
      const useRules = await rules.load(found.config.rules.file);
      const usePrefixes = await rules.loadPrefixes(found.config);
      const useOfFeatures = await hosted.prepareReload(found.config, undo);
      if (core.life.isEnding) return this.#reject(['the peer is shutting down']);
      undo.move();
      const ofFeatures = useOfFeatures();
      if (ofFeatures.length > 0) rules.replaced();
      const edited = [
        ...(useRules() ? ['rules.file'] : []),
        ...(usePrefixes() ? ['rules.prefixes'] : []),
        ...ofFeatures,
      ];
      const outcome = this.#apply(found.config, edited, found.warnings);
      const renewed = await this.#applySecrets(outcome.changed);
      return { ...outcome, changed: [...new Set([...outcome.changed, ...renewed])].sort() };
    } catch (error) {
      const faults = String(error instanceof Error ? error.message : error).split('\n');
      this.fileError = firstError(faults);
      return this.#reject(faults);
    } finally {
      undo.dispose();
    }
  }

  /** Returns the reasons why the changed secrets of a valid file must not be applied to the running cluster. */
  async #secretFaults(next: Config, isForced: boolean): Promise<readonly string[]> {
    const { config, core, gossip } = this.#parts;
    const changed = differentKeys(config, next).filter((key) => isLiveChange(key, config, next));
    const { address } = config.admin.listen;
    if (next.admin.token === undefined && !isLoopback(address))
      return [
        `admin.token is missing, but the admin server still listens on ${address}; keep the token until you have restarted the peer`,
      ];
    const checks: Readonly<Record<string, () => Promise<string[]>>> = {
      'stamps.keys': () => core.stampRotation.faults(next.stamps.keys, isForced),
      'gossip.keys': () => gossip.keyFaults(next.gossip.keys),
      'application.store': () => loginFaults(next),
    };
    const faults = await Promise.all(changed.flatMap((key) => checks[key]?.() ?? []));
    return faults.flat();
  }

  /** Returns the keys whose certificate files had new content. */
  async #applySecrets(changed: readonly string[]): Promise<string[]> {
    const { counters, secretsChanged } = this.#parts;
    const renewals = (): number[] =>
      certificateUses.map(([, counter]) => counters.entries().get(counter)?.get('reloaded') ?? 0);
    const before = renewals();
    await secretsChanged(changed);
    return renewals().flatMap((count, at) => (count > before[at]! ? certificateUses[at]![0] : []));
  }

  #reject(faults: readonly string[]): ReloadOutcome {
    const { log, counters } = this.#parts;
    counters.count('reloads', 'refused');
    log.error({ faults }, 'configuration reload failed; the previous configuration stays in force');
    return { isTaken: false, faults };
  }

  /** Checks the pools of the rules against the running cluster, unless the file itself has shown all pools. */
  #poolWarnings(): readonly string[] {
    const {
      config,
      core,
      rules: { document },
    } = this.#parts;
    if (document === undefined || configuredPools(config) !== undefined) return [];
    return missingPoolWarnings(document, servedPools(core.view()));
  }

  /** Notifies the subsystems that cache configuration values. */
  #notify(changed: readonly string[]): void {
    const parts = this.#parts;
    // The features encrypt their data with the stamp keys, so these change first.
    if (changed.includes('stamps.keys')) parts.core.stampRotation.apply();
    parts.hosted.reload(changed);
    parts.core.configChanged(changed);
    if (changed.includes('instances.overrides') || changed.includes('pools'))
      parts.overridesChanged();
    parts.httpChanged();
  }

  /** @param edited the keys that name a file whose content has changed */
  #apply(
    next: Config,
    edited: readonly string[],
    fileWarnings: readonly string[],
  ): Extract<ReloadOutcome, { isTaken: true }> {
    const { config, log, counters, core } = this.#parts;
    const listeners = copyListenerKeys(next, config) ? ['http.listeners'] : [];
    const keys = differentKeys(config, next);
    const running = { ...config };
    const isLive = (key: string): boolean =>
      isLiveChange(key, running, next) &&
      // Remote servers need the upstream socket, which is opened only when the peer starts.
      (key !== 'instances.list' || core.world.sipServers !== undefined) &&
      // A peer that has started alone cannot gossip with any seed.
      (key !== 'gossip.seeds' ||
        config.memberSecret === undefined ||
        config.gossip.seeds.length > 0);
    const changed = new Set(keys.filter(isLive));
    for (const key of changed) copyKey(key, next, config);
    for (const key of [...edited, ...listeners]) changed.add(key);
    this.#needsRestart = [
      ...keys.filter((key) => !isLive(key)),
      ...changedOwnHealth(this.#ownHealth, config),
    ];
    if (changed.size > 0) this.#notify([...changed]);
    log.level = config.log.level;
    counters.count('reloads', 'taken');
    const warnings = [...fileWarnings, ...this.#poolWarnings()];
    this.#overruledEdits = core.state
      .overruled(this.#parts.rules.configuredText)
      .filter((key) => changed.has(key) || this.#overruledEdits.includes(key));
    const report = {
      changed: [...changed].sort(),
      needsRestart: this.#restartKeys(),
      overruled: this.#overruledEdits,
      warnings,
    };
    const isPartial = report.needsRestart.length > 0;
    const level = isPartial || warnings.length > 0 ? 'warn' : 'info';
    const rest = isPartial ? '; some changes need a restart' : '';
    log[level](report, `configuration reloaded${rest}`);
    return { isTaken: true, ...report };
  }
}
