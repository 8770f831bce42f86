import type { ElementPosition, RuleNode } from '../../../protocol/dcr/rule-document.ts';
import { exampleOf, type Example } from './example.ts';
import type { InitialRequest } from './initial-requests.ts';
import { shortened } from './shortened.ts';

export interface Taken {
  requests: number;
  /** The first request, with its routing key or pool. */
  example: (Example & { readonly value: string | null }) | null;
}

export interface RuleCount extends ElementPosition, Taken {
  /** Whether the rule took several requests and gave all of them the same value. */
  isConstant: boolean;
}

export interface SectionSummary {
  readonly rules: readonly RuleCount[];
  readonly unmatched: Taken;
}

/** Counts the requests that each rule of one section takes. */
export class RuleCounts {
  readonly #rules = new Map<string, RuleCount>();
  readonly #firstValues = new Map<RuleCount, string>();
  readonly #unmatched: Taken = { requests: 0, example: null };

  /** @param nodes the rules of the section, or undefined for a plug-in */
  constructor(nodes: readonly RuleNode[] | undefined) {
    const positions = nodes?.flatMap(decidingElements) ?? [
      { line: 0, column: 0, element: 'plug-in' },
    ];
    for (const position of positions)
      this.#rules.set(nameOf(position), {
        ...position,
        requests: 0,
        example: null,
        isConstant: false,
      });
  }

  /** @param last the last element that was evaluated, which is the one that yielded the value */
  add(request: InitialRequest, value: string | null, last: ElementPosition | undefined): void {
    const taken = value === null ? this.#unmatched : this.#compared(nameOf(last!), value);
    taken.requests += 1;
    taken.example ??= { ...exampleOf(request), value: value && shortened(value) };
  }

  summary(): SectionSummary {
    return { rules: [...this.#rules.values()], unmatched: this.#unmatched };
  }

  /** Returns a rule after comparing its new value with its first one. */
  #compared(name: string, value: string): RuleCount {
    const rule = this.#rules.get(name)!;
    if (rule.requests === 0) this.#firstValues.set(rule, value);
    else if (rule.requests === 1 || rule.isConstant)
      rule.isConstant = this.#firstValues.get(rule) === value;
    return rule;
  }
}

function nameOf({ line, column }: ElementPosition): string {
  return `${line}:${column}`;
}

/** Lists the elements at which an evaluation can end with a value. In an `and`, only the last child is one. */
function decidingElements(node: RuleNode): readonly ElementPosition[] {
  if (!('children' in node)) return [node.position];
  if (node.kind === 'and')
    return node.children
      .slice(-1)
      .flatMap(decidingElements)
      .map((position) => ({ ...position, element: `and … ${position.element}` }));
  const otherwise = node.kind === 'if' && node.otherwise ? [node.otherwise.position] : [];
  return [...node.children.flatMap(decidingElements), ...otherwise];
}
