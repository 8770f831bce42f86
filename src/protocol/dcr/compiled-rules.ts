import { uniformAddresses } from './address-reader.ts';
import type { ElseNode, ElementPosition, RuleDocument, RuleNode } from './rule-document.ts';
import { compileVariable, type MatchScope } from './compiled-variable.ts';
import { createKeyNormalizer, type KeyNormalizer } from './key-normalizer.ts';
import { readingsInTarget } from './http-readings.ts';
import { compileReadings, type LeafTools } from './key-readings.ts';
import { unresolvedNumbers } from './number.ts';
import { Resolution } from './resolution.ts';
import type {
  KeyResult,
  KeyScheme,
  PendingKey,
  PoolResult,
  ReadKeys,
  Rules,
  RuleTools,
  Trace,
  TraceStep,
} from './rules.ts';
import { poolHttpSources, uniformHttpSources, uniformSipSources } from './sources.ts';
import type { Sources, Spellings } from './sources.ts';
import { valueOf, type Read, type Value } from './value.ts';
import type { Variable } from './variable.ts';

/**
 * Compiles a rule document to closures. Evaluation is stateless: the same request and the same ENUM results always give
 * the same routing key.
 */
export function compileRules(
  document: RuleDocument,
  tools: RuleTools,
  scheme: KeyScheme = 'distinct',
): Rules {
  const addresses = uniformAddresses(tools.uris);
  const resolution = new Resolution(addresses, tools.numbers);
  const normalizerWith = (resolver: Resolution): KeyNormalizer =>
    createKeyNormalizer(document, resolver, scheme);
  const normalize = normalizerWith(resolution);
  const normalizeOffline = normalizerWith(new Resolution(addresses, unresolvedNumbers));
  const { sip, http, sipPools, httpPools } = document;
  const sipSources = uniformSipSources(addresses);
  const sipKey = compileSection(sip, sipSources, resolution);
  const httpKey = compileSection(http, uniformHttpSources, resolution);
  const normalizedKey = (key: string): string | PendingKey =>
    normalize(key) ?? { number: resolution.pendingNumber };
  const keyOf = (value: Value): KeyResult => {
    if (value === undefined) return { number: resolution.pendingNumber };
    return value === null ? null : normalizedKey(value);
  };
  const forPools = new Resolution(uniformAddresses(tools.uris), tools.numbers);
  return {
    kind: 'rule',
    sipKey: (subject, trace) => keyOf(sipKey(subject, trace)),
    httpKey: (subject, trace) => keyOf(httpKey(subject, trace)),
    sipReadings: lazyReadings(sip, sipSources, resolution, {
      inUri: (it) => [it],
      hasRivals: false,
    }),
    httpReadings: lazyReadings(http, uniformHttpSources, resolution, {
      inUri: readingsInTarget,
      hasRivals: true,
    }),
    normalizedKey,
    offlineKey: (key) => normalizeOffline(key) ?? key,
    inScheme: (other) => compileRules(document, tools, other),
    sipPool: compilePools(sipPools, uniformSipSources(forPools.addresses), forPools),
    httpPool: compilePools(httpPools, poolHttpSources, forPools),
    selectsOnlyPools: sip.length + http.length === 0 && sipPools.length + httpPools.length > 0,
  };
}

/** Compiles one section. The slower closures that record their steps are compiled when a trace first needs them. */
function compileSection<Subject>(
  nodes: readonly RuleNode[],
  sources: Sources<Subject>,
  resolution: Resolution,
): (subject: Subject, trace: Trace | undefined) => Value {
  const read = new Compiler(sources, resolution, undefined).firstOf(nodes, 0);
  const tracer = new Tracer();
  let traced: Read<Subject> | undefined;
  return (subject, trace) => {
    if (trace === undefined) return read(subject);
    traced ??= new Compiler(sources, resolution, tracer).firstOf(nodes, 0);
    try {
      return traced(subject);
    } finally {
      tracer.flush(trace);
    }
  };
}

/** Compiles the readings of a section when a module first needs them. */
function lazyReadings<Subject>(
  nodes: readonly RuleNode[],
  sources: Sources<Subject>,
  resolution: Resolution,
  tools: Omit<LeafTools<Subject>, 'compile'>,
): ReadKeys<Subject> {
  const compile = (node: RuleNode): Read<Subject> =>
    new Compiler(sources, resolution, undefined).firstOf([node], 0);
  let read: ReadKeys<Subject> | undefined;
  return (subject) => (read ??= compileReadings(nodes, { ...tools, compile }))(subject);
}

