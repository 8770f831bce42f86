import type { ElseNode, RuleNode } from '../rule-document.ts';
import { alternativesOf, breadthOf, breadths, ofResult } from './breadth.ts';
import { formOf, itemOf, nameOf, type LeafRule, type MatchRule } from './items.ts';
import type { Section } from './section.ts';

type Rule = RuleNode | ElseNode;

interface Graded {
  readonly rule: Rule;
  readonly breadth: number;
}

function adviceFor(rule: Rule): string {
  return 'kind' in rule
    ? 'the first rule with a value wins, so put the narrower rule first'
    : '<if> has no "then" and returns its first value, so use <and> for a condition with a result';
}

/**
 * Warns about rules that cannot be reached, because earlier ones take their requests.
 * @param outer the rules that have been tried before the parent of these
 */
export function checkOrder(
  rules: readonly Rule[],
  section: Section,
  outer: readonly LeafRule[] = [],
): void {
  const earlier = [...outer];
  let broadest: Graded | undefined;
  for (const rule of rules) {
    section.examples.spend(earlier.length);
    const graded = { rule, breadth: breadthOf(rule, section) };
    const cause =
      (broadest && takenByBroader(graded, broadest, section)) ??
      takenBySame(rule, earlier, section);
    if (cause !== undefined) section.warn(rule.position, `${cause}; ${adviceFor(rule)}`);
    else for (const list of listsOf(rule)) checkOrder(list, section, earlier);
    if (graded.breadth > (broadest?.breadth ?? breadths.some)) broadest = graded;
    earlier.push(...sufficientLeavesOf(rule).filter((it) => takesAllItMatches(it, section)));
  }
}

function takesAllItMatches(rule: LeafRule, section: Section): boolean {
  return ofResult(rule, section) >= (nameOf(rule) === 'uri' ? breadths.calls : breadths.all);
}

/** Returns the lists of children in which the first value wins. */
function listsOf(rule: Rule): readonly (readonly Rule[])[] {
  if (!('children' in rule)) return [];
  if (rule.kind === 'and') return rule.children.map((child) => [child]);
  return [rule.kind === 'if' ? alternativesOf(rule) : rule.children];
}

function sufficientLeavesOf(rule: Rule): readonly LeafRule[] {
  if (!('kind' in rule)) return [];
  return 'children' in rule ? alternativesOf(rule).flatMap(sufficientLeavesOf) : [rule];
}

function takenByBroader(
  later: Graded,
  { rule, breadth }: Graded,
  section: Section,
): string | undefined {
  const cause = `because line ${rule.position.line} has a value for`;
  if (breadth === breadths.all) return `this rule is never reached, ${cause} every request`;
  if (later.breadth > breadth || isForTheRest(later.rule, breadth, section)) return undefined;
  // One part of an address is a sound substitute for another, such as the host for a missing user.
  if (later.breadth === breadth && sourceOf(later.rule) === sourceOf(rule)) return undefined;
  return `this rule is hardly ever reached, ${cause} every ordinary ${breadth === breadths.calls ? 'call' : 'request'}`;
}

function sourceOf(rule: Rule): string | Rule {
  return 'value' in rule && rule.value !== undefined ? nameOf(rule.value.source) : rule;
}

/** Whether a rule tests for something that ordinary calls do not have, such as a `tel:` URI or another method. */
function isForTheRest(rule: Rule, breadth: number, section: Section): boolean {
  if ('children' in rule) return rule.children.some((it) => isForTheRest(it, breadth, section));
  if (!('pattern' in rule)) return false;
  const { examples, protocol } = section;
  if (nameOf(rule) === 'header :method') return breadth === breadths.calls;
  const form = formOf(itemOf(nameOf(rule), protocol)?.ordinary);
  return examples.find({ form, wanted: examples.automatonOf(rule) }) === undefined;
}

/** Compares a rule with the earlier ones that test the same item. */
function takenBySame(
  rule: Rule,
  earlier: readonly LeafRule[],
  section: Section,
): string | undefined {
  if (!('kind' in rule) || 'children' in rule) return undefined;
  const name = nameOf(rule);
  const rivals = earlier.filter((it) => nameOf(it) === name);
  const presence = rule.kind === 'match' ? 'exist' : rule.presence;
  const taker =
    rivals.find((it) => it.kind !== 'match' && it.presence === presence) ??
    (rule.kind === 'match' ? widerExpression(rule, rivals, section) : undefined);
  return (
    taker &&
    `this rule is never reached, because line ${taker.position.line} takes all its requests`
  );
}

function widerExpression(
  rule: MatchRule,
  rivals: readonly LeafRule[],
  { examples, protocol }: Section,
): LeafRule | undefined {
  if (rivals.length === 0 || rule.item?.kind === 'body') return undefined;
  const search = {
    form: formOf(itemOf(nameOf(rule), protocol)?.form),
    wanted: examples.automatonOf(rule),
  };
  const example = examples.find(search);
  if (example === undefined) return undefined;
  return rivals.find((rival) => {
    if (rival.kind !== 'match' || rival.parameter !== undefined) return false;
    // One example rules out most rivals at little cost.
    const { pattern, isCondition } = rival;
    if (isCondition ? !pattern.occursIn(example) : pattern.value(example) === null) return false;
    const automaton = examples.automatonOf(rival);
    // The automata cannot tell one character outside ASCII from another.
    if (search.wanted.program.takesOthers && automaton.program.tellsOthersApart) return false;
    return (
      !automaton.program.hasWordBoundary &&
      examples.find({ ...search, excluded: [automaton] }) === undefined
    );
  });
}
