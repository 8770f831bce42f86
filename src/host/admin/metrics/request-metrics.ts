import {
  countedMethods,
  type CountedProtocol,
  type InstanceStats,
} from '../../../base/response-stats.ts';
import type { Counters } from '../../../base/counters.ts';
import { secondsBounds, type Histogram } from '../../../base/histogram.ts';
import type { PathCounts } from '../../../base/request-counts.ts';
import { metricParts, metricText, type Labels, type Sample } from './text.ts';

/** For each protocol, maps each class of response status codes to its index in the array of response counts. */
const statuses: Readonly<Record<CountedProtocol, Readonly<Record<string, number>>>> = {
  sip: { '2xx': 2, '3xx': 3, '4xx': 4, '5xx': 5, '6xx': 6, none: 0 },
  http: { '1xx': 1, '2xx': 2, '3xx': 3, '4xx': 4, '5xx': 5, none: 0 },
};

const protocols = ['sip', 'http'] as const;

/**
 * Renders request counts and latencies by instance. The label is called `served_by` because Prometheus adds its own
 * `instance` label with the address of the peer.
 *
 * @param instances the instances whose series are exported even before their first request
 * @param nowMs the current time on the clock that times requests
 * @param others all further instances, such as remote servers, whose series are exported from their first request on
 */
export function* requestMetrics(
  { requests }: Counters,
  instances: readonly string[],
  nowMs: number,
  others?: ReadonlySet<string>,
): Generator<string> {
  const shown = [...requests.shown(instances, nowMs, others)];
  const served = shown.filter(([name]) => name !== 'none');
  yield* metricParts(
    'counter',
    'requests_total',
    'Client requests received by this peer, by final response. status="none" means no response. served_by is the ' +
      'last instance tried, or "none" if the peer responded itself. The responses of the routing script count only in ' +
      'sailring_sip_refusals_total and sailring_script_http_responses_total.',
    shown.values().map(([name, answers]) => answerSamples(name, answers)),
  );
  yield* metricParts(
    'histogram',
    'response_seconds',
    'Time from a client request to the headers of its final response. For INVITE this includes ringing.',
    served.values().map(([name, answers]) => timeSamples(name, answers)),
  );
  yield metricText(
    'counter',
    'deliveries_total',
    'Requests delivered to the local instance (here), forwarded to another peer (to-peer), received from another ' +
      'peer (from-peer) or sent to a remote server (to-server).',
    protocols.flatMap((protocol) => waySamples(protocol, requests.paths[protocol])),
  );
  yield metricText(
    'counter',
    'requests_uncounted_total',
    'SIP requests missing from sailring_requests_total because too many were awaiting a response.',
    [{ value: requests.uncounted }],
  );
}

/** Renders the overload window that this peer keeps for each instance. */
export function windowMetrics({ windows }: Counters): string {
  const all = [...windows].flatMap(([protocol, read]) =>
    read().map((window) => ({ labels: { protocol, served_by: window.instance }, ...window })),
  );
  return [
    metricText(
      'gauge',
      'window_size',
      'Requests of all peers that may wait at an overloaded instance. 0 means that the instance is not limited.',
      all.map(({ labels, size }) => ({ labels, value: size === Infinity ? 0 : size })),
    ),
    metricText(
      'gauge',
      'window_waiting',
      'Requests that this peer has sent to an instance and that have had no response of any kind. The coordinator of a shared window counts those of all peers.',
      all.map(({ labels, waiting }) => ({ labels, value: waiting })),
    ),
  ].join('');
}

/** Renders the round-trip time of queries over the link to each of `peers`. */
export function linkMetrics(counters: Counters, peers: readonly string[]): string {
  return metricText(
    'histogram',
    'link_round_trip_seconds',
    'Round-trip time of queries over the link to a peer. Each scrape sends one query to each peer.',
    peers.flatMap((peer) => histogramSamples({ peer }, counters.roundTrip(peer))),
  );
}

function answerSamples(served_by: string, answers: InstanceStats): Sample[] {
  return protocols.flatMap((protocol) =>
    countedMethods[protocol].flatMap((method) =>
      Object.entries(statuses[protocol]).map(([status, at]) => ({
        labels: { protocol, method, status, served_by },
        value: answers.of(protocol, method).counts[at]!,
      })),
    ),
  );
}

function timeSamples(served_by: string, answers: InstanceStats): Sample[] {
  const { inviteTimes, sipTimes, httpTimes } = answers;
  return [
    ...histogramSamples({ protocol: 'sip', method: 'INVITE', served_by }, inviteTimes),
    ...histogramSamples({ protocol: 'sip', method: 'other', served_by }, sipTimes),
    ...histogramSamples({ protocol: 'http', method: 'any', served_by }, httpTimes),
  ];
}

function waySamples(protocol: string, { here, toPeer, fromPeer, toServer }: PathCounts): Sample[] {
  const paths = { here, 'to-peer': toPeer, 'from-peer': fromPeer, 'to-server': toServer };
  return Object.entries(paths).map(([way, value]) => ({ labels: { protocol, way }, value }));
}

/** Converts per-bucket counts to the cumulative buckets that Prometheus expects. */
function histogramSamples(labels: Labels, { counts, seconds }: Histogram): Sample[] {
  let count = 0;
  const rows = [...counts].map((more, at) => {
    count += more;
    const le = String(secondsBounds[at] ?? '+Inf');
    return { suffix: '_bucket', labels: { ...labels, le }, value: count };
  });
  return [
    ...rows,
    { suffix: '_sum', labels, value: seconds },
    { suffix: '_count', labels, value: count },
  ];
}
