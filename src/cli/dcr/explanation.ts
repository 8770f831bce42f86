import type { KeyDigest } from '../../base/key-digest.ts';
import { hexEscape } from '../../base/unicode.ts';
import type { TraceStep } from '../../protocol/dcr/index.ts';

/** The result of `dcr explain`. `--json` prints this object. */
export interface Explanation {
  readonly rules: string;
  readonly protocol: 'sip' | 'http';
  /** The method and target of the request. */
  readonly request: string;
  /** The evaluated rule elements in order, each before its children. */
  readonly steps: readonly TraceStep[];
  /** The routing key, or null if no rule matched. */
  readonly key: string | null;
  readonly source: 'rule' | 'plugin' | 'fallback';
  /** The line of the element that produced the routing key, if `source` is `rule`. */
  readonly line?: number;
  /**
   * The digest of the routing key. It is null if no rule matched and the routing key would be derived from the client's
   * address, which the user did not give.
   */
  readonly digest: KeyDigest | null;
  readonly isInDialog: boolean;
  /** The pool and the elements that selected it. Both are absent if the rules select no pools for the protocol. */
  readonly pool?: string;
  readonly poolSteps?: readonly TraceStep[];
}

/** Formats the explanation for a terminal, with control characters escaped. */
export function formatExplanation(explanation: Explanation): string {
  const { steps, pool, poolSteps = [] } = explanation;
  const lines = [
    `rules    ${explanation.rules}`,
    `request  ${visible(explanation.request)} (${explanation.protocol.toUpperCase()})`,
    ...(pool === undefined
      ? []
      : ['pool path', ...poolSteps.map(formatStep), `pool     ${visible(pool)}`]),
    'path',
    ...(steps.length === 0 ? ['  no rule for this protocol'] : steps.map(formatStep)),
    `key      ${explanation.key === null ? 'none' : visible(explanation.key)}`,
    `source   ${sourceOf(explanation)}`,
    `digest   ${explanation.digest ?? 'unknown without --remote host:port of the client'}`,
  ];
  if (explanation.isInDialog) {
    lines.push(
      'note     in-dialog request: peers route it by its stamp, and use the rules only if it has none',
    );
  }
  return `${lines.join('\n')}\n`;
}

/** Formats one evaluated rule element as a line. */
export function formatStep(step: TraceStep): string {
  const position = step.line === 0 ? '' : `line ${step.line}`;
  const variable = step.variable === undefined ? '' : `  [${step.variable}]`;
  const value = step.value === null ? 'no value' : visible(step.value);
  const note = step.note === undefined ? '' : ` (${visible(step.note)})`;
  return `  ${position.padEnd(9)}${'  '.repeat(step.depth)}${step.element}${variable} -> ${value}${note}`;
}

function sourceOf(explanation: Explanation): string {
  switch (explanation.source) {
    case 'rule':
      return `rule, line ${explanation.line ?? 0}`;
    case 'plugin':
      return 'plug-in';
    case 'fallback':
      return explanation.protocol === 'sip'
        ? 'fallback: Call-ID'
        : 'fallback: remote host and port of the client';
  }
}

/** Escapes the control characters in untrusted text. */
export function visible(text: string): string {
  return text.replace(/\p{Cc}/gu, hexEscape);
}
