import type { Logger } from 'pino';
import { systemClock } from '../io/system-clock.ts';
import type { RulesStatus } from '../admin/index.ts';
import type { Counters } from '../../base/counters.ts';
import {
  announcedDigest,
  combinedDigest,
  RulesAgreement,
  runsRules,
  type RulesRunner,
} from '../../cluster/state/index.ts';
import { clusterLimits } from '../../cluster/state/limits.ts';
import type { Config } from '../config/index.ts';
import {
  formatRuleError,
  formatRuleWarning,
  withPrefixTable,
  type NumberResolver,
  type RuleDocument,
  type RuleError,
  type Rules,
  type RuleTools,
} from '../../protocol/dcr/index.ts';
import { Timer } from '../../base/timer.ts';
import { ModuleErrorLog } from '../../sessions/module/module-error-log.ts';
import { createEnumResolver, type EnumResolver } from '../io/dns/index.ts';
import {
  isPluginFile,
  loadPrefixes,
  loadRules,
  readRulesText,
  rulesDigest,
  type LoadedPrefixes,
  type LoadedRules,
} from '../io/rules/index.ts';
import { KeyDeriver } from '../../cluster/routing/routing-key.ts';
import { uriReader } from '../../cluster/routing/rule-subjects.ts';
import { surviveUncaughtErrors } from '../io/application/uncaught-errors.ts';

export interface PeerRulesOptions {
  readonly config: Config;
  readonly log: Logger;
  readonly counters: Counters;
  /** The most ENUM lookups that the file descriptor limit allows at a time. */
  readonly dnsLookupsMax?: number;
  /** Returns the digests of the features' files that count as rules, such as the routing script. */
  readonly furtherDigests?: () => readonly string[];
  /** Called when different rules become active. */
  readonly onReplaced: () => void;
}

/** A compiled set of rules. */
interface Runnable {
  readonly rules: Rules | undefined;
  readonly source: 'none' | 'file' | 'cluster';
  /** The {@link announcedDigest} of the rules. */
  readonly digest: string;
  /** The source text, for the admin API; undefined if there are no rules. */
  readonly text?: string;
  readonly file?: string;
  readonly document?: RuleDocument | undefined;
}

const noRules: Runnable = { rules: undefined, source: 'none', digest: 'none' };

/**
 * Loads the Data Centric Rules and holds the active ones, with their ENUM resolver and the prefix table. Cluster-wide
 * rules take precedence over the configured file. A warning is logged if the ready peers run different rules for too long.
 */
export class PeerRules {
  readonly #options: PeerRulesOptions;
  readonly #numbers: EnumResolver | undefined;
  readonly #tools: RuleTools;
  readonly #agreement = new RulesAgreement();
  /** The rules of the configured file. */
  #own: Runnable = noRules;
  #running: Runnable = noRules;
  #prefixes: LoadedPrefixes | undefined;
  /** The deriver for the running rules and the prefix table. */
  #keys = new KeyDeriver(undefined);
  readonly #mismatchTimer: Timer;
  #isMismatchLogged = false;
  /**
   * The rule text that was compiled last, with the result of compiling it. The result is cached because rules are
   * usually activated right after they have been validated.
   */
  #read: { readonly text: string; readonly name: string; readonly result: LoadedRules } | undefined;
  /** The {@link announcedDigest} of the cluster-wide rules, if there are any. */
  #clusterDigest: string | undefined;
  /** During {@link withoutEffects}, this set collects the numbers that would need an ENUM lookup. */
  #skippedLookups: Set<string> | undefined;