/** A pool name is only folded to lower case. The normalization of routing keys would turn `10-2` into `102`. */
function compilePools<Subject>(
  nodes: readonly RuleNode[],
  sources: Sources<Subject>,
  resolution: Resolution,
): ((subject: Subject, trace?: Trace) => PoolResult) | undefined {
  if (nodes.length === 0) return undefined;
  const read = compileSection(nodes, sources, resolution);
  return (subject, trace) => {
    const value = read(subject, trace);
    if (value === undefined) return { number: resolution.pendingNumber };
    return value?.toLowerCase() ?? null;
  };
}

type NodeOf<Kind extends RuleNode['kind']> = Extract<RuleNode, { readonly kind: Kind }>;

/** Compiles the rules of one protocol. If a tracer is given, the closures record their steps. */
class Compiler<Subject> {
  readonly #sources: Sources<Subject>;
  readonly #resolution: Resolution;
  readonly #tracer: Tracer | undefined;

  constructor(sources: Sources<Subject>, resolution: Resolution, tracer: Tracer | undefined) {
    this.#sources = sources;
    this.#resolution = resolution;
    this.#tracer = tracer;
  }

  /** Compiles rules so that the first value wins. A pending ENUM lookup also stops the search. */
  firstOf(nodes: readonly RuleNode[], depth: number): Read<Subject> {
    return first(nodes.map((node) => this.#node(node, depth)));
  }

  #node(node: RuleNode, depth: number): Read<Subject> {
    return this.#element(node.position, depth, this.#read(node, depth));
  }

  #read(node: RuleNode, depth: number): Read<Subject> {
    switch (node.kind) {
      case 'or':
        return this.firstOf(node.children, depth + 1);
      case 'and':
        return all(
          node.children.map((child) => this.#node(child, depth + 1)),
          node.separator,
        );
      case 'change': {
        const { change } = node;
        const children = this.firstOf(node.children, depth + 1);
        return (subject) => {
          const value = children(subject);
          return typeof value === 'string' ? valueOf(change(value)) : value;
        };
      }
      case 'if':
        return this.#if(node, depth);
      case 'session-case':
        return this.#sessionCase(node, depth);
      case 'match':
        return this.#match(node);
      default:
        return this.#presence(node);
    }
  }

  #sessionCase(node: NodeOf<'session-case'>, depth: number): Read<Subject> {
    const children = this.firstOf(node.children, depth + 1);
    return (subject) => {
      const actual = this.#sources.sessionCase(subject);
      if (actual === node.sessionCase) return children(subject);
      this.#tracer?.note(`the case is ${actual ?? 'unknown'}`);
      return null;
    };
  }

  #if(node: NodeOf<'if'>, depth: number): Read<Subject> {
    const children = node.children.map((child) => this.#node(child, depth + 1));
    if (node.otherwise !== undefined) children.push(this.#else(node.otherwise, depth + 1));
    return first(children);
  }

  #else(node: ElseNode, depth: number): Read<Subject> {
    return this.#element(node.position, depth, this.#variable(node.value, undefined));
  }

  #presence(node: NodeOf<'header' | 'cookie' | 'parameter'>): Read<Subject> {
    const item = this.#sources[node.kind](node.name);
    const value = this.#variable(node.value, undefined);
    // Most rules return the same header, cookie or parameter whose presence they test, so one lookup in the message is
    // enough.
    if (this.#tracer === undefined && isItself(node)) return (subject) => valueOf(item(subject));
    if (node.presence === 'exist') {
      return (subject) => (item(subject) === undefined ? null : value(subject));
    }
    // SIP has no cookies, so neither `exist` nor `notexist` matches for one.
    if (node.kind === 'cookie' && !this.#sources.hasCookies) return () => null;
    return (subject) => (item(subject) === undefined ? value(subject) : null);
  }

  #match(node: NodeOf<'match'>): Read<Subject> {
    const { pattern } = node;
    const match = this.#search(node);
    const find = (text: string): string | null => this.#sources.matchText(pattern, text);
    const scope: MatchScope = { find, value: null };
    const value = node.value === undefined ? undefined : this.#variable(node.value, scope);
    const parameter =
      node.parameter === undefined ? undefined : this.#sources.parameter(node.parameter);
    return (subject) => {
      if (parameter !== undefined && parameter(subject) === undefined) return null;
      scope.value = match(subject) ?? null;
      return scope.value === null || value === undefined ? scope.value : value(subject);
    };
  }

