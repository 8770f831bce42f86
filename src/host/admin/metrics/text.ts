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
  const whole = `sailring_${name}`;
  const lines = samples.map(
    ({ labels = {}, value, suffix = '' }) => `${whole}${suffix}${labelText(labels)} ${value}\n`,
  );
  return `# HELP ${whole} ${help}\n# TYPE ${whole} ${type}\n${lines.join('')}\n`;
}

function labelText(labels: Labels): string {
  const pairs = Object.entries(labels).map(([name, value]) => `${name}="${escaped(value)}"`);
  return pairs.length === 0 ? '' : `{${pairs.join(',')}}`;
}

function escaped(value: string): string {
  return /[\\"\n]/u.test(value)
    ? value.replaceAll('\\', '\\\\').replaceAll('"', '\\"').replaceAll('\n', '\\n')
    : value;
}
