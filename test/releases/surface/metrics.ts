import { globSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import type * as MetricsModule from '../../../src/host/admin/metrics/metrics.ts';
import type * as CountersModule from '../../../src/base/counters.ts';
import { fullSource, openLabels } from '../../host/admin/metrics-reference.ts';
import { importFrom } from './tree.ts';

const gateways = [{ gateway: '', state: 'up' }] as const;
const trunks = [{ name: '', requestsIn: 0, requestsOut: 0, gateways }];

/** Returns the metrics with their types, their labels and the fixed values of those. */
export async function metricFacts(tree: string): Promise<string[]> {
  const { createMetrics } = await importFrom<typeof MetricsModule>(
    tree,
    'src/host/admin/metrics/metrics.ts',
  );
  const { Counters } = await importFrom<typeof CountersModule>(tree, 'src/base/counters.ts');
  const counters = new Counters();
  // A counter that is not declared appears with its first event.
  for (const file of globSync(join(tree, 'src/**/*.ts'))) {
    const calls = readFileSync(file, 'utf8').matchAll(
      /\.count\(\s*'(\w+)',\s*(?:'([\w-]+)'[,)])?/gu,
    );
    for (const [, name, reason = ''] of calls) counters.count(name!, reason);
  }
  counters.windows.set('sip', () => [{ instance: '', size: 0, waiting: 0 }]);
  const status = () => ({ ...fullSource.status(), trunks });
  const page = [await createMetrics({ ...fullSource, status, counters }).page()].flat().join('');
  const metrics = page.matchAll(/^# TYPE (sailring_\w+) (\w+)\n((?:sailring_.*\n)*)/gmu);
  return [...metrics].flatMap(([, name, type, samples = '']) => [
    `metric ${name!}: is a ${type!}`,
    ...[...samples.matchAll(/(\w+)="([^"]*)"/gu)].flatMap(([pair, label = '', value]) => {
      // Queries select histogram buckets by their bounds.
      const isFixed = label === 'le' || !(openLabels.has(label) || ['', 'MEMBER'].includes(value!));
      return [label, ...(isFixed ? [pair] : [])].map((it) => `metric ${name!}: has label ${it}`);
    }),
  ]);
}
