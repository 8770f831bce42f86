import type { ElementPosition, RuleDocument, RuleNode } from './rule-document.ts';
import { sessionCaseHeaders } from './session-case.ts';
import type { Variable } from './variable.ts';

/** A header that a rule reads, with the position of that rule. */
export interface HeaderRead extends ElementPosition {
  /** The name as the rule writes it. */
  readonly header: string;
}

/** Lists the headers that the SIP sections test, search or return. */
export function sipHeaderReads({ sip, sipPools }: RuleDocument): readonly HeaderRead[] {
  return [...sip, ...sipPools].flatMap(readsOf);
}

function readsOf(node: RuleNode): readonly HeaderRead[] {
  const own = testedBy(node).map((header) => ({ ...node.position, header }));
  if (!('children' in node)) return [...own, ...returnedBy(node)];
  const otherwise = node.kind === 'if' && node.otherwise ? returnedBy(node.otherwise) : [];
  return [...own, ...node.children.flatMap(readsOf), ...otherwise];
}

function testedBy(node: RuleNode): readonly string[] {
  switch (node.kind) {
    case 'header':
      return [node.name];
    case 'match':
      return node.item?.kind === 'header' ? [node.item.name] : [];
    case 'session-case':
      return sessionCaseHeaders;
    default:
      return [];
  }
}

function returnedBy(node: {
  readonly position: ElementPosition;
  readonly value: Variable | undefined;
}): readonly HeaderRead[] {
  const source = node.value?.source;
  return source?.kind === 'header' ? [{ ...node.position, header: source.name }] : [];
}