  constructor(options: PeerRulesOptions) {
    this.#options = options;
    const { enum: settings } = options.config.rules;
    this.#numbers =
      settings && createEnumResolver(settings, options.counters, options.dnsLookupsMax);
    const numbers: NumberResolver = { resolve: (number) => this.#resolve(number) };
    this.#tools = { uris: uriReader, numbers };
    this.#mismatchTimer = new Timer(systemClock, () => this.#logMismatch());
  }

  /** The deriver of routing keys for the active rules, in the default scheme. */
  get keys(): KeyDeriver {
    return this.#keys;
  }

  /** The hash of the active rules, the prefix table and the routing script, which the peer announces to other peers. */
  get digest(): string {
    const further = this.#options.furtherDigests?.() ?? [];
    return combinedDigest(this.#running.digest, [this.#prefixes?.digest, ...further]);
  }

  /** The source text of the active rules; undefined if there are none. */
  get text(): string | undefined {
    return this.#running.text;
  }

  /** The source text of the configured file, also while cluster-wide rules take precedence. */
  get configuredText(): string | undefined {
    return this.#own.text;
  }

  /**
   * Whether a member has followed the latest change of the rules that this peer knows. Rule files may differ, so without
   * cluster-wide rules it is enough that the member has the same cluster state.
   */
  isFollowedBy(announced: string | undefined, hasSameState: boolean): boolean {
    if (this.#clusterDigest !== undefined) return runsRules(announced, this.#clusterDigest);
    return hasSameState || runsRules(announced, this.#running.digest);
  }

  /** The parsed active rules; undefined if there are none or they are a plug-in. */
  get document(): RuleDocument | undefined {
    return this.#running.document;
  }

  /** The file of the active rules; undefined if there are none or they are cluster-wide. */
  get file(): { readonly path: string; readonly isPlugin: boolean } | undefined {
    const path = this.#running.source === 'file' ? this.#own.file : undefined;
    return path === undefined ? undefined : { path, isPlugin: isPluginFile(path) };
  }

  status(): RulesStatus {
    const [{ source }, digest] = [this.#running, this.digest];
    const { clusters, odd } = this.#agreement.verdict;
    const { mixedRulesGraceMs } = this.#options.config.cluster;
    const isOverdue = this.#agreement.isOddFor(mixedRulesGraceMs, now());
    return { source, digest, ...(clusters === undefined ? {} : { clusters }), odd, isOverdue };
  }

  /** Resolves when the ENUM lookup of a number has finished, whatever its outcome. It never rejects. */
  numberKnown(number: string): Promise<void> {
    return this.#numbers?.whenKnown(number) ?? Promise.resolve();
  }

  /** Loads the configured files. Rejects with one line for each error in a file. */
  async start(): Promise<void> {
    this.#own = await this.#load(this.#options.config.rules.file);
    this.#running = this.#own;
    this.#prefixes = await loadPrefixes(this.#options.config);
    this.#buildKeys();
  }

  /**
   * Compiles a file that may replace the configured one. Rejects with one line for each error in the file.
   * @returns a function that makes these the configured rules and returns whether they differ from the previous ones.
   *   They become active unless there are cluster-wide rules.
   */
  async load(file: string | undefined): Promise<() => boolean> {
    const rules = await this.#load(file);
    return () => {
      const isOther = rules.digest !== this.#own.digest;
      this.#own = rules;
      if (isOther && this.#running.source !== 'cluster') this.#run(rules);
      return isOther;
    };
  }

  /** Reads the prefix table of a configuration that may replace the running one, as {@link load} does for the rules. */
  async loadPrefixes(config: Config): Promise<() => boolean> {
    const prefixes = await loadPrefixes(config);
    const isOther = prefixes?.digest !== this.#prefixes?.digest;
    return () => {
      this.#prefixes = prefixes;
      if (isOther) this.replaced();
      return isOther;
    };
  }

  async #load(file: string | undefined): Promise<Runnable> {
    const { counters, log } = this.#options;
    if (file === undefined) return noRules;
    if (isPluginFile(file)) surviveUncaughtErrors(log, counters);
    const errors = new ModuleErrorLog((line) => log.warn(line), counters, now);
    const loaded = await loadRules(file, this.#tools, ({ protocol, text, isPool = false }) => {
      if (this.#skippedLookups !== undefined) return;
      counters.count('rule_faults', 'plugin');
      errors.report(
        `the rule plug-in failed; ${isPool ? 'the request was rejected' : 'the fallback key was used'}`,
        `${protocol}${isPool ? 'Pool' : 'Key'}: ${text}`,
      );
    });
    if (!loaded.ok) throw new Error(loaded.errors.map(formatRuleError).join('\n'));
    for (const warning of loaded.warnings) log.warn(formatRuleWarning(warning));
    return { ...runnable(loaded, 'file'), file };
  }

  /**
   * Validates rules for use by all peers, and returns one line for each error.
   * @param name the file name to show in errors
   */
  check(text: string, name: string): readonly string[] {
    return this.#errorsOf(this.#readText(text, name)).map(formatRuleError);
  }

  /** Validates a draft like {@link check}, and compiles it with the prefix table. The text is always read as XML. */
  readDraft(text: string): LoadedRules {
    const read = readRulesText(text, 'draft', this.#tools);
    const errors = this.#errorsOf(read);
    if (!read.ok || errors.length > 0) return { ok: false, errors };
    const table = this.#prefixes?.table;
    return table ? { ...read, rules: withPrefixTable(read.rules, table, uriReader) } : read;
  }

  /**
   * Evaluates rules without ENUM lookups, and without counting or logging the errors of a plug-in.
   * @param skippedLookups receives the numbers that stay unresolved because they are not in the cache
   */
  withoutEffects<Result>(skippedLookups: Set<string>, evaluate: () => Result): Result {
    this.#skippedLookups = skippedLookups;
    try {
      return evaluate();
    } finally {
      this.#skippedLookups = undefined;
    }
  }

  /**
   * Activates the cluster-wide rules, or the configured ones if `text` is undefined. If the text cannot be compiled,
   * the active rules stay.
   */
  activate(text: string | undefined): void {
    this.#clusterDigest =
      text === undefined ? undefined : announcedDigest(rulesDigest(Buffer.from(text)));
    if (text === undefined) {
      this.#run(this.#own);
      return;
    }
    if (this.#running.source === 'cluster' && this.#running.digest === this.#clusterDigest) return;
    const { counters, log } = this.#options;
    const read = this.#readText(text, 'rules');
    this.#read = undefined;
    if (read.ok) {
      this.#run(runnable(read, 'cluster'));
      return;
    }
    counters.count('rules', 'refused');
    const faults = read.errors.map(formatRuleError);
    const running = this.digest;
    log.error(
      { faults, running },
      'this peer cannot load the cluster-wide rules and keeps its current rules; check that all peers run the same version',
    );
  }

  /** @param living the live members, including this peer */
  membersChanged(living: readonly RulesRunner[]): void {
    const wasMixed = this.#agreement.verdict.odd.length > 0;
    this.#agreement.update(this.digest, living, this.#clusterDigest, now());
    const { clusters, odd } = this.#agreement.verdict;
    // Peers activate new rules one after another, so a brief mismatch is not worth a warning.
    if (odd.length > 0 && !wasMixed)
      this.#mismatchTimer.set(now() + clusterLimits.mixedRulesNoticeMs);
    if (odd.length > 0) return;
    this.#mismatchTimer.set(Infinity);
    if (!this.#isMismatchLogged) return;
    this.#isMismatchLogged = false;
    this.#options.log.info({ rules: clusters }, 'all peers run the same rules again');
  }

  close(): void {
    this.#mismatchTimer.set(Infinity);
    this.#numbers?.close();
  }

  #resolve(number: string): string | undefined {
    if (this.#numbers === undefined) return number;
    if (this.#skippedLookups === undefined) return this.#numbers.resolve(number);
    const cached = this.#numbers.cached(number);
    if (cached === undefined) this.#skippedLookups.add(number);
    return cached ?? number;
  }

  #errorsOf(read: LoadedRules): readonly RuleError[] {
    return read.ok ? [] : read.errors;
  }

  #readText(text: string, name: string): LoadedRules {
    const known = this.#read;
    if (known?.text === text && (known.result.ok || known.name === name)) return known.result;
    const result = readRulesText(text, name, this.#tools);
    this.#read = { text, name, result };
    return result;
  }

  #logMismatch(): void {
    this.#isMismatchLogged = true;
    const { mixedRulesGraceMs: graceMs } = this.#options.config.cluster;
    const { clusters, odd } = this.#agreement.verdict;
    this.#options.counters.count('rules', 'mixed');
    this.#options.log.warn(
      { clusters, odd, own: this.digest, graceMs },
      'rule mismatch: some peers use different rules from the rest of the cluster and may report not ready after cluster.mixedRulesGraceMs; give all peers the same rules',
    );
  }

  #run(rules: Runnable): void {
    if (rules.digest === this.#running.digest && rules.source === this.#running.source) return;
    const isOther = rules.digest !== this.#running.digest;
    this.#running = rules;
    if (isOther) this.replaced();
  }

  #buildKeys(): void {
    const [{ rules }, table] = [this.#running, this.#prefixes?.table];
    this.#keys = new KeyDeriver(table ? withPrefixTable(rules, table, uriReader) : rules);
  }

  /** Logs and announces the rules that are now active. */
  replaced(): void {
    this.#buildKeys();
    this.#options.counters.count('rules', 'replaced');
    this.#options.log.info(
      {
        rules: this.digest,
        source: this.#running.source,
        prefixes: this.#prefixes?.table.rows.size,
      },
      'new routing rules are active',
    );
    this.#options.onReplaced();
  }
}

function runnable(
  { rules, digest, text, document }: Extract<LoadedRules, { readonly ok: true }>,
  source: Runnable['source'],
): Runnable {
  return {
    rules,
    source,
    digest: announcedDigest(digest),
    text,
    document,
  };
}

const { now } = systemClock;
