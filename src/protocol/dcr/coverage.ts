import type { ElementPosition, RuleDocument, RuleNode } from './rule-document.ts';
import type { TraceStep } from './rules.ts';

/** An element of a rule file that can yield a value, with its coverage by the traced requests. */
export interface Branch extends ElementPosition {
  /** Whether any request reached this rule element. None does if an earlier rule always yielded a value. */
  readonly isEvaluated: boolean;
  readonly hadValue: boolean;
}

/** Records which branches of a rule file yield values for the traced requests. */
export class Coverage {
  readonly #evaluated = new Set<string>();
  readonly #valued = new Set<string>();

  add(step: TraceStep): void {
    this.#evaluated.add(nameOf(step));
    if (step.value !== null) this.#valued.add(nameOf(step));
  }

  /** Returns the branches section by section, with the rules for routing keys first and SIP before HTTP. */
  branches(document: RuleDocument): readonly Branch[] {
    const { sip, http, sipPools, httpPools } = document;
    return [...sip, ...http, ...sipPools, ...httpPools].flatMap(positionsOf).map((position) => ({
      ...position,
      isEvaluated: this.#evaluated.has(nameOf(position)),
      hadValue: this.#valued.has(nameOf(position)),
    }));
  }
}

function nameOf({ line, column }: Pick<ElementPosition, 'line' | 'column'>): string {
  return `${line}:${column}`;
}

function positionsOf(node: RuleNode): readonly ElementPosition[] {
  if (!('children' in node)) return [node.position];
  const otherwise = node.kind === 'if' && node.otherwise ? [node.otherwise.position] : [];
  return [...node.children.flatMap(positionsOf), ...otherwise];
}
