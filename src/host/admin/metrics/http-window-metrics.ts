import type { HttpWindowStatus } from '../../../proxy/overload/http-windows.ts';
import { metricText } from './text.ts';

/** Renders the gauges of HTTP overload control for each instance. */
export function httpWindowMetrics(windows: readonly HttpWindowStatus[]): string {
  return [
    metricText(
      'gauge',
      'http_window_waiting',
      'HTTP requests from this peer that wait at an instance and that no later request has overtaken, or those that wait for its concurrency limit if they are more.',
      windows.map(({ instance, waiting }) => ({ labels: { served_by: instance }, value: waiting })),
    ),
    metricText(
      'gauge',
      'http_window_size',
      'The concurrency limit of an overloaded HTTP server to which this peer connects. 0 means that no limit applies.',
      windows.map(({ instance, size }) => ({
        labels: { served_by: instance },
        value: size === Infinity ? 0 : size,
      })),
    ),
  ].join('');
}
