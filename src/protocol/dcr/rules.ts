import type { HttpSubject, SipSubject, UriReader } from './subject.ts';

/**
 * Resolves telephone numbers for rules (ENUM, RFC 6116). It is synchronous, so that evaluating a rule allocates no
 * promise. If a result is not known yet, the evaluation returns a {@link PendingKey}, and the caller evaluates again
 * after the lookup.
 */
export interface NumberResolver {
  /**
   * @param number digits with an optional leading `+`
   * @returns the SIP URI; the number itself if there is no record, ENUM is off or the lookup timed out; or undefined
   *   while the lookup is pending
   */
  resolve(number: string): string | undefined;
}

/** The routing key is not known yet, because the ENUM lookup for `number` is pending. */
export interface PendingKey {
  readonly number: string;
}

/** A non-empty routing key, null if no rule yields one and the fallback applies, or a pending ENUM lookup. */
export type KeyResult = string | null | PendingKey;

/**
 * A pool name in lower case, null if no rule yields one and the default pool applies, or a pending ENUM lookup. The
 * name may come from the request, so it can be any text.
 */
export type PoolResult = string | null | PendingKey;

/** One step of an evaluation, for the explain tools. */
export interface TraceStep {
  /** The 1-based line and column. Both are 0 for a plug-in. */
  readonly line: number;
  readonly column: number;
  readonly depth: number;
  /** The element as written in the file, such as `header name="Room-Id"`. */
  readonly element: string;
  /** The variable that was read, if any. */
  readonly variable?: string;
  /** The element's value, or null if it yielded none. */
  readonly value: string | null;
  /** Why the element has no value, if the other members do not show that. */
  readonly note?: string;
}

/** Receives the steps in evaluation order. Tracing is slow, so omit it when routing real traffic. */
export type Trace = (step: TraceStep) => void;

/** The dependencies that rules receive when they are loaded. */
export interface RuleTools {
  readonly uris: UriReader;
  readonly numbers: NumberResolver;
}

/**
 * How far rules treat different spellings as one routing key. All peers must use the same scheme, so it depends on the
 * cluster protocol level.
 *
 * - `merged` also applies these conversions to every routing key of the file, so that `2-23` can equal `22-3`.
 * - `distinct` applies them only to routing keys that are evidently a global number, an address or a domain name.
 */
export type KeyScheme = 'merged' | 'distinct';

/** A part of a request. `query` stands for a query in which no single parameter has the value. */
export type RequestItem =
  | 'path'
  | 'query'
  | 'request-uri'
  | `${'header' | 'parameter' | 'cookie'} ${string}`;

/** A text that a rule has taken from a request, and the spelling that `lower`, `upper` and `replace` have given it. */
export interface Respelling {
  readonly item: RequestItem | undefined;
  readonly written: string;
  readonly read: string;
}

/** A routing key that one rule finds, before it is normalized. */
export interface KeyReading {
  readonly value: string;
  /** The `prefix` of the rule's `match`. */
  readonly prefix: string;
  /** Returns the items from which the value is taken. It is a function, because that can take further evaluations. */
  readonly items: () => readonly RequestItem[];
  readonly respellings: readonly Respelling[];
}

/** Returns the reading that yields the routing key, followed by those that the request names beside it. */
export type ReadKeys<Subject> = (subject: Subject) => readonly KeyReading[];

/** Loaded rules: a compiled XML file or a plug-in module. */
export interface Rules {
  readonly kind: 'rule' | 'plugin';
  sipKey(subject: SipSubject, trace?: Trace): KeyResult;
  httpKey(subject: HttpSubject, trace?: Trace): KeyResult;
  /** These list what the rules can find in a request for a module. A plug-in shows nothing of a SIP request. */
  readonly sipReadings: ReadKeys<SipSubject> | undefined;
  readonly httpReadings: ReadKeys<HttpSubject> | undefined;
  /** Selects the pool of a request. Each function is undefined if the rules select no pools for its protocol. */
  readonly sipPool?: ((subject: SipSubject, trace?: Trace) => PoolResult) | undefined;
  readonly httpPool?: ((subject: HttpSubject, trace?: Trace) => PoolResult) | undefined;
  /** Whether the rules select pools but have nothing that yields a routing key. */
  readonly selectsOnlyPools?: boolean | undefined;
  /** Normalizes a routing key that no rule produced, so that it matches the keys of the rules. Plug-ins omit it. */
  normalizedKey?(key: string): string | PendingKey;
  /** Normalizes a routing key as far as that is possible without ENUM, whose results differ between peers and times. */
  offlineKey?(key: string): string;
  /** Compiles the same rules for another scheme. Plug-ins omit it, because their routing keys are never changed. */
  inScheme?(scheme: KeyScheme): Rules;
}
