import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { globSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, it, type TestContext } from 'node:test';
import { parse, stringify } from 'yaml';
import type { PeerStatus } from '../../../src/host/admin/index.ts';
import { adminLimits } from '../../../src/host/admin/limits.ts';
import { createMetrics } from '../../../src/host/admin/metrics/metrics.ts';
import { Counters } from '../../../src/base/counters.ts';
import { lowerLimits } from '../../support/lower-limits.ts';
import { findTool, requireTool } from '../../support/tools.ts';
import { fullSource, metricsReference, referenceFile } from './metrics-reference.ts';

const root = join(import.meta.dirname, '../../..');
const monitoring = join(root, 'deploy/monitoring');

const member = { state: 'alive', address: '', status: 'ready', weight: 1 } as const;
const fresh: PeerStatus = {
  name: 'peer-1',
  state: 'ready',
  level: 2,
  calls: 0,
  members: [
    { ...member, name: 'peer-1', link: 'self' },
    { ...member, name: 'peer-2', weight: 3, health: 'avoided', link: 'up' },
  ],
  health: 0,
  ring: {
    version: 'abc',
    members: [
      { name: 'peer-1', weight: 1 },
      { name: 'peer-2', weight: 3 },
    ],
  },
  clusterState: { clock: 0, digest: 'A' },
  rules: { source: 'none', digest: 'none', odd: [], isOverdue: false },
  certificates: [
    {
      use: 'link',
      file: 'a "quoted" \\ name',
      begins: new Date(-90_000).toISOString(),
      ends: new Date(0).toISOString(),
    },
  ],
  differences: [],
  warnings: [],
  addresses: {},
};

function pageOf(counters: Counters, instances: readonly string[] = []): Promise<string> {
  const drain = (): void => undefined;
  const source = { status: () => fresh, counters, drain, undrain: drain, routes: [] };
  return createMetrics({ ...source, instanceNames: () => instances })
    .page()
    .then((pieces) => pieces.join(''));
}

it('renders the page of a large site in bounded pieces, and lets the event loop turn meanwhile', async (t) => {
  lowerLimits(t, adminLimits, { sliceMs: 0 });
  const counters = new Counters();
  const names = Array.from({ length: 100 }, (_, at) => `server-${at}`);
  for (const name of names) counters.requests.answers('sip', name, 'BYE').count(200, 1);
  let turns = 0;
  const turn = (): void => {
    turns++;
    next = setImmediate(turn);
  };
  let next = setImmediate(turn);
  const source = { status: () => fresh, counters, instanceNames: () => names };
  const pieces = await createMetrics(source).page();
  clearImmediate(next);
  assert.ok(turns > 2 * names.length, `${turns} turns`);
  assert.ok(pieces.every(({ length }) => length < 2 * adminLimits.pieceCharacters));
  const lines = pieces.join('').match(/^sailring_requests_total.*"BYE",status="2xx".* 1$/gmu);
  assert.equal(lines?.length, names.length);
});

/** Series of the metrics page with their values. */
async function series(counters: Counters): Promise<ReadonlyMap<string, string>> {
  const lines = (await pageOf(counters)).split('\n');
  const samples = lines.filter((line) => line !== '' && !line.startsWith('#'));
  return new Map(
    samples.map((line) => {
      const end = line.lastIndexOf(' ');
      return [line.slice(0, end), line.slice(end + 1)];
    }),
  );
}

/** All expressions of the dashboard and of the alerts. */
function expressions(): string[] {
  const { panels } = JSON.parse(readFileSync(join(monitoring, 'grafana.json'), 'utf8')) as {
    panels: readonly { readonly targets: readonly { readonly expr: string }[] }[];
  };
  const { groups } = parse(readFileSync(join(monitoring, 'alerts.yaml'), 'utf8')) as {
    groups: readonly { readonly rules: readonly { readonly expr: string }[] }[];
  };
  return [...panels.flatMap(({ targets }) => targets), ...groups.flatMap(({ rules }) => rules)].map(
    ({ expr }) => expr.replaceAll('$__rate_interval', '1m'),
  );
}

function promtool(t: TestContext, ...args: readonly string[]): string | undefined {
  if (!requireTool('promtool', t)) return undefined;
  return execFileSync(findTool('promtool')!, args, { encoding: 'utf8', stdio: 'pipe' });
}

