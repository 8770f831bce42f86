import type { Overview } from '../../../observability/status/shape.ts';
import { metricText } from './text.ts';

const exporters = 'Only the first three peers by name export it, so use max.';

/** Renders what `sailring status` shows, so that alerts and Grafana agree with it. Without an overview there are no series. */
export function overviewMetrics(overview: Overview | undefined): string {
  const { problems = [], instances = [], floating } = overview ?? {};
  const addresses = floating?.addresses ?? [];
  const alike = Map.groupBy(problems, (it) => `${it.severity} ${it.kind} ${it.subject}`);
  return [
    metricText(
      'gauge',
      'problems',
      `Problems of the cluster that "sailring status" lists. It has no series while all is well. ${exporters}`,
      Array.from(alike.values(), (all) => {
        const { severity, kind, subject } = all[0]!;
        return { labels: { severity, kind, subject }, value: all.length };
      }),
    ),
    metricText(
      'gauge',
      'floating_holder_info',
      `Always 1. The labels are a floating address and a peer whose host has it. ${exporters}`,
      addresses.flatMap(({ address, holders }) =>
        holders.map((peer) => ({ labels: { address, peer }, value: 1 })),
      ),
    ),
    metricText(
      'gauge',
      'instance_registrations',
      `Phones that are registered at an instance, counted by routing key. ${exporters}`,
      instances.flatMap(({ name, registrations: value }) =>
        value === undefined ? [] : [{ labels: { served_by: name }, value }],
      ),
    ),
  ].join('');
}
