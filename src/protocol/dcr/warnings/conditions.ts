import type { RuleNode } from '../rule-document.ts';
import { formOf, itemOf, nameOf, type LeafRule, type MatchRule } from './items.ts';
import type { Section } from './section.ts';
import { mistypedExpression, mistypedReturn } from './typing-errors.ts';

/** Warns about conditions that no request meets, or that test something other than their author thinks. */
export function checkConditions(rules: readonly RuleNode[], section: Section): void {
  for (const rule of rules) {
    if ('children' in rule) checkConditions(rule.children, section);
    else {
      const mistake = mistakeOf(rule, section);
      if (mistake !== undefined) section.warn(rule.position, mistake);
    }
  }
}

function mistakeOf(rule: LeafRule, section: Section): string | undefined {
  if (section.protocol === 'sip' && nameOf(rule).startsWith('cookie '))
    return 'no request matches, because SIP has no cookies';
  if (rule.kind !== 'match') return mistypedReturn(rule);
  return (
    mistypedExpression(rule, section.protocol) ??
    userOfRegister(rule) ??
    unreadParameter(rule, section) ??
    impossibleMatch(rule, section)
  );
}

/** The Request-URI of a REGISTER names only the domain (RFC 3261 section 10.2). */
function userOfRegister(rule: MatchRule): string | undefined {
  const { pattern, value } = rule;
  const isRegister = nameOf(rule) === 'header :method' && pattern.occursIn('REGISTER');
  const readsUser = value?.source.kind === 'request-uri' && !value.text.endsWith('.host');
  return isRegister && readsUser
    ? 'the Request-URI of a REGISTER has no user; return request.to.uri.user'
    : undefined;
}

/** An expression that spells out the start of a URI shows that the parameter is meant only as a condition. */
function unreadParameter(
  { parameter, pattern }: MatchRule,
  { protocol }: Section,
): string | undefined {
  if (parameter === undefined) return undefined;
  const text = pattern.text.replaceAll('\\', '').toLowerCase();
  const uriStart = protocol === 'sip' ? /^[\^(?:]*(?:sip|tel|urn)/u : /^[\^(?:]*\//u;
  if (text.includes(`${parameter.toLowerCase()}=`) || uriStart.test(text)) return undefined;
  const example = protocol === 'sip' ? `;${parameter}=([^;]+)` : `[?&amp;]${parameter}=([^&amp;]+)`;
  return `the expression searches the whole URI, not the parameter "${parameter}"; to read that, write ${example}`;
}

function impossibleMatch(rule: MatchRule, { protocol, examples }: Section): string | undefined {
  const item = itemOf(nameOf(rule), protocol);
  const wanted = examples.automatonOf(rule);
  // A body has several lines, which the automata do not model.
  if (rule.item?.kind === 'body') return undefined;
  const text = examples.find({ form: formOf(item?.form), wanted });
  if (text === undefined && item !== undefined)
    return `no usual request matches, because the expression searches a text such as ${item.example}`;
  if (text === undefined)
    return 'no text matches; check where ^ and $ stand, and that the first group is not empty';
  return repeatedName(rule, text);
}

function repeatedName(rule: MatchRule, text: string): string | undefined {
  if (rule.item === undefined || rule.item.kind === 'body') return undefined;
  const label = rule.item.name + (rule.item.kind === 'header' ? ':' : '=');
  if (text.toLowerCase().startsWith(label.toLowerCase()))
    return `the expression searches only the value, so leave out "${label}"`;
  return undefined;
}