describe('the metrics of a peer that has just started', () => {
  it('are all that dashboard and alerts ask for', async () => {
    // These metrics have series only while there are problems, floating addresses or trunks.
    const sparse =
      /^# TYPE (sailring_(?:problems|floating_\w+|instance_registrations|trunk_\w+)) /gmu;
    const names = new Set([
      ...[...(await series(new Counters())).keys()].map((one) => one.split('{')[0]),
      ...Array.from((await pageOf(new Counters())).matchAll(sparse), ([, name]) => name),
    ]);
    const asked = expressions().flatMap(
      (text) => text.match(/\b(sailring|nodejs|process)_\w+/gu) ?? [],
    );
    assert.ok(asked.length > 40);
    assert.deepEqual(
      asked.filter((name) => !names.has(name)),
      [],
    );
  });

  it('count the calls of the local instance only at the process that counts them', async () => {
    const callLines = async (counted: [string, number][]) => {
      const source = {
        ...fullSource,
        status: () => ({ ...fresh, calls: 5 }),
        counters: new Counters(),
      };
      const page = (await createMetrics({ ...source, countedCalls: () => counted }).page()).join(
        '',
      );
      return page.match(/^sailring_(?:instance_)?calls\b.*/gmu);
    };
    assert.deepEqual(await callLines([['peer-1', 5]]), [
      'sailring_calls 5',
      'sailring_instance_calls{served_by="peer-1"} 5',
    ]);
    assert.deepEqual(await callLines([['fs-1', 2]]), [
      'sailring_calls 0',
      'sailring_instance_calls{served_by="fs-1"} 2',
    ]);
  });

  it('have a series for each reason that the source counts', async () => {
    const shown = await series(new Counters());
    const counted = globSync('src/**/*.ts', { cwd: root })
      .filter((file) => !file.includes('sprayer'))
      .flatMap((file) => [
        ...readFileSync(join(root, file), 'utf8').matchAll(
          /\bcount(?:er)?\(\s*'(\w+)',\s*'([^']+)'/gu,
        ),
      ]);
    assert.ok(counted.length > 100);
    const missing = counted
      .map(([, name, reason]) => `sailring_${name}_total{reason="${reason}"}`)
      .filter((one) => shown.get(one) !== '0');
    assert.deepEqual(missing, []);
  });

  it('have one for each instance, method and answer, and shares and health', async () => {
    const shown = await series(new Counters());
    const of = 'protocol="sip",method="INVITE"';
    for (const [one, value] of [
      [`sailring_requests_total{${of},status="5xx",served_by="peer-2"}`, '0'],
      [`sailring_requests_total{${of},status="none",served_by="none"}`, '0'],
      [`sailring_response_seconds_bucket{${of},served_by="peer-2",le="+Inf"}`, '0'],
      ['sailring_link_round_trip_seconds_count{peer="peer-2"}', '0'],
      ['sailring_deliveries_total{protocol="http",way="to-peer"}', '0'],
      ['sailring_ring_share{served_by="peer-2"}', '0.75'],
      ['sailring_instance_up{served_by="peer-2"}', '0'],
      ['sailring_instance_up{served_by="peer-1"}', '1'],
    ] as const)
      assert.equal(shown.get(one), value, one);
  });
});

describe('the metrics reference', () => {
  it('matches the metrics that a peer exports', async () => {
    const remedy = 'the page is stale; run: node test/host/admin/metrics-reference.ts';
    assert.equal(readFileSync(referenceFile, 'utf8'), await metricsReference(), remedy);
  });
});

describe('the metrics of requests', () => {
  it('keep the series of a remote server from one scrape to the next', async () => {
    const counters = new Counters();
    counters.requests.answers('sip', 'fs-9', 'INVITE').count(200);
    const page = await pageOf(counters, ['fs-9']);
    assert.match(page, /method="INVITE",status="2xx",served_by="fs-9"\} 1$/mu);
  });

  it('count up over the steps of a histogram', async () => {
    const counters = new Counters();
    const answers = counters.requests.answers('http', 'peer-2', 'GET');
    answers.count(200, 1);
    answers.count(404, 15);
    const shown = await series(counters);
    const of = 'protocol="http",method="any",served_by="peer-2"';
    const rows = ['0.001', '0.002', '0.01', '0.02', '180', '+Inf'].map((le) =>
      shown.get(`sailring_response_seconds_bucket{${of},le="${le}"}`),
    );
    assert.deepEqual(rows, ['1', '1', '1', '2', '2', '2']);
    assert.equal(shown.get(`sailring_response_seconds_sum{${of}}`), '0.016');
    assert.equal(shown.get(`sailring_response_seconds_count{${of}}`), '2');
  });

  it('are written as Prometheus wants them, whatever names hold', async (t) => {
    if (!requireTool('promtool', t)) return;
    const page = await pageOf(new Counters());
    // What Node tells of the process has names of another project.
    const input = page.split('\n').filter((line) => line.includes('sailring_'));
    execFileSync(findTool('promtool')!, ['check', 'metrics'], { input: `${input.join('\n')}\n` });
  });
});

describe('alerts and dashboard', () => {
  it('fire when they should', (t) => {
    const output = promtool(t, 'test', 'rules', join(monitoring, 'alerts.test.yaml'));
    if (output !== undefined) assert.match(output, /SUCCESS/u);
  });

  it('have expressions that Prometheus understands', (t) => {
    const folder = mkdtempSync(join(tmpdir(), 'sailring-rules-'));
    t.after(() => {
      rmSync(folder, { recursive: true });
    });
    const rules = expressions().map((expr, at) => ({ record: `expression_${at}`, expr }));
    const file = join(folder, 'rules.yaml');
    writeFileSync(file, stringify({ groups: [{ name: 'all', rules }] }));
    const output = promtool(t, 'check', 'rules', file);
    if (output !== undefined) assert.match(output, new RegExp(`${rules.length} rules found`, 'u'));
  });
});
