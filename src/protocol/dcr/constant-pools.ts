import type { ElementPosition, RuleDocument, RuleNode } from './rule-document.ts';
import type { Variable } from './variable.ts';

/** A pool that a rule selects by a fixed name, with the position of that rule. */
export interface ConstantPool extends ElementPosition {
  /** The name in lower case. */
  readonly pool: string;
}

/**
 * Lists the fixed names that the pool sections can return. A constant that only serves as a condition or as a part of a
 * name is left out.
 */
export function constantPools({ sipPools, httpPools }: RuleDocument): readonly ConstantPool[] {
  return [...sipPools, ...httpPools]
    .flatMap(constantsOf)
    .map((found) => ({ ...found, pool: found.pool.toLowerCase() }));
}

function constantsOf(node: RuleNode): readonly ConstantPool[] {
  if (!('children' in node)) return constantOf(node);
  const ofChildren = node.children.flatMap(constantsOf);
  switch (node.kind) {
    case 'and':
      return node.separator === undefined ? node.children.slice(-1).flatMap(constantsOf) : [];
    case 'change':
      return ofChildren
        .map((found) => ({ ...found, pool: node.change(found.pool) }))
        .filter(({ pool }) => pool !== '');
    case 'if':
      return [...ofChildren, ...(node.otherwise ? constantOf(node.otherwise) : [])];
    default:
      return ofChildren;
  }
}

function constantOf(node: {
  readonly position: ElementPosition;
  readonly value: Variable | undefined;
}): readonly ConstantPool[] {
  const source = node.value?.source;
  return source?.kind === 'constant' ? [{ ...node.position, pool: source.text }] : [];
}
