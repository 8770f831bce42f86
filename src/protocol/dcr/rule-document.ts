import type { Pattern } from './pattern.ts';
import type { SessionCase } from './session-case.ts';
import type { Variable } from './variable.ts';

/** The position and source text of an element, for traces. */
export interface ElementPosition {
  /** The 1-based line and column. */
  readonly line: number;
  readonly column: number;
  /** The element on one line, such as `header name="Room-Id" exist`. */
  readonly element: string;
}

export type Presence = 'exist' | 'notexist';

/** An `else` element, which gives the value of an `if` whose other children yield none. */
export interface ElseNode {
  readonly position: ElementPosition;
  readonly value: Variable;
}

/** A validated rule. */
export type RuleNode =
  | {
      readonly kind: 'or';
      readonly position: ElementPosition;
      readonly children: readonly RuleNode[];
    }
  | {
      readonly kind: 'and';
      readonly position: ElementPosition;
      readonly children: readonly RuleNode[];
      /**
       * The separator that joins the values of the child rules. If it is undefined, the result is the last child's
       * value.
       */
      readonly separator: string | undefined;
    }
  /** A `lower`, `upper` or `replace` element, which transforms the first value that its children yield. */
  | {
      readonly kind: 'change';
      readonly position: ElementPosition;
      readonly children: readonly RuleNode[];
      readonly change: (value: string) => string;
      /** Whether the change can leave an empty text, so that the next rule is tried. */
      readonly mayErase: boolean;
    }
  | {
      readonly kind: 'if';
      readonly position: ElementPosition;
      readonly children: readonly RuleNode[];
      readonly otherwise: ElseNode | undefined;
    }
  | {
      readonly kind: 'session-case';
      readonly position: ElementPosition;
      readonly sessionCase: SessionCase;
      readonly children: readonly RuleNode[];
    }
  | {
      readonly kind: 'header' | 'cookie' | 'parameter';
      readonly position: ElementPosition;
      readonly name: string;
      readonly presence: Presence;
      readonly value: Variable;
    }
  | {
      readonly kind: 'match';
      readonly position: ElementPosition;
      readonly pattern: Pattern;
      /** The header, cookie or body that the expression searches, or undefined for the Request-URI. */
      readonly item:
        | { readonly kind: 'header' | 'cookie'; readonly name: string }
        | { readonly kind: 'body' }
        | undefined;
      /** Whether the rule only tests the expression, so that a match counts even if its group is empty. */
      readonly isCondition: boolean;
      /** The name of a URI parameter that must be present, if the rule specifies one. */
      readonly parameter: string | undefined;
      /** The variable to return, or undefined to return the match itself. */
      readonly value: Variable | undefined;
    };

/** A parsed, valid rule file. */
export interface RuleDocument {
  /** Name of the file, as given. */
  readonly file: string;
  readonly sip: readonly RuleNode[];
  readonly http: readonly RuleNode[];
  /** The rules that select the pool. The lists are empty if the file has no such sections. */
  readonly sipPools: readonly RuleNode[];
  readonly httpPools: readonly RuleNode[];
}
