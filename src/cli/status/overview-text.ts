import type {
  InstanceOverview,
  Overview,
  PeerOverview,
  Severity,
  Traffic,
} from '../../observability/status/shape.ts';
import { durationText, responseTimeText } from '../../base/time-text.ts';
import { namesText, probesText } from '../../observability/status/words.ts';
import { defaultPool } from '../../base/pool.ts';
import {
  accountHeader,
  accountRows,
  borderHeader,
  borderRows,
  rejectedText,
  usageText,
} from '../../observability/status/trunk-usage-text.ts';
import { visible } from '../dcr/explanation.ts';
import { table } from '../table.ts';

/** The number of problems that are listed. The tables still show every row that has one. */
const listedProblemsMax = 20;

const listedMovesMax = 3;

const trafficHeader = ['calls', 'conns', 'req/s', 'errors', 'response', 'share'];

/** Formats each problem and note with its advice. Control characters are escaped, because the texts come from other peers. */
export function problemLines({ problems, notes = [] }: Overview): string[] {
  const lines = problems
    .slice(0, listedProblemsMax)
    .flatMap(({ severity, text, advice }) => [
      `${severity.toUpperCase()}: ${text}`,
      ...(advice === undefined ? [] : [`  ${advice}`]),
    ]);
  const omitted = problems.length - listedProblemsMax;
  const rest = omitted > 0 ? [`and ${omitted} more; --json lists them all`] : [];
  const ofNotes = notes.flatMap(({ text, advice }) => [`NOTE: ${text}`, `  ${advice}`]);
  return [...lines, ...rest, ...ofNotes].map(visible);
}

/** Formats the tables of floating addresses, peers, pools, instances, trunks and media engines, each after an empty line. */
export function overviewTables(overview: Overview): string[] {
  const hasPools = overview.pools.some(({ name }) => name !== defaultPool);
  return [
    floatingTable(overview),
    peerTable(overview),
    hasPools ? poolTable(overview) : [],
    instanceTable(overview, hasPools),
    trunkTable(overview),
    engineTable(overview),
    footer(overview),
  ].flatMap((lines) => (lines.length === 0 ? [] : ['', ...lines]));
}

function floatingTable({ floating, atUnixMs }: Overview): readonly string[] {
  if (floating === undefined) return [];
  const rows = floating.addresses.map((row) => [
    row.address,
    stateText(row),
    row.holders.join(', ') || 'none',
    row.state === 'up' ? durationText(row.forMs ?? 0) : '-',
  ]);
  const moves = floating.moves
    .slice(0, listedMovesMax)
    .map(
      (it) => `${it.from} to ${it.to} (${durationText(Math.max(0, atUnixMs - it.atUnixMs))} ago)`,
    );
  return [
    ...table(['floating address', 'state', 'holder', 'held for'], rows),
    ...(moves.length === 0 ? [] : [visible(`Last moves: ${moves.join(', ')}`)]),
  ];
}

function peerTable({ peers }: Overview): readonly string[] {
  const rows = peers.map((peer) => [
    peer.processes > 1 ? `${peer.name} (${peer.processes} processes)` : peer.name,
    stateText(peer),
    peer.version ?? '-',
    peer.uptimeMs === null ? '-' : durationText(peer.uptimeMs),
    peer.address,
    linksText(peer),
  ]);
  return table(['peer', 'state', 'version', 'uptime', 'link address', 'outgoing links'], rows);
}

function linksText({ linksUp, linksDown }: PeerOverview): string {
  const down =
    linksDown.length === 0 ? [] : [`DOWN to ${namesText(linksDown.map(({ to }) => to))}`];
  return [...(linksUp === null ? [] : [`${linksUp} up`]), ...down].join(', ') || '-';
}

function poolTable({ pools }: Overview): readonly string[] {
  const rows = pools.map((pool) => [
    pool.name,
    stateText(pool),
    `${pool.instancesUp} of ${pool.instancesTotal}`,
    ...trafficCells(pool),
    pool.fallbacks[0] ?? '-',
  ]);
  return table(['pool', 'state', 'up', ...trafficHeader, 'fallback'], rows);
}

