import { isServing } from '../../../observability/status/checks/pools.ts';
import type { Overview, Problem, Severity } from '../../../observability/status/shape.ts';
import { markup, type Html } from './html.ts';

/** The number of problems that the banner lists below the worst one. The remaining problems are collapsed. */
const problemsListed = 4;

/** Each severity has a word and a symbol, so that the page does not rely on colour alone. */
export const severityWords: Readonly<Record<Severity, string>> = {
  ok: 'Healthy',
  warning: 'Warning',
  critical: 'Critical',
};
const severitySymbols: Readonly<Record<Severity, string>> = {
  ok: 'M7 12.5l3.5 3.5 6.5-7.5',
  warning: 'M12 6.5v7M12 17.3v.2',
  critical: 'M8 8l8 8M16 8l-8 8',
};

/** Renders the state of the whole cluster: the worst problem in large type, what to do, and the other problems. */
export function banner(overview: Overview): Html {
  const {
    severity,
    summary,
    problems,
    notes = [],
    instances,
    peers,
    trunks,
    engines = [],
  } = overview;
  const [worst, ...others] = problems;
  const collapsed = others.slice(problemsListed);
  const enginesUp = engines.map(({ state }) => state === 'up' || state === 'degraded');
  return markup`<section class="banner ${severity}">
    <svg viewBox="0 0 24 24" aria-hidden="true"><circle cx="12" cy="12" r="11" /><path d="${severitySymbols[severity]}" /></svg>
    <div>
      <p class="verdict" role="status">${severityWords[severity]}</p>
      <h1>${worst === undefined ? withUnitsJoined(summary) : headline(worst)}</h1>
      <p>${withUnitsJoined(worst?.advice ?? '')}</p>
      ${problemList([...others.slice(0, problemsListed), ...notes])}
      ${collapsed.length === 0 ? undefined : markup`<details><summary>${collapsed.length} more</summary>${problemList(collapsed)}</details>`}
    </div>
    <dl>
      ${tally('Instances up', instances.map(isServing))}
      ${tally('Peers up', peers.filter(({ state }) => state !== 'left').map(isWorking))}
      ${tally('Trunks up', trunks.filter(({ state }) => state !== 'unknown').map(isWorking))}
      ${tally('Engines up', enginesUp)}
    </dl>
  </section>`;
}

/** Sets the cause of a problem in smaller type below its subject and state, which keeps the large type short. */
function headline(problem: Problem): Html {
  const text = withUnitsJoined(problem.text);
  const at = problem.kind === 'other' ? -1 : text.indexOf(': ');
  if (at < 0) return markup`${text}`;
  return markup`${text.slice(0, at)} <span>${text.slice(at + 2)}</span>`;
}

function problemList(problems: readonly Pick<Problem, 'text' | 'advice'>[]): Html {
  return markup`<ul>${problems.map(({ text, advice }) => markup`<li title="${advice}">${withUnitsJoined(text)}</li>`)}</ul>`;
}

/** Puts a no-break space between each number and its unit, so that a narrow screen does not wrap there. */
function withUnitsJoined(text: string): string {
  return text.replace(/(?<=\d) (?=%|(?:ms|s|min|h|days)\b)/gu, '\u00a0');
}

function isWorking({ state }: { readonly state: string }): boolean {
  return state !== 'down' && state !== 'unreachable';
}

/** @param rows whether each row counts as up */
function tally(label: string, rows: readonly boolean[]): Html | undefined {
  if (rows.length === 0) return undefined;
  const up = rows.filter(Boolean).length;
  return markup`<div><dt>${label}</dt><dd>${up}<small> / ${rows.length}</small></dd></div>`;
}