  /** Compiles the search of a `match` element. The value of a condition only shows that the expression occurred. */
  #search({ pattern, item, isCondition }: NodeOf<'match'>): Read<Subject> {
    const find = (text: Spellings): string | null => {
      if (!isCondition) return pattern.value(...text);
      return pattern.occursIn(...text) ? pattern.text : null;
    };
    if (item === undefined) {
      const { uriSpellings } = this.#sources;
      return isCondition ? (subject) => find(uriSpellings(subject)) : this.#sources.match(pattern);
    }
    if (item.kind !== 'header') {
      const read = item.kind === 'body' ? this.#sources.body : this.#sources.cookie(item.name);
      return (subject) => {
        const text = read(subject);
        return text === undefined ? null : find([text, text]);
      };
    }
    const header = this.#sources.headerSpellings(item.name);
    return (subject) => {
      for (const text of header(subject)) {
        const value = find(text);
        if (value !== null) return value;
      }
      return null;
    };
  }

  #variable(variable: Variable, scope: MatchScope | undefined): Read<Subject> {
    const read = compileVariable(variable, this.#sources, this.#resolution, scope);
    return this.#tracer?.variable(variable.text, read) ?? read;
  }

  #element(position: ElementPosition, depth: number, read: Read<Subject>): Read<Subject> {
    return this.#tracer?.element(position, depth, read) ?? read;
  }
}

/** Returns whether an `exist` rule returns the text of the same header, cookie or parameter whose presence it tests. */
function isItself(node: NodeOf<'header' | 'cookie' | 'parameter'>): boolean {
  const { source, reading } = node.value;
  if (node.presence !== 'exist' || reading.kind !== 'text') return false;
  return source.kind === node.kind && source.name === node.name;
}

function first<Subject>(reads: readonly Read<Subject>[]): Read<Subject> {
  const [only] = reads;
  if (only !== undefined && reads.length === 1) return only;
  return (subject) => {
    for (const read of reads) {
      const value = read(subject);
      if (value !== null) return value;
    }
    return null;
  };
}

/**
 * Combines compiled rules into one that yields a value only if all of them do.
 * @param separator joins the values; if it is undefined, the result is the last value
 */
function all<Subject>(
  reads: readonly Read<Subject>[],
  separator: string | undefined,
): Read<Subject> {
  return (subject) => {
    let value: string | null = null;
    for (const read of reads) {
      const next = read(subject);
      if (next === null || next === undefined) return next;
      value = value === null || separator === undefined ? next : value + separator + next;
    }
    return value;
  };
}

type OpenStep = { -readonly [Name in keyof TraceStep]: TraceStep[Name] };

/** Records the steps of one evaluation, an element before its children. */
class Tracer {
  #steps: OpenStep[] = [];

  /** Wraps an element's closure so that its steps are recorded. */
  element<Subject>(position: ElementPosition, depth: number, read: Read<Subject>): Read<Subject> {
    const { line, column, element } = position;
    return (subject) => {
      const step: OpenStep = { line, column, element, depth, value: null };
      this.#steps.push(step);
      const value = read(subject);
      step.value = value ?? null;
      return value;
    };
  }

  /** Wraps a variable's closure so that its name shows in the step of its element. */
  variable<Subject>(name: string, read: Read<Subject>): Read<Subject> {
    return (subject) => {
      const step = this.#steps.at(-1);
      if (step !== undefined) step.variable = name;
      return read(subject);
    };
  }

  /** Adds a note to the step of the element that is being evaluated, before any of its children. */
  note(text: string): void {
    const step = this.#steps.at(-1);
    if (step !== undefined) step.note = text;
  }

  /** Passes the recorded steps to `trace` and clears them. */
  flush(trace: Trace): void {
    const steps = this.#steps;
    this.#steps = [];
    for (const step of steps) trace(step);
  }
}
