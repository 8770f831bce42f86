import type { ElseNode, RuleNode } from '../rule-document.ts';
import type { Variable } from '../variable.ts';
import { formOf, itemOf, nameOf, type LeafRule, type MatchRule } from './items.ts';
import type { Section } from './section.ts';

/** The requests for which a rule is sure to yield a value. Each grade includes the lower ones. */
export const breadths = {
  some: 0,
  /** Ordinary calls, but not a REGISTER, whose Request-URI has no user (RFC 3261 section 10.2). */
  calls: 1,
  nearlyAll: 2,
  all: 3,
} as const;

/** Returns one of {@link breadths}. */
export function breadthOf(rule: RuleNode | ElseNode, section: Section): number {
  section.examples.spend(1);
  if (!('kind' in rule)) return ofVariable(rule.value, section);
  if (!('children' in rule)) return Math.min(ofCondition(rule, section), ofResult(rule, section));
  const parts = rule.kind === 'and' ? rule.children : alternativesOf(rule);
  const grades = parts.map((it) => breadthOf(it, section)).toSorted((a, b) => a - b);
  return grades.at(rule.kind === 'and' ? 0 : -1) ?? breadths.some;
}

/** Returns the children of which one value is enough for their parent to have one. */
export function alternativesOf(
  rule: Exclude<RuleNode, LeafRule>,
): readonly (RuleNode | ElseNode)[] {
  if (rule.kind === 'if')
    return rule.otherwise ? [...rule.children, rule.otherwise] : rule.children;
  return rule.kind === 'or' || (rule.kind === 'change' && !rule.mayErase) ? rule.children : [];
}

/** Grades a rule among the requests that meet its condition. */
export function ofResult(rule: LeafRule, section: Section): number {
  const { value } = rule;
  if (value === undefined) return breadths.all;
  const isTested = value.source.kind === 'match' || nameOf(value.source) === nameOf(rule);
  return isTested && value.reading.kind === 'text' ? breadths.all : ofVariable(value, section);
}

function ofVariable({ source, reading }: Variable, { protocol }: Section): number {
  if (source.kind === 'constant' || source.kind === 'client') return breadths.all;
  const name = nameOf(source);
  if (itemOf(name, protocol)?.ordinary === undefined) return breadths.some;
  if (reading.kind === 'text') return breadths.all;
  if (!('part' in reading) || !['uri', 'header to', 'header from'].includes(name))
    return breadths.some;
  return name === 'uri' && reading.part === 'user'
    ? breadths.calls
    : ofUriPart[reading.part ?? 'scheme'];
}

const ofUriPart = {
  scheme: breadths.all,
  user: breadths.nearlyAll,
  host: breadths.nearlyAll,
  port: breadths.some,
  'display-name': breadths.some,
} as const;

function ofCondition(rule: LeafRule, section: Section): number {
  const name = nameOf(rule);
  if (itemOf(name, section.protocol)?.ordinary === undefined) return breadths.some;
  if (rule.kind !== 'match') return rule.presence === 'exist' ? breadths.all : breadths.some;
  if (name === 'header :method' || !matchesAllOrdinary(rule, section)) return breadths.some;
  return name === 'uri' && section.protocol === 'sip' ? breadths.calls : breadths.nearlyAll;
}

function matchesAllOrdinary(rule: MatchRule, { protocol, examples }: Section): boolean {
  const { ordinary, example } = itemOf(nameOf(rule), protocol)!;
  if (rule.parameter !== undefined || !rule.pattern.occursIn(example)) return false;
  const automaton = examples.automatonOf(rule);
  const search = { form: formOf(ordinary), wanted: formOf(), excluded: [automaton] };
  return !automaton.program.hasWordBoundary && examples.find(search) === undefined;
}
