import { Registry, collectDefaultMetrics } from 'prom-client';
import type { Counters } from '../../../base/counters.ts';
import type { Steps } from '../../../base/steps.ts';
import { featureDefinitions } from '../../features/index.ts';
import { adminLimits } from '../limits.ts';
import type { AdminSource } from '../status.ts';
import { inSlices } from '../time-slices.ts';
import { counterTexts } from './declared-counters.ts';
import { httpWindowMetrics } from './http-window-metrics.ts';
import { overviewMetrics } from './overview-metrics.ts';
import { linkMetrics, requestMetrics, windowMetrics } from './request-metrics.ts';
import {
  callMetrics,
  hasInstance,
  pooledInstances,
  splitMetrics,
  statusMetrics,
} from './status-metrics.ts';
import { metricText } from './text.ts';

/** Renders `/metrics` in the Prometheus text format. */
export interface Metrics {
  readonly contentType: string;
  /** Returns the page in pieces, each of which ends with a whole line. */
  page(): Promise<readonly Buffer[]>;
}

/**
 * Exports the counters as `sailring_<name>_total{reason}`, together with request counts and latencies, status gauges
 * and Node's process metrics. Label values are constants or member names, never client input, so their number is
 * bounded.
 */
export function createMetrics(source: AdminSource): Metrics {
  const registry = new Registry();
  collectDefaultMetrics({ register: registry });
  return {
    contentType: registry.contentType,
    async page(): Promise<Buffer[]> {
      source.measureLinks?.();
      const warnings = (await source.warnings?.()) ?? [];
      const own = await inSlices(inPieces(ownMetrics(source, warnings.length)));
      const cluster = overviewMetrics(await source.overview?.());
      return [...own, Buffer.from(cluster + (await registry.metrics()))];
    },
  };
}

/** Joins texts to pieces of a bounded size. With traffic to 1,000 instances, the page has more than 15 MB. */
function* inPieces(texts: Iterable<string>): Steps<Buffer[]> {
  const pieces: Buffer[] = [];
  let piece = '';
  for (const text of texts) {
    piece += text;
    if (piece.length >= adminLimits.pieceCharacters) {
      pieces.push(Buffer.from(piece));
      piece = '';
    }
    yield;
  }
  return [...pieces, Buffer.from(piece)];
}

function* ownMetrics(source: AdminSource, warningCount: number): Generator<string> {
  const { counters } = source;
  const status = source.status();
  const instances = status.members.filter(hasInstance).map(({ name }) => name);
  const peers = status.members.filter(({ link }) => link === 'up' || link === 'down');
  const others = new Set(source.instanceNames?.() ?? pooledInstances(status));
  yield* requestMetrics(counters, instances, performance.now(), others);
  yield windowMetrics(counters);
  yield linkMetrics(
    counters,
    peers.map(({ name }) => name),
  );
  yield httpWindowMetrics(source.httpWindows?.() ?? []);
  yield* statusMetrics(status, warningCount, Date.now());
  yield callMetrics(status, source.countedCalls?.() ?? [[status.name, status.calls]]);
  yield splitMetrics(source.splits?.() ?? [], [...instances, ...(source.instanceNames?.() ?? [])]);
  yield featureGauges(source);
  yield counterMetrics(
    counters,
    status.members.map(({ name }) => name),
  );
}

function featureGauges(source: AdminSource): string {
  return featureDefinitions
    .flatMap((definition) =>
      (definition.gauges ?? []).map((gauge) =>
        metricText('gauge', gauge.name, gauge.help, gauge.samples(source.featureOf?.(definition))),
      ),
    )
    .join('');
}

/**
 * Renders all counters in the Prometheus text format.
 * @param members the names of the cluster's members; each gets a series in `gossip_accusations`, even if its count is 0
 */
function counterMetrics(counters: Counters, members: readonly string[]): string {
  const counted = counters.entries();
  const names = new Set([...Object.keys(counterTexts), ...counted.keys()]);
  return [...names]
    .map((name) => {
      const zeros = name === 'gossip_accusations' ? members.map((one) => [one, 0] as const) : [];
      return counterMetric(name, new Map([...zeros, ...(counted.get(name) ?? [])]));
    })
    .join('');
}

function counterMetric(name: string, counted: ReadonlyMap<string, number>): string {
  const definition = counterTexts[name] ?? `${name.replaceAll('_', ' ')}, by reason`;
  const [help = '', ...lines] = definition.split('\n');
  const known = lines.join(' ').match(/\S+/gu) ?? [];
  return metricText(
    'counter',
    `${name.replaceAll(/[^A-Za-z0-9_]/gu, '_')}_total`,
    help,
    [...new Set([...known, ...counted.keys()])].map((reason) => ({
      labels: { reason },
      value: counted.get(reason) ?? 0,
    })),
  );
}
