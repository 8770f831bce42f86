/** Finds out whether rules need the parts of URLs and SIP addresses that the access log of a peer leaves out. */
import type { RuleDocument } from '../../../protocol/dcr/index.ts';

type Rule = RuleDocument['http'][number];
type Leaf = Exclude<Rule, { readonly children: unknown }>;

/** The names of those parts in the report. */
export const droppedParts = {
  http: 'the query string',
  sip: 'the ports, parameters and display names of SIP addresses',
} as const;

/** A negated class or a lookaround, whose `?` and `=` do not stand for a part of an address. */
const otherSyntax = /\[\^[^\]]*\]|\(\?<?=/gu;
/** An `=`, an `&`, or a literal `?` that is more than one of the ends of a path. */
const querySyntax = /=|(?<!&)&(?!&)|\\\?(?![|)\]])/u;
/** The `=` of a parameter, the quotes of a display name, or the colon before a port. */
const sipSyntax = /[="]|:\d{4}/u;

/** Returns whether the text of the rules names such a part. A plug-in has no document, and may read anything. */
export function namesDroppedParts(
  document: RuleDocument | undefined,
): Record<'http' | 'sip', boolean> {
  if (document === undefined) return { http: true, sip: true };
  return {
    http: leavesOf([...document.http, ...document.httpPools]).some(searchesQuery),
    sip: leavesOf([...document.sip, ...document.sipPools]).some(readsSipDetails),
  };
}

function leavesOf(rules: readonly Rule[]): readonly Leaf[] {
  return rules.flatMap((rule) => ('children' in rule ? leavesOf(rule.children) : rule));
}

function searchesQuery(rule: Leaf): boolean {
  if (rule.kind !== 'match' || rule.item !== undefined || rule.parameter !== undefined)
    return false;
  return querySyntax.test(rule.pattern.text.replaceAll(otherSyntax, ''));
}

function readsSipDetails(rule: Leaf): boolean {
  const reading = rule.value?.reading;
  if (reading?.kind === 'uri' && (reading.part === 'port' || reading.part === 'display-name'))
    return true;
  if (rule.kind !== 'match') return rule.kind === 'parameter';
  return (
    rule.parameter !== undefined || sipSyntax.test(rule.pattern.text.replaceAll(otherSyntax, ''))
  );
}