function instanceTable({ instances }: Overview, hasPools: boolean): readonly string[] {
  type Column = readonly [title: string, cell: (row: InstanceOverview) => string];
  const phones: Column = ['phones', ({ registrations }) => String(registrations ?? '-')];
  const probe: Column = ['last probe', ({ probes }) => probesText(probes) ?? '-'];
  const cause: Column = ['cause', (row) => row.cause ?? ''];
  const optional = [
    ...(instances.some((row) => row.registrations) ? [phones] : []),
    ...(instances.some((row) => row.probes) ? [probe] : []),
    ...(instances.some((row) => row.cause) ? [cause] : []),
  ];
  const rows = instances.map((instance) => [
    instance.name,
    ...(hasPools ? [instance.pool] : []),
    stateText(instance),
    ...trafficCells(instance),
    ...optional.map(([, cell]) => cell(instance)),
  ]);
  const titles = [...trafficHeader, ...optional.map(([title]) => title)];
  return table(['instance', ...(hasPools ? ['pool'] : []), 'state', ...titles], rows);
}

function trunkTable({ trunks }: Overview): readonly string[] {
  const rows = trunks.map((trunk) => [
    trunk.name,
    trunk.state === 'unknown' ? 'not probed' : stateText(trunk),
    usageText(trunk.incoming),
    usageText(trunk.outgoing),
    rejectedText(trunk),
    rateText(trunk.requestsInPerSecond),
    rateText(trunk.requestsOutPerSecond),
    trunk.gateways
      .map(
        ({ gateway, address, state }) =>
          `${address ?? gateway} ${state === 'down' ? 'DOWN' : state}`,
      )
      .join(', ') || '-',
  ]);
  const calls = ['calls in', 'calls out', 'rejected'];
  const header = ['trunk', 'state', ...calls, 'in/s', 'out/s', 'gateways'];
  const below = (names: string[], cells: string[][]): string[] =>
    cells.length === 0 ? [] : ['', ...table(names, cells)];
  const further = [
    ...below(accountHeader, accountRows(trunks)),
    ...below(borderHeader, borderRows(trunks)),
  ];
  return rows.length === 0 ? [] : [...table(header, rows), ...further];
}

function engineTable({ engines }: Overview): readonly string[] {
  if (engines === undefined) return [];
  const rows = engines.map((row) => [
    row.name,
    stateText(row),
    ...[row.calls, row.freePorts, row.weight].map((figure) => String(figure ?? '-')),
    row.address,
  ]);
  return table(['media engine', 'state', 'calls', 'free ports', 'weight', 'address'], rows);
}

function footer({ totals, windowMs, peer, peers }: Overview): readonly string[] {
  const [calls, connections, rate, errors] = trafficCells({ ...totals, share: null });
  const silent = peers.filter(({ isReporting, processes }) => processes > 0 && !isReporting);
  return [
    `Total: calls ${calls!}, connections ${connections!}, requests/s ${rate!}, errors ${errors!} (last ${durationText(windowMs)}, gathered by ${peer})`,
    ...(silent.length === 0
      ? []
      : [
          `The figures lack the traffic that enters at ${namesText(silent.map(({ name }) => name))}.`,
        ]),
  ].map(visible);
}

/** A state that needs attention is in capitals. */
function stateText(row: { state: string; severity: Severity; forMs?: number }): string {
  const { state, severity, forMs } = row;
  if (state === 'up') return severity === 'ok' ? 'up' : 'up, WARNING';
  const word = severity === 'ok' ? state : state.toUpperCase();
  return forMs === undefined ? word : `${word} ${durationText(forMs)}`;
}

function trafficCells(row: Traffic & { readonly share: number | null }): string[] {
  return [
    String(row.calls ?? '-'),
    String(row.connections),
    rateText(row.requestsPerSecond),
    percentText(row.errorRatio),
    row.responseMs === null ? '-' : responseTimeText(row.responseMs),
    percentText(row.share),
  ];
}

function rateText(perSecond: number): string {
  return perSecond.toFixed(perSecond < 100 ? 1 : 0);
}

function percentText(ratio: number | null): string {
  if (ratio === null) return '-';
  return ratio > 0 && ratio < 0.01 ? '<1%' : `${Math.round(ratio * 100)}%`;
}
