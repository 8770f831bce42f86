import { fateOf } from '../../../observability/diagnostics/explain/index.ts';
import type {
  Finding,
  Trial,
  TriedRoute,
  TriedSample,
} from '../../../observability/diagnostics/trial/shape.ts';
import { markup, type Html } from './html.ts';
import { ruleSteps } from './rule-steps.ts';

/** The parts of the Rules tab that the browser script replaces after each edit. */
export interface TrialParts {
  readonly findings: Html;
  readonly routes: Html;
}

type Tone = 'ok' | 'warning' | 'critical' | 'neutral';

/**
 * Renders the result of trying a draft.
 *
 * @param result the trial, or the reasons why there is none
 * @param conflict is shown above the findings if the draft is outdated
 */
export function trialParts(
  result: Trial | readonly string[],
  conflict: Html | undefined,
): TrialParts {
  const isTried = 'errors' in result;
  const findings = isTried
    ? (findingList(result) ?? (conflict ? undefined : callout('ok', 'No errors or warnings.')))
    : result.map((reason) => callout('warning', `Not checked: ${reason}.`));
  return {
    findings: markup`<div id="findings" aria-live="polite">${conflict}${findings}</div>`,
    routes: markup`<div id="routes">${isTried ? routeList(result) : undefined}</div>`,
  };
}

function callout(tone: Tone, text: string): Html {
  return markup`<p class="callout ${tone}">${text}</p>`;
}

function lineLink(line: number, column = 1): Html {
  return markup`<a href="#draft" data-line="${line}" data-column="${column}">line ${line}</a>`;
}

function findingList({ errors, warnings }: Trial): Html | undefined {
  if (errors.length + warnings.length === 0) return undefined;
  const item = (tone: Tone, word: string, { line, column, text }: Finding): Html =>
    markup`<li class="callout ${tone}"><b>${word}${line === 0 ? undefined : markup` at ${lineLink(line, column)}`}:</b> ${text}</li>`;
  return markup`<ul>
    ${errors.map((error) => item('critical', 'Error', error))}
    ${warnings.map((warning) => item('warning', 'Warning', warning))}
  </ul>`;
}

function routeList({ requests: [call = {}, url = {}], unresolved }: Trial): Html {
  const skipped = `A trial sends no ENUM queries. If ${unresolved.join(' or ')} has an ENUM record, a real request may get another routing key.`;
  return markup`${call.draft && url.draft && meeting(call.draft, url.draft)}
    ${unresolved.length === 0 ? undefined : callout('neutral', skipped)}
    <div class="results">${sampleResult('Call', call)}${sampleResult('URL', url)}</div>`;
}

/** Two requests can reach one instance by chance, and in a cluster of one instance they always do. */
function meeting(call: TriedRoute, url: TriedRoute): Html {
  const instance = instanceOf(call);
  if (instance === undefined || instance !== instanceOf(url))
    return callout(
      'warning',
      `They do not meet: the call ${fateOf(call.outcome)}, and the URL ${fateOf(url.outcome)}.`,
    );
  if (call.key === undefined || call.key !== url.key)
    return callout(
      'warning',
      `Both reach ${instance} now, but they share no routing key, so the rules do not keep them together.`,
    );
  return callout('ok', `They meet at ${instance}, with the same routing key.`);
}

function instanceOf({ outcome }: TriedRoute): string | undefined {
  if (outcome.kind === 'any' && outcome.instances.length === 1) return outcome.instances[0];
  return outcome.kind === 'instance' ? outcome.instance : undefined;
}

function withoutInstance({ outcome }: TriedRoute): string {
  return outcome.kind === 'any'
    ? `any of ${outcome.instances.length}`
    : `none; the request ${fateOf(outcome)}`;
}

const comparedFacts: Readonly<Record<string, (route: TriedRoute) => string>> = {
  Pool: ({ pool }) => pool,
  'Routing key': ({ key = 'none', source }) =>
    source === 'fallback' && key !== 'none' ? `${key} (fallback)` : key,
  Instance: (route) => instanceOf(route) ?? withoutInstance(route),
};

const sourceWords: Readonly<Record<TriedRoute['source'], string>> = {
  rule: 'a rule',
  plugin: 'the plug-in',
  fallback: 'no rule matches',
  unused: 'no rule is evaluated',
};

function sampleResult(title: string, { error, inForce, draft }: TriedSample): Html | undefined {
  const section = (content: Html): Html =>
    markup`<section aria-label="Result for the ${title}"><h3>${title}</h3>${content}</section>`;
  if (error !== undefined)
    return section(markup`<p class="bad">This text cannot be tried: ${error}.</p>`);
  if (inForce === undefined) return undefined;
  if (draft === undefined)
    return section(
      markup`<p class="soft">Correct the errors to try the draft. With the rules in force, the request ${fateOf(inForce.outcome)}.</p>`,
    );
  const rows = Object.entries(comparedFacts).map(([name, read]) => {
    const before =
      read(draft) === read(inForce)
        ? undefined
        : markup`<small class="before">in force: ${read(inForce)}</small>`;
    return markup`<dt>${name}</dt><dd><b>${read(draft)}</b> ${before}</dd>`;
  });
  const isSame = Object.values(comparedFacts).every((read) => read(draft) === read(inForce));
  return section(markup`<dl>
      <dt>Rule</dt><dd>${draft.line === undefined ? sourceWords[draft.source] : lineLink(draft.line)}</dd>
      ${rows}
    </dl>
    <small>${isSame ? 'The rules in force give the same result.' : 'The draft changes this result.'} ${hintFor(draft)}</small>
    <details id="why-${title}"><summary>Why</summary><p>${draft.summary}</p>${ruleSteps(draft.steps)}</details>`);
}

/** Names the usual reasons for which a request does not reach the rules. */
function hintFor({ source, protocol, outcome }: TriedRoute): string | undefined {
  if (source !== 'unused') return undefined;
  if (outcome.kind === 'drop' || (outcome.kind === 'answer' && outcome.status === 403))
    return 'If the cluster accepts only known sources, enter one as the client.';
  return protocol === 'http' && outcome.kind === 'any'
    ? 'The draft needs <http-rules>, and they apply only within a converged context root.'
    : undefined;
}
