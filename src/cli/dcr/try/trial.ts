import { Causes, type Cause } from './causes.ts';
import { Changes, type ChangeSummary } from './changes.ts';
import { InitialRequests, type InitialRequest } from './initial-requests.ts';
import { KeyCounts, type KeySummary } from './key-counts.ts';
import { RecordedHttp } from './recorded-subjects.ts';
import { RuleCounts, type SectionSummary } from './rule-counts.ts';
import { droppedParts } from './shortened-addresses.ts';
import { Spread, type SpreadSummary } from './spread.ts';
import { decide, type Decision, type TriedRules } from './tried-rules.ts';

export type SectionName = `${'sip' | 'http'}-${'rules' | 'pools'}`;

/** The result of `dcr try`. `--json` prints this object. */
export interface TryReport {
  readonly rules: string;
  readonly requests: Readonly<Record<'total' | 'sip' | 'http' | 'withoutKey', number>>;
  readonly skipped: InitialRequests['skipped'];
  readonly unreadable: { readonly count: number; readonly causes: readonly Cause[] };
  readonly sections: readonly (SectionSummary & { readonly name: SectionName })[];
  readonly keys: KeySummary;
  readonly spread: SpreadSummary;
  /** The parts of requests that the rules read and the input does not record. */
  readonly missing: readonly Cause[];
  readonly pluginErrors: readonly Cause[];
  readonly against: (ChangeSummary & { readonly rules: string }) | null;
}

/** Evaluates a draft for each request, and collects the figures of the report. */
export class Trial {
  readonly input: InitialRequests;
  readonly requests = { total: 0, sip: 0, http: 0, withoutKey: 0 };
  readonly #draft: TriedRules;
  readonly #other: TriedRules | undefined;
  readonly #tried: readonly TriedRules[];
  readonly #sections = new Map<SectionName, RuleCounts>();
  readonly #keys = new KeyCounts();
  readonly #spread: Spread;
  readonly #changes = new Changes();
  readonly #missing = new Causes();
  readonly #pluginErrors = new Causes();

  constructor(
    draft: TriedRules,
    other: TriedRules | undefined,
    instances: number,
    listener?: string,
  ) {
    this.input = new InitialRequests((request) => this.#add(request), listener);
    this.#draft = draft;
    this.#other = other;
    this.#tried = other ? [draft, other] : [draft];
    this.#spread = new Spread(instances);
    const { rules, document } = draft;
    this.#sections.set('sip-rules', new RuleCounts(document?.sip));
    this.#sections.set('http-rules', new RuleCounts(document?.http));
    if (rules.sipPool) this.#sections.set('sip-pools', new RuleCounts(document?.sipPools));
    if (rules.httpPool) this.#sections.set('http-pools', new RuleCounts(document?.httpPools));
  }

  report(): TryReport {
    const causes = this.input.errors.list();
    return {
      rules: this.#draft.file,
      requests: this.requests,
      skipped: this.input.skipped,
      unreadable: { count: causes.reduce((sum, { count }) => sum + count, 0), causes },
      sections: [...this.#sections].map(([name, counts]) => ({ name, ...counts.summary() })),
      keys: this.#keys.summary(),
      spread: this.#spread.summary(),
      missing: this.#missing.list(),
      pluginErrors: this.#pluginErrors.list(),
      against: this.#other ? { rules: this.#other.file, ...this.#changes.summary() } : null,
    };
  }

  #add(request: InitialRequest): void {
    const { kind } = request;
    const decision = decide(this.#draft.rules, request);
    const { key, pool, poolName } = decision;
    this.requests.total += 1;
    this.requests[kind] += 1;
    const isSip = kind === 'sip';
    this.#sections.get(isSip ? 'sip-rules' : 'http-rules')?.add(request, key.value, key.last);
    this.#sections.get(isSip ? 'sip-pools' : 'http-pools')?.add(request, pool.value, pool.last);
    if (key.value === null) {
      this.requests.withoutKey += 1;
      this.#spread.add(poolName, this.#fallbackKey(request));
    } else this.#spread.add(poolName, key.value, this.#keys.add(key.value, kind));
    if (this.#other) this.#changes.add(request, decide(this.#other.rules, request), decision);
    this.#addProblems(request);
  }

  /** The fallback key of HTTP contains the client's port, which logs do not record. */
  #fallbackKey(request: InitialRequest): string | undefined {
    if (request.kind === 'http' || request.callId === '') return undefined;
    return this.#draft.rules.offlineKey?.(request.callId) ?? request.callId;
  }

  #addProblems(request: InitialRequest): void {
    const { subject, place } = request;
    if (subject.isShortened && this.#tried.some((rules) => needsDroppedPart(rules, request)))
      subject.missing.add(droppedParts[request.kind]);
    for (const part of subject.missing) this.#missing.add(part, place);
    for (const { errors } of this.#tried)
      while (errors.length > 0) this.#pluginErrors.add(errors.shift()!, place);
  }
}

/** Returns whether what a log has left out of an address could change the routing key or the pool of a shortened request. */
function needsDroppedPart({ rules, namesDropped }: TriedRules, request: InitialRequest): boolean {
  if (namesDropped[request.kind]) return true;
  // A rule such as `^/rooms/(.*)` or `@(.*)` takes such a part without naming it.
  const probed = probe(rules, request);
  if (probed === undefined) return false;
  const plain = decide(rules, request);
  return plain.key.value !== probed.key.value || plain.poolName !== probed.poolName;
}

/** Decides a shortened request as if it had the parts that the log has left out. */
function probe(rules: TriedRules['rules'], request: InitialRequest): Decision | undefined {
  const { subject } = request;
  if (subject instanceof RecordedHttp)
    return subject.withQuery && decide(rules, { kind: 'http', subject: subject.withQuery });
  const { withDetails } = subject;
  return withDetails && request.kind === 'sip'
    ? decide(rules, { ...request, subject: withDetails })
    : undefined;
}
