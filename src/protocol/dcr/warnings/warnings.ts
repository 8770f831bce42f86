import { dcrLimits } from '../limits.ts';
import type { ElementPosition, RuleDocument } from '../rule-document.ts';
import type { RuleError } from '../rule-error.ts';
import { checkConditions } from './conditions.ts';
import { Examples, TooManySteps } from './examples.ts';
import { checkOrder } from './order.ts';
import { checkResults } from './results.ts';

/**
 * Finds valid rules that cannot do what their author meant, by comparing them with the forms that real requests have.
 * A running peer does this too, so the search ends after a fixed amount of work.
 */
export function likelyMistakes(document: RuleDocument): readonly RuleError[] {
  const found = new Map<ElementPosition, RuleError>();
  const warn = (position: ElementPosition, text: string): void => {
    if (found.has(position) || found.size >= dcrLimits.errorsMax) return;
    const element = position.element.split(' ')[0]!;
    found.set(position, {
      file: document.file,
      ...position,
      element,
      text: `<${element}>: ${text}`,
    });
  };
  const sections = [
    { rules: document.sip, protocol: 'sip', result: 'routing key' },
    { rules: document.http, protocol: 'http', result: 'routing key' },
    { rules: document.sipPools, protocol: 'sip', result: 'pool' },
    { rules: document.httpPools, protocol: 'http', result: 'pool' },
  ] as const;
  const examples = new Examples();
  for (const check of [checkConditions, checkResults, checkOrder]) {
    examples.renew();
    try {
      for (const { rules, ...section } of sections) check(rules, { ...section, examples, warn });
    } catch (error) {
      if (!(error instanceof TooManySteps)) throw error;
    }
  }
  return [...found.values()];
}
