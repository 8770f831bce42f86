import type {
  ApplicationContext,
  EmbeddedApplication,
  EmbeddedHttpRequest,
  EmbeddedHttpResponse,
  Session,
} from '../../../src/sessions/module/interface.ts';
import { digestOf } from '../../../src/cluster/routing/routing-key.ts';
import { noVersion } from '../../../src/sessions/store/driver.ts';
import type { ClusterOptions } from '../../../src/testing/interface.ts';
import { ModuleCluster } from '../../../src/testing/module-cluster.ts';

const rules = `<user-centric-rules>
  <sip-rules><request-uri><match>^sip:(acc[a-z0-9]*)@</match></request-uri></sip-rules>
  <http-rules><request-uri><match>^/accounts/([^/?]+)</match></request-uri></http-rules>
</user-centric-rules>`;

export const account = 'sip:acc@sailring.test';

export const add = (session: Session, name: string, amount = 1) => {
  const sum = Number(session.get(name) ?? 0) + amount;
  session.set(name, sum);
  return sum;
};

export async function itemsOf<Item>(items: AsyncIterable<Item>): Promise<Item[]> {
  const all: Item[] = [];
  for await (const item of items) all.push(item);
  return all;
}

export type Step = (
  session: Session,
  request: EmbeddedHttpRequest,
  context: ApplicationContext,
) => unknown;

/** Starts a module on a database. Each of its HTTP requests runs a function of the test. */
export async function storedSite(
  handlers: (context: ApplicationContext) => EmbeddedApplication = () => ({}),
  options: ClusterOptions = {},
) {
  const steps: Step[] = [];
  const cluster = new ModuleCluster(
    (context) => ({
      async http(request) {
        const step = steps[Number(request.target.split('?')[1])]!;
        const result = await step(request.session, request, context);
        const isResponse = typeof result === 'object' && result !== null && 'status' in result;
        return isResponse
          ? (result as EmbeddedHttpResponse)
          : { status: 200, body: JSON.stringify({ result }) };
      },
      ...handlers(context),
    }),
    { rules, ...options },
  );
  await cluster.started();
  const { simulation } = cluster;
  const database = simulation.database!;
  const pathOf = (step: Step, name = 'acc') => `/accounts/${name}?${steps.push(step) - 1}`;
  /** Returns the result of a step, or the status of its failure. */
  const act = async (step: Step, name?: string): Promise<unknown> => {
    const response = await cluster.fetch(pathOf(step, name), { method: 'POST' });
    return response.ok
      ? ((await response.json()) as { result?: unknown }).result
      : `${response.status}`;
  };
  const snapshotOf = (name: string) =>
    database.tables.load([{ key: digestOf(name), known: undefined, receipts: [] }])[0]!.snapshot!;
  /** Returns a value as the database has it. */
  const stored = (value: string, name = 'acc') => {
    const text = new Map(snapshotOf(name).entries).get(`v:${value}`);
    return text === undefined ? undefined : (JSON.parse(text) as number);
  };
  let foreignCount = 0;
  /** Writes as an instance would that the peers know nothing of. */
  const writeBehind = (value: string, content: unknown, name = 'acc', more = {}) =>
    database.tables.commit([
      {
        key: digestOf(name),
        name,
        from: snapshotOf(name).version || noVersion,
        to: `foreign-${++foreignCount}`,
        changes: [[`v:${value}`, JSON.stringify(content)]],
        receipts: [],
        wakeUnixMs: undefined,
        isEmpty: false,
        atUnixMs: cluster.now(),
        ...more,
      },
    ]);
  const count = (reason: string, metric = 'session_store') =>
    [...simulation.peers.values()].reduce((sum, it) => sum + it.counters.get(metric, reason), 0);
  const loaded = () =>
    simulation.running.reduce((sum, it) => sum + it.core.database!.status.loaded, 0);
  const restartAll = async () => {
    const names = cluster.instances;
    for (const name of names) cluster.kill(name);
    await cluster.run(5_000);
    for (const name of names) await cluster.start(name);
  };
  const site = { cluster, simulation, database, pathOf, act, stored, snapshotOf, writeBehind };
  return { ...site, count, loaded, restartAll };
}
