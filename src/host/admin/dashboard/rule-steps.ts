import type { Explanation } from '../../../observability/diagnostics/explain/index.ts';
import { markup, type Html } from './html.ts';

/** Renders the evaluated rule elements, each with its value. */
export function ruleSteps(steps: Explanation['steps']): Html | undefined {
  const path = steps.map(({ line, depth, element, variable, value, note }) => {
    const position = line === 0 ? '' : `line ${line}`.padEnd(10);
    const read = variable === undefined ? '' : `  [${variable}]`;
    const why = note === undefined ? '' : ` (${note})`;
    const text = `${position}${'  '.repeat(depth)}${element}${read} → ${value ?? 'no value'}${why}\n`;
    return markup`<span class="${value === null ? 'soft' : 'good'}">${text}</span>`;
  });
  return path.length === 0 ? undefined : markup`<pre>${path}</pre>`;
}
