import type { ElseNode, RuleNode } from '../rule-document.ts';
import { fixedText, wrongGroup } from './groups.ts';
import { exampleTag, formOf, itemOf, nameOf, type LeafRule, type MatchRule } from './items.ts';
import type { Section } from './section.ts';

/** What happens to the value of an element before it becomes the result of its section. */
interface Use {
  readonly change: (value: string) => string;
  /** Whether the value is joined with others, so that it need not vary by itself. */
  readonly isPart: boolean;
  /** Whether other rules come first, so that the value may be a deliberate default. */
  readonly isFallback: boolean;
}

/** Nested `replace` elements multiply the length of a text, so each gets only this much of an example. */
const exampleCharactersMax = 200;

const asResult: Use = { change: (value) => value, isPart: false, isFallback: false };

/** Warns about results that are the same for unrelated requests, or that differ between related ones. */
export function checkResults(
  rules: readonly (RuleNode | ElseNode)[],
  section: Section,
  outer = asResult,
): void {
  for (const [at, rule] of rules.entries()) {
    const use = { ...outer, isFallback: outer.isFallback || at > 0 };
    if ('children' in rule) checkChildren(rule, section, use);
    else {
      const mistake =
        sameForAll(rule, section, use) ??
        excessText(rule, section, use) ??
        excessQuery(rule, section, use);
      if (mistake !== undefined) section.warn(rule.position, mistake);
    }
  }
}

function checkChildren(rule: Exclude<RuleNode, LeafRule>, section: Section, use: Use): void {
  const { children } = rule;
  if (rule.kind === 'change')
    checkResults(children, section, {
      ...use,
      change: (value) => use.change(rule.change(value.slice(0, exampleCharactersMax))),
    });
  else if (rule.kind === 'if' && rule.otherwise)
    checkResults([...children, rule.otherwise], section, use);
  else if (rule.kind !== 'and') checkResults(children, section, use);
  else if (rule.separator === undefined) checkResults(children.slice(-1), section, use);
  else checkResults(children, section, { ...use, isPart: true });
}

/** Returns the rule if its value is the text that its expression has found. */
function capturing(rule: LeafRule | ElseNode): MatchRule | undefined {
  if (!('pattern' in rule)) return undefined;
  const { value } = rule;
  const isCaptured =
    value === undefined || value.source.kind === 'match' || value.reading.kind === 'match';
  return isCaptured ? rule : undefined;
}

/** Returns the name of the item from which the value of a rule comes. */
function originOf(rule: LeafRule | ElseNode): string {
  const source = rule.value?.source;
  return nameOf(source === undefined || source.kind === 'match' ? (rule as MatchRule) : source);
}

function sameForAll(rule: LeafRule | ElseNode, section: Section, use: Use): string | undefined {
  const match = capturing(rule);
  const mistake = match && wrongGroup(match, section);
  if (mistake !== undefined || use.isPart) return mistake;
  const part = section.result === 'pool' ? undefined : sharedPartOf(rule, section, use);
  if (part !== undefined)
    return `the routing key is the ${part}, so all such requests go to one instance; set "return" to what they should share, as in ${section.protocol === 'sip' ? 'request.from.uri.user' : 'cookie.user'}, or make this rule the first in an <and> if it is only a condition`;
  return match && fixedText(match, section);
}

/** Names the part of a request that a rule returns, if nearly all requests have one of a few values there. */
function sharedPartOf(rule: LeafRule | ElseNode, section: Section, use: Use): string | undefined {
  const [kind, name = ''] = originOf(rule).split(' ');
  if (name === ':method') return 'method';
  if (capturing(rule))
    return /^sip:?$/u.test(exampleValueOf(rule, section) ?? '') ? 'scheme' : undefined;
  if (kind === 'header' && uniformHeaders.has(name)) return `value of "${name}"`;
  const { reading } = rule.value!;
  if (reading.kind !== 'uri' || use.isFallback) return undefined;
  return ['scheme', 'port'].find((part) => part === reading.part);
}

const uniformHeaders: ReadonlySet<string> = new Set([
  'connection',
  'content-type',
  'cseq',
  'event',
  'expires',
  'max-forwards',
  'upgrade',
  'user-agent',
]);

function excessText(
  rule: LeafRule | ElseNode,
  section: Section,
  { change }: Use,
): string | undefined {
  const example = exampleValueOf(rule, section);
  if (example === undefined) return undefined;
  const value = change(example);
  const advice = capturing(rule)
    ? 'end the group earlier, for example with [^>;]+'
    : 'return a part of the header, such as request.from.uri.user';
  if (value.toLowerCase().includes(exampleTag))
    return `the ${section.result} contains a tag or branch, as in ${value}, and so differs for each call; ${advice}`;
  if (value.includes('>') && !value.includes('<'))
    return `the ${section.result} contains the closing bracket, as in ${value}; ${advice}`;
  return undefined;
}

/** Returns the text that a rule takes from a SIP header without parsing it. */
function exampleValueOf(
  rule: LeafRule | ElseNode,
  { protocol, examples }: Section,
): string | undefined {
  const item = protocol === 'sip' ? itemOf(originOf(rule), protocol) : undefined;
  const reading = rule.value?.reading.kind ?? 'text';
  if (item === undefined || !['text', 'match'].includes(reading)) return undefined;
  const match = capturing(rule);
  if (match === undefined) return item.example;
  const text = match.pattern.occursIn(item.example)
    ? item.example
    : examples.find({
        form: formOf(item.ordinary ?? item.form),
        wanted: examples.automatonOf(match),
      });
  return match.pattern.value(text ?? '') ?? undefined;
}

/** Finds a group that is meant for a part of the path, and runs on into the query. */
function excessQuery(
  rule: LeafRule | ElseNode,
  section: Section,
  { change }: Use,
): string | undefined {
  const { protocol, examples, result } = section;
  const match = capturing(rule);
  if (protocol !== 'http' || match === undefined || nameOf(match) !== 'uri') return undefined;
  const path = examples.find({ form: formOf('/[^?&=]*'), wanted: examples.automatonOf(match) });
  const value = path && change(match.pattern.value(`${path}?page=2`) ?? '');
  if (value?.endsWith('=2') !== true) return undefined;
  return `the ${result} contains the query, as in ${value}; end the group earlier, for example with [^/?]+`;
}
