export type Labels = Readonly<Record<string, string>>;

/** One sample of a metric. `suffix` is appended to the metric's name, for example `_bucket`. */
export interface Sample {
  readonly labels?: Labels;
  readonly value: number;
  readonly suffix?: string;
}

/**
 * Renders a metric with all its series in the Prometheus text format.
 *
 * @param name the name without the prefix `sailring_`
 */
export function metricText(
  type: 'counter' | 'gauge' | 'histogram',
  name: string,
  help: string,
  samples: readonly Sample[],
): string {
  return [...metricParts(type, name, help, [samples])].join('');
}

/** Works like {@link metricText} for a metric with very many series, and renders one group of them at a time. */
export function* metricParts(
  type: 'counter' | 'gauge' | 'histogram',
  name: string,
  help: string,
  groups: Iterable<readonly Sample[]>,
): Generator<string> {
  const whole = `sailring_${name}`;
  yield `# HELP ${whole} ${help}\n# TYPE ${whole} ${type}\n`;
  for (const samples of groups)
    yield samples
      .map(
        ({ labels = {}, value, suffix = '' }) => `${whole}${suffix}${labelText(labels)} ${value}\n`,
      )
      .join('');
  yield '\n';
}

function labelText(labels: Labels): string {
  let text = '';
  for (const name of Object.keys(labels))
    text += `${text === '' ? '{' : ','}${name}="${escaped(labels[name]!)}"`;
  return text === '' ? '' : `${text}}`;
}

function escaped(value: string): string {
  return /[\\"\n]/u.test(value)
    ? value.replaceAll('\\', '\\\\').replaceAll('"', '\\"').replaceAll('\n', '\\n')
    : value;
}
