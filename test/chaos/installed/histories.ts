import { rowNamed } from '../../scenarios/options.ts';
import { Dice, targetsOf, type History } from '../history.ts';
import { faultsOf, layoutNames, layouts } from './layouts.ts';

const hostCount = 3;
const tcpServerShare = 0.15;
/** A fault counts as lasting after `health.pauseMs`, 26 s. The margin covers a restart and a retransmission. */
const endingMsMax = 20_000;
/** Only UDP clients lose nothing with a peer, so most histories have them. */
const clients = [
  'udp',
  'udp',
  'udp',
  'udp,caller=trunk',
  'udp,caller=trunk',
  'tcp',
  'tcp,caller=trunk',
  'tls',
  'ws',
];

/** Returns a history with one fault at a random moment. The fault of an even seed lasts. */
export function installedHistory(seed: number): History {
  const dice = new Dice(seed, 'history');
  const layout = dice.pick(layoutNames);
  const kind = dice.pick([...faultsOf(layout), 'one-way-cut'] as const);
  const sprayer = dice.pick(['per-flow', 'per-packet']);
  const [atMs, spanMs] = [dice.between(2_000, 8_000), dice.between(200, 20_000)];
  const forMs = seed % 2 === 0 ? Infinity : Math.min(spanMs, endingMsMax);
  // The holder of the floating addresses carries all traffic, so most faults strike it.
  const targets =
    layouts[layout].isFloating && dice.chance(0.4)
      ? { target: 0, other: 1 }
      : targetsOf(dice, hostCount);
  return {
    seed,
    layout,
    hostCount,
    row: rowNamed(`key=rule,sprayer=${sprayer},transport=${dice.pick(clients)}`),
    ...(dice.chance(tcpServerShare) && { serverTransport: 'TCP' }),
    shutdown: 'drain',
    hasOffice: false,
    busyMs: atMs + spanMs + 4_000,
    faults: [{ index: 0, kind, atMs, forMs, ...targets }],
  };
}

export function nameOfCase({ layout, faults: [fault] }: History): string {
  return `${fault!.forMs === Infinity ? 'lasting ' : ''}${fault!.kind} in ${layout}`;
}
