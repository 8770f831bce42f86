import { overviewLimits } from '../../../observability/status/limits.ts';
import type { HistoryPoint, Overview, Severity } from '../../../observability/status/shape.ts';
import { amount, duration, percent, responseTime } from './format.ts';
import { markup, type Html } from './html.ts';

/** Whether an error ratio is shown in red. A few wrong numbers at a quiet site give a high ratio, but are no problem. */
export function hasManyErrors(errorRatio: number | null, severity: Severity): boolean {
  return severity !== 'ok' && (errorRatio ?? 0) >= overviewLimits.manyErrorsRatio;
}

interface Chart {
  readonly title: string;
  readonly figure: string;
  readonly note: string;
  readonly unit: string;
  /** The name of the style sheet's variable that holds the line's colour. */
  readonly colour: 'accent' | 'critical';
  readonly valueOf: (point: HistoryPoint) => number | null;
  readonly isMarked?: boolean;
}

/** Renders the cluster's current figures, each above its history. The browser script draws the lines from `data-series`. */
export function charts(overview: Overview): Html {
  const { totals, windowMs, history } = overview;
  const window = `last ${duration(windowMs)}`;
  const all: readonly Chart[] = [
    {
      title: 'Active calls',
      ...callsText(overview),
      unit: '',
      colour: 'accent',
      valueOf: ({ calls }) => (totals.calls === null ? null : calls),
    },
    {
      title: 'Requests',
      figure: amount(totals.requestsPerSecond),
      note: 'per second',
      unit: '/s',
      colour: 'accent',
      valueOf: ({ requestsPerSecond }) => requestsPerSecond,
    },
    {
      title: 'Errors',
      figure: percent(totals.errorRatio),
      note: `of requests, ${window}`,
      unit: ' %',
      colour: history?.points.some((point) => point.errorsPerSecond > 0) ? 'critical' : 'accent',
      valueOf: ({ errorsPerSecond, requestsPerSecond }) =>
        requestsPerSecond === 0 ? null : Math.min(100, (100 * errorsPerSecond) / requestsPerSecond),
      isMarked: hasManyErrors(totals.errorRatio, overview.severity),
    },
    {
      title: 'Response time',
      figure: responseTime(totals.responseMs),
      note: `mean, ${window}`,
      unit: ' ms',
      colour: 'accent',
      valueOf: ({ responseMs }) => responseMs,
    },
  ];
  return markup`<div class="charts">${all.map((chart) => card(chart, overview))}</div>`;
}

/** The total lacks the calls of an instance whose peer has just failed, so it is then shown as a lower bound. */
function callsText({ totals, instances }: Overview): Pick<Chart, 'figure' | 'note'> {
  const figure = amount(totals.calls);
  const note = `${amount(totals.connections)} HTTP ${totals.connections === 1 ? 'connection' : 'connections'}`;
  if (totals.calls === null) return { figure, note: `not counted; ${note}` };
  const isComplete = instances.every(({ calls }) => calls !== null);
  return isComplete ? { figure, note } : { figure: `≥ ${figure}`, note: `incomplete; ${note}` };
}

function card(chart: Chart, { history, atUnixMs }: Overview): Html {
  const { title, figure, note, unit, colour, valueOf, isMarked = false } = chart;
  const points = history?.points ?? [];
  // The axis spans only the recorded history, so that the line of a young cluster fills the width too.
  const endMs = points.at(-1)?.atUnixMs ?? atUnixMs;
  const startMs = points.length > 1 ? points[0]!.atUnixMs : endMs - overviewLimits.historyStepMs;
  const series = {
    range: [startMs, endMs],
    times: points.map((point) => point.atUnixMs),
    values: points.map(valueOf).map((value) => value && Number(value.toPrecision(4))),
  };
  return markup`<section class="card${isMarked ? ' marked' : ''}">
    <h2>${title}</h2>
    <p class="figure"><strong>${figure}</strong> <span class="soft">${note}</span></p>
    <div class="chart" role="img" aria-label="${title} in the last ${duration(endMs - startMs)}" data-unit="${unit}" data-colour="${colour}" data-series="${JSON.stringify(series)}"></div>
  </section>`;
}
