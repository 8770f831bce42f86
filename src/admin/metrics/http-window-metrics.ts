import type { HttpWindowStatus } from '../../overload/http-windows.ts';
import { metricText } from './text.ts';

/** Renders the gauges of HTTP overload control for each instance. */
export function httpWindowMetrics(windows: readonly HttpWindowStatus[]): string {
  return [
    metricText(
      'gauge',
      'http_window_waiting',
      'HTTP requests from this peer that wait at an instance and that no later request has overtaken.',
      windows.map(({ instance, waiting }) => ({ labels: { served_by: instance }, value: waiting })),
    ),
    metricText(
      'gauge',
      'http_window_size',
      'HTTP requests from this peer that may wait at an overloaded instance. 0 means that no limit applies.',
      windows.map(({ instance, size }) => ({
        labels: { served_by: instance },
        value: size === Infinity ? 0 : size,
      })),
    ),
  ].join('');
}
