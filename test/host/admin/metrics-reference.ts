import type { HttpWindowStatus } from '../../../src/proxy/overload/http-windows.ts';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { format } from 'oxfmt';
import type { PeerStatus } from '../../../src/host/admin/index.ts';
import { createMetrics } from '../../../src/host/admin/metrics/metrics.ts';
import { Counters } from '../../../src/base/counters.ts';
import { instanceWith, overviewWith } from '../../support/overview.ts';

/*
 * Generates docs/reference/metrics.md from what `/metrics` serves. To update the page, run
 * `node test/host/admin/metrics-reference.ts`.
 */

export const referenceFile = join(import.meta.dirname, '../../../docs/reference/metrics.md');

const introduction = `# Metrics

<!-- Generated from src/host/admin/metrics by \`node test/host/admin/metrics-reference.ts\`. Do not edit. -->

Each peer serves Prometheus metrics at \`GET /metrics\` on its admin server (\`admin.listen\`, port 7948 by default). If you have
set \`admin.token\`, give Prometheus \`admin.readToken\` as its bearer token. The folder \`deploy/monitoring\` contains a scrape
configuration, alerts and a Grafana dashboard.

- Counters start at 0 for every label value listed here, so \`increase()\` sees the first event.
- Label values never come from client input. Only members, pools, certificates, and ring or rule changes add series.
- \`served_by\` is the name of an instance (backend), and \`peer\` is the name of another peer. Prometheus adds its own
  \`instance\` label with the address of the scraped peer.
- A retransmitted request counts once in \`sailring_requests_total\` at each peer that it enters, but each time in the other counters.
- Each instance adds about 200 series to each peer. To reduce that, drop \`sailring_response_seconds_bucket\` with
  \`metric_relabel_configs\`.
- The standard \`process_*\` and \`nodejs_*\` metrics are exported too. \`nodejs_eventloop_lag_p99_seconds\` shows whether a peer is
  overloaded.`;

const routingReasons = `## Routing reasons

The \`reason\` label of \`sailring_sip_requests_total\` and \`sailring_http_routed_total\` shows how the instance was selected.

| \`reason\` | The instance was selected by |
| --- | --- |
| \`stamp\` | the signed stamp in Route or in a cookie, which names the instance |
| \`stamp-key\` | the routing key in the stamp, because the stamp names no available instance |
| \`rule\`, \`plugin\` | the routing key that a rule or a rule plug-in extracted |
| \`claim\` | a routing key that is in use at the instance or pinned to it |
| \`fallback\` | the hash of the Call-ID or the client address, because no rule matched |
| \`round-robin\`, \`least-calls\` | the load-balancing algorithm, because no rule matched |
| \`memory\` | a known SIP transaction or call |
| \`addressed\` | a Route header or Request-URI that names the instance |
| \`flow\` | a flow token (RFC 5626) |
| \`affinity-key\` | a request parameter listed in \`http.affinityKeys\` |
| \`jvm-route\` | the route suffix of the HTTP session id |
| \`issuer\` | the record of which instance issued the HTTP session id |
| \`session-id\` | the hash of the HTTP session id |
| \`login\` | connection-based authentication, such as NTLM |`;

/** Each metric goes into the first section whose pattern matches its name. */
const sections: readonly (readonly [title: string, names: RegExp])[] = [
  ['Requests', /^(requests_|response_|deliveries_)/u],
  [
    'Peer status',
    /^(ready|warnings|problems|floating_|calls|exchanges|keys_in_use|drain|certificate_)/u,
  ],
  ['SIP', /^(sip_|application_(sip|failures)|hep_|enum_|transactions_|dialogs_)/u],
  ['HTTP', /^(http|application_http)/u],
  ['Routing and affinity', /^(ring_|rule|split_|stamps_|claims_|census_|misroutes_|relayed_)/u],
  ['Instances and sessions', /^(instance_|pool_|server|sessions_|module_)/u],
  ['Links between peers', /^link_/u],
  ['Membership and discovery', /^(gossip_|members|minority|discovery_|keyring_)/u],
  ['Cluster state and operation', /^/u],
];

/** The values of these labels depend on the cluster or are bucket bounds, so the page does not list them. */
export const openLabels = new Set(
  'served_by pool peer subject address severity version digest source use file le'.split(' '),
);

const member = { state: 'alive', address: '', status: 'ready', weight: 1 } as const;

/** A status with one entry in every list, so that each metric has a series that shows its labels. */
const status: PeerStatus = {
  name: 'peer-1',
  state: 'ready',
  level: 1,
  calls: 0,
  members: [{ ...member, name: 'MEMBER', link: 'up' }],
  health: 0,
  ring: { version: '', members: [] },
  pools: [{ name: 'POOL', instances: ['MEMBER'], ready: 1, available: 1, fallbacks: [] }],
  clusterState: { clock: 0, digest: '' },
  rules: { source: 'none', digest: 'none', odd: [], isOverdue: false },
  certificates: [
    { use: '', file: '', begins: new Date(-90_000).toISOString(), ends: new Date(0).toISOString() },
  ],
  differences: [],
  warnings: [],
  addresses: {},
};

/** The parts of a peer with that status from which the metrics are made, except for its counters. */
export const fullSource = {
  status: () => status,
  httpWindows: (): HttpWindowStatus[] => [{ instance: 'MEMBER', waiting: 0, size: 0 }],
  overview: () =>
    Promise.resolve(
      overviewWith({
        problems: [{ severity: 'warning', kind: 'peer', subject: 'MEMBER', text: '' }],
        instances: [instanceWith({ name: 'MEMBER', registrations: 1 })],
        floating: {
          addresses: [{ address: '', state: 'up', severity: 'ok', holders: ['MEMBER'] }],
          moves: [],
        },
      }),
    ),
  routes: [],
  drain: () => undefined,
  undrain: () => undefined,
};

/** Returns the content that docs/reference/metrics.md must have. */
export async function metricsReference(): Promise<string> {
  const page = (await createMetrics({ ...fullSource, counters: new Counters() }).page()).join('');
  const metrics = page.matchAll(
    /^# HELP sailring_(\w+) (.*)\n# TYPE \w+ (\w+)\n((?:sailring_.*\n)*)/gmu,
  );
  const rows = Map.groupBy(metrics, ([, name]) => sections.find(([, names]) => names.test(name!)));
  const tables = sections.map((section) =>
    [`## ${section[0]}\n`, ...(rows.get(section) ?? []).map(entry).sort()].join('\n'),
  );
  const text = [introduction, ...tables, routingReasons].join('\n\n');
  return (await format(referenceFile, text)).code;
}

function entry([, name, help, type, samples = '']: RegExpExecArray): string {
  const byLabel = Map.groupBy(samples.matchAll(/(\w+)="([^"]*)"/gu), ([, label]) => label!);
  const labels = [...byLabel.keys()].filter((label) => label !== 'le');
  const values = [...byLabel]
    .filter(([label]) => !openLabels.has(label) && name !== 'problems')
    .map(([label, pairs]) => {
      const all = new Set(pairs.map(([, , value]) => `\`${value}\``));
      return `  - \`${label}\`: ${[...all].join(', ')}`;
    });
  const selector = labels.length === 0 ? '' : `{${labels.join(', ')}}`;
  return [`- **\`sailring_${name}${selector}\`** (${type}): ${help}`, ...values].join('\n');
}

if (import.meta.main) writeFileSync(referenceFile, await metricsReference());
