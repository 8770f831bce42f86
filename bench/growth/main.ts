/**
 * Shows how the cost of each kind of work grows with the number of peers, and with the open calls and connections.
 * Usage: node bench/growth/main.ts [PEERS:OPEN]...   See internals/measuring.md.
 */
import { setImmediate } from 'node:timers/promises';
import { table } from '../report.ts';
import { GrowthSite, type Cost, type Size } from './site.ts';

type Operation = readonly [
  name: string,
  count: number,
  run: (site: GrowthSite) => void | Promise<void>,
];

/** The idle time covers one period in which the entries of open connections are renewed. */
const idleSeconds = 120;

const operations: Readonly<Record<'sidecar' | 'remote', readonly Operation[]>> = {
  sidecar: [
    ['Call', 300, (site) => site.call(false)],
    ['Call with a routing key', 300, (site) => site.call(true)],
    ['The same, ringing first', 300, (site) => site.ringingCall()],
    ['REGISTER with a routing key', 300, (site) => site.register()],
    ['Repeated REGISTER', 300, (site) => site.register(true)],
    ['WebSocket with a new routing key', 200, (site) => site.webSocket()],
    ['Suspicion and its refutation', 3, (site) => site.suspicion()],
    ['`/overview` with history', 3, (site) => site.overview()],
    ['Idle second', idleSeconds, (site) => site.idleSecond()],
  ],
  remote: [
    ['Remote servers: call', 300, (site) => site.call(false)],
    ['Remote servers: rejected call', 300, (site) => site.rejectedCall()],
    ['Remote servers: call with a routing key', 200, (site) => site.call(true)],
    ['Remote servers: the same, ringing first', 300, (site) => site.ringingCall()],
    ['Remote servers: call to a room with a WebSocket', 200, (site) => site.callToOpenRoom()],
    ['Remote servers: REGISTER', 300, (site) => site.register()],
    ['Remote servers: WebSocket with a new routing key', 200, (site) => site.webSocket()],
  ],
};

const given = process.argv.slice(2);
const sizes = (given.length > 0 ? given : ['3:300', '30:300', '100:300', '3:3000']).map(sizeOf);

function sizeOf(text: string): Size {
  const [peers = 0, open = 0] = text.split(':').map(Number);
  if (peers >= 2 && peers <= 250 && open >= 100) return { peers, open };
  console.error(
    `growth: cannot use "${text}"; give 2 to 250 peers and at least 100 open calls, as in 30:300`,
  );
  return process.exit(2);
}

async function measure(size: Size): Promise<Cost[]> {
  const costs: Cost[] = [];
  for (const mode of ['sidecar', 'remote'] as const) {
    const site = new GrowthSite(size, mode);
    for (const [, count, run] of operations[mode]) {
      costs.push(await site.measure(count, () => run(site)));
      // The simulation never returns to the event loop by itself, where signals are handled.
      await setImmediate();
    }
  }
  return costs;
}

// This run is discarded, so that the first column does not pay for compiling the code.
await measure({ peers: 3, open: 300 });
const columns: Cost[][] = [];
for (const size of sizes) {
  columns.push(await measure(size));
  console.error(`measured ${size.peers} peers with ${size.open} open calls and connections`);
}

const whole = (value: number): string => Math.round(value).toLocaleString('en-GB');
const head = [
  'frames / CPU µs',
  ...sizes.map(({ peers, open }) => `${peers} peers, ${whole(open)} open`),
];
const rows = [...operations.sidecar, ...operations.remote].map(([name], at) => [
  name,
  ...columns.map((costs) => `${whole(costs[at]!.frames)} / ${whole(costs[at]!.cpuUs)}`),
]);
console.log(table(head, rows));
