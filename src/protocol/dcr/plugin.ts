import { pluginReadings } from './plugin-readings.ts';
import type {
  KeyReading,
  KeyResult,
  NumberResolver,
  PendingKey,
  PoolResult,
  Rules,
  RuleTools,
  Trace,
} from './rules.ts';
import type { HttpSubject, SipSubject } from './subject.ts';

/** The exports of a plug-in module. It must export at least one of these functions. */
export interface RulePlugin {
  /** Returns the routing key of an initial SIP request, or null to use the fallback key. */
  sipKey?(request: SipSubject, tools: RuleTools): string | null;
  /** Returns the routing key of an HTTP request without a session, or null to use the fallback key. */
  httpKey?(request: HttpSubject, tools: RuleTools): string | null;
  /** Returns the name of the pool for an initial SIP request, or null for the default pool. */
  sipPool?(request: SipSubject, tools: RuleTools): string | null;
  /** Returns the name of the pool for an HTTP request, or null for the default pool. */
  httpPool?(request: HttpSubject, tools: RuleTools): string | null;
}

/** A request that records whether its body has been read, so that no part of the body is logged. */
export interface LiveSipSubject extends SipSubject {
  readonly isBodyRead: boolean;
}

type Subject = SipSubject | LiveSipSubject | HttpSubject;

/** The result of a pool function that failed. No pool can have this name, so the request reaches no other tenant. */
const noPool = '(plug-in error)';

/** Reports that a plug-in threw or returned an invalid value. The request got the fallback key, or no pool. */
export interface PluginFault {
  readonly protocol: 'sip' | 'http';
  readonly text: string;
  /** Present if the function that failed selects the pool. */
  readonly isPool?: true;
}

export type OnPluginFault = (problem: PluginFault) => void;

/** Whether a loaded module is a plug-in. */
export function isRulePlugin(module: unknown): module is RulePlugin {
  if (typeof module !== 'object' || module === null) return false;
  const { sipKey, httpKey, sipPool, httpPool } = module as Record<string, unknown>;
  const exported = [sipKey, httpKey, sipPool, httpPool].filter((value) => value !== undefined);
  return exported.length > 0 && exported.every((value) => typeof value === 'function');
}

/**
 * Wraps a plug-in as rules. If the plug-in triggers an ENUM lookup, its result is discarded and it is called again when
 * the lookup completes. If the plug-in fails, the request gets the fallback key.
 */
export function createPluginRules(
  plugin: RulePlugin,
  tools: RuleTools,
  onPluginFault: OnPluginFault,
): Rules {
  return new PluginRules(plugin, tools, onPluginFault);
}

/** Wraps a resolver and records the first number whose lookup is pending. */
class WatchedResolver implements NumberResolver {
  readonly #numbers: NumberResolver;
  #pending: string | undefined;

  constructor(numbers: NumberResolver) {
    this.#numbers = numbers;
  }

  resolve(number: string): string | undefined {
    const answer = this.#numbers.resolve(number);
    if (answer === undefined) this.#pending ??= number;
    return answer;
  }

  takePending(): string | undefined {
    const pending = this.#pending;
    this.#pending = undefined;
    return pending;
  }
}

class PluginRules implements Rules {
  readonly kind = 'plugin';
  readonly sipReadings = undefined;
  readonly sipPool: Rules['sipPool'];
  readonly httpPool: Rules['httpPool'];
  readonly selectsOnlyPools: boolean;
  readonly #plugin: RulePlugin;
  readonly #numbers: WatchedResolver;
  readonly #tools: RuleTools;
  readonly #onPluginFault: OnPluginFault;

  constructor(plugin: RulePlugin, tools: RuleTools, onPluginFault: OnPluginFault) {
    this.#plugin = plugin;
    this.#numbers = new WatchedResolver(tools.numbers);
    this.#tools = { uris: tools.uris, numbers: this.#numbers };
    this.#onPluginFault = onPluginFault;
    this.selectsOnlyPools = plugin.sipKey === undefined && plugin.httpKey === undefined;
    if (plugin.sipPool !== undefined)
      this.sipPool = (subject, trace) =>
        this.#pool('sip', subject, () => plugin.sipPool?.(subject, this.#tools) ?? null, trace);
    if (plugin.httpPool !== undefined)
      this.httpPool = (subject, trace) =>
        this.#pool('http', subject, () => plugin.httpPool?.(subject, this.#tools) ?? null, trace);
  }

  sipKey(subject: SipSubject, trace?: Trace): KeyResult {
    return this.#evaluate(
      'sip',
      subject,
      () => this.#plugin.sipKey?.(subject, this.#tools) ?? null,
      trace,
    );
  }

  httpKey(subject: HttpSubject, trace?: Trace): KeyResult {
    return this.#evaluate(
      'http',
      subject,
      () => this.#plugin.httpKey?.(subject, this.#tools) ?? null,
      trace,
    );
  }

  /** A failure is not reported here, because the search for the routing key follows and meets it too. */
  readonly httpReadings = (subject: HttpSubject): KeyReading[] =>
    pluginReadings((it) => {
      const result = this.#call(it, () => this.#plugin.httpKey?.(it, this.#tools) ?? null);
      return 'number' in result ? undefined : result.value;
    }, subject);

  #evaluate(
    protocol: 'sip' | 'http',
    subject: Subject,
    call: () => unknown,
    trace: Trace | undefined,
  ): KeyResult {
    const result = this.#call(subject, call);
    if ('number' in result) return result;
    const { value, problem } = result;
    if (problem !== '') this.#onPluginFault({ protocol, text: problem });
    trace?.({ line: 0, column: 0, depth: 0, element: `plug-in ${protocol}Key`, value });
    return value;
  }

  #pool(
    protocol: 'sip' | 'http',
    subject: Subject,
    call: () => unknown,
    trace: Trace | undefined,
  ): PoolResult {
    const result = this.#call(subject, call);
    if ('number' in result) return result;
    const { value, problem } = result;
    if (problem !== '') this.#onPluginFault({ protocol, text: problem, isPool: true });
    trace?.({ line: 0, column: 0, depth: 0, element: `plug-in ${protocol}Pool`, value });
    return problem === '' ? (value?.toLowerCase() ?? null) : noPool;
  }

  #call(
    subject: Subject,
    call: () => unknown,
  ): PendingKey | { readonly value: string | null; readonly problem: string } {
    this.#numbers.takePending();
    let result: unknown = null;
    let problem = '';
    try {
      result = call();
      if (result !== null && typeof result !== 'string') {
        problem = `returned ${typeof result}; expected a string or null`;
      }
    } catch (error) {
      problem = errorText(error, subject);
    }
    const number = this.#numbers.takePending();
    if (number !== undefined) return { number };
    return { value: typeof result === 'string' && result !== '' ? result : null, problem };
  }
}

/** Describes an error for the log. Parsers such as `JSON.parse` quote their input, which may be the body. */
function errorText(error: unknown, subject: Subject): string {
  if (!(error instanceof Error) || error.message === '') return 'threw an error without a message';
  if (!('isBodyRead' in subject && subject.isBodyRead)) return error.message;
  return `threw ${error.name}, whose message is not logged because it may quote the body; run "sailring dcr explain" with the request to see it`;
}
