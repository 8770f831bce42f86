import { featureDefinitions } from '../../features/index.ts';
import { clusterCounters } from './cluster-counters.ts';
import type { CounterTexts } from './counter-texts.ts';
import { httpCounters } from './http-counters.ts';
import { sipCounters } from './sip-counters.ts';

/** The counters of the core and of the features. */
export const counterTexts: CounterTexts = Object.fromEntries(
  [sipCounters, httpCounters, clusterCounters, ...featureDefinitions.map((it) => it.counters ?? {})]
    .flatMap((texts) => Object.entries(texts))
    .map(([name, text]) => [name, [text, ...addedReasonsOf(name)].join('\n')]),
);

function addedReasonsOf(counter: string): string[] {
  return featureDefinitions.flatMap(({ reasons }) => reasons?.[counter] ?? []);
}
