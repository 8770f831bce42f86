import {
  numbersText,
  rejectedText,
  usageText,
} from '../../../observability/status/trunk-usage-text.ts';
import { registrationText } from '../../../proxy/sip-proxy/trunks/account/account-status.ts';
import type {
  FloatingOverview,
  InstanceOverview,
  Overview,
  PeerOverview,
  PoolOverview,
  Severity,
  Traffic,
  TrunkOverview,
} from '../../../observability/status/shape.ts';
import { probesText } from '../../../observability/status/words.ts';
import { hasManyErrors } from './charts.ts';
import { amount, colourOf, duration, percent, responseTime } from './format.ts';
import { markup, type Html } from './html.ts';

/*
 * The tables of floating addresses, instances, peers, trunks and media engines. Every row has the colour of its severity and states its cause. The worst
 * rows come first, so that a failure is on the first screen of a large cluster too.
 */

type Condition = Pick<InstanceOverview, 'severity' | 'cause' | 'forMs'> & {
  readonly state: string;
};

const ranks: Readonly<Record<Severity, number>> = { critical: 0, warning: 1, ok: 2 };

function worstFirst<Row extends Condition>(rows: readonly Row[]): readonly Row[] {
  return rows.toSorted((one, other) => ranks[one.severity] - ranks[other.severity]);
}

/** Renders the tables. The one with the worst row comes first. */
export function tables(overview: Overview, mayChange: boolean): readonly Html[] {
  const rankOf = (rows: readonly Condition[]): number =>
    Math.min(ranks.ok, ...rows.map(({ severity }) => ranks[severity]));
  const floating = overview.floating?.addresses ?? [];
  return [
    {
      rank: rankOf([...overview.instances, ...overview.pools]),
      html: instancesTable(overview, mayChange),
    },
    { rank: rankOf(floating), html: floatingTable(floating) },
    { rank: rankOf(overview.peers), html: peersTable(overview) },
    { rank: rankOf(overview.trunks), html: trunksTable(overview) },
    { rank: rankOf(overview.engines ?? []), html: enginesTable(overview) },
  ]
    .sort((one, other) => one.rank - other.rank)
    .flatMap(({ html }) => html ?? []);
}

function floatingTable(addresses: FloatingOverview['addresses']): Html | undefined {
  if (addresses.length === 0) return undefined;
  const rows = addresses.map(
    (row) => markup`<tr class="${row.severity}">
      <th scope="row">${row.address}</th>${stateCell(row)}${cell('Holder', row.holders.join(', ') || 'none')}
    </tr>`,
  );
  const body = markup`<tbody>${rows}</tbody>`;
  return table('Floating addresses', 'each must be on exactly one host', ['Holder'], [body]);
}

function instancesTable({ pools, instances }: Overview, mayChange: boolean): Html {
  const byPool = Map.groupBy(worstFirst(instances), ({ pool }) => pool);
  const hasPools = pools.some(({ name }) => name !== 'default');
  const names = new Set([...worstFirst(pools).map(({ name }) => name), ...byPool.keys()]);
  const bodies = [...names].map((name) => {
    const pool = hasPools ? pools.find((each) => each.name === name) : undefined;
    const rows = (byPool.get(name) ?? []).map((each) => instanceRow(each, mayChange));
    return markup`<tbody>${pool && poolRow(pool)}${rows}</tbody>`;
  });
  const figures = ['Calls', 'Conns', 'Req/s', 'Errors', 'Response', 'Share', ''];
  return table('Instances', 'the servers that receive calls and requests', figures, bodies);
}

function poolRow(pool: PoolOverview): Html {
  const { name, severity, instancesUp, instancesTotal, fallbacks, share } = pool;
  const fallback = fallbacks.length === 0 ? '' : `, falls back to ${fallbacks.join(', ')}`;
  return markup`<tr class="pool ${severity}">
    <th scope="row">Pool ${name}<small>${instancesUp} of ${instancesTotal} up${fallback}</small></th>
    ${stateCell(pool)}${trafficCells(pool)}${cell('Share', percent(share))}<td></td>
  </tr>`;
}

function instanceRow(instance: InstanceOverview, mayChange: boolean): Html {
  const { name, severity, servers, weight, share, registrations: phones = 0 } = instance;
  const details = [
    ...servers,
    ...(weight === 1 ? [] : [`weight ${weight}`]),
    ...(phones === 0 ? [] : [`${amount(phones)} ${phones === 1 ? 'phone' : 'phones'}`]),
  ];
  const probes = probesText(instance.probes);
  const { override = 'enabled', state } = instance;
  const notes = [
    ...(override === 'enabled' || override === state ? [] : [`set to ${override} by an operator`]),
    ...(probes === undefined ? [] : [`last probe: ${probes}`]),
  ];
  const bar = markup`<span class="bar"><i style="width:${Math.round((share ?? 0) * 100)}%"></i></span>`;
  const link = markup`<a href="?instance=${encodeURIComponent(name.toWellFormed())}" aria-label="Change ${name}">Change</a>`;
  return markup`<tr class="${severity}" style="--own:${colourOf(name)}">
    <th scope="row"><i class="key"></i>${name}<small>${details.join(', ')}</small></th>
    ${stateCell(instance, notes)}${trafficCells(instance)}${cell('Share', markup`${percent(share)}${bar}`)}
    <td class="action">${mayChange ? link : undefined}</td>
  </tr>`;
}

function trafficCells(traffic: Traffic & Condition): readonly Html[] {
  const errors = percent(traffic.errorRatio);
  return [
    cell('Calls', amount(traffic.calls)),
    cell('Conns', amount(traffic.connections)),
    cell('Req/s', amount(traffic.requestsPerSecond)),
    cell(
      'Errors',
      hasManyErrors(traffic.errorRatio, traffic.severity)
        ? markup`<b class="bad">${errors}</b>`
        : errors,
    ),
    cell('Response', responseTime(traffic.responseMs)),
  ];
}

function enginesTable({ engines }: Overview): Html | undefined {
  if (engines === undefined) return undefined;
  const rows = worstFirst(engines).map(
    (row) => markup`<tr class="${row.severity}">
      <th scope="row">${row.name}<small>${row.address}</small></th>
      ${stateCell(row)}
      ${cell('Calls', amount(row.calls))}${cell('Free ports', amount(row.freePorts))}${cell('Weight', amount(row.weight))}
    </tr>`,
  );
  return table(
    'Media engines',
    'the relays for audio and video',
    ['Calls', 'Free ports', 'Weight'],
    [markup`<tbody>${rows}</tbody>`],
  );
}

function trunksTable({ trunks }: Overview): Html | undefined {
  if (trunks.length === 0) return undefined;
  const body = markup`<tbody>${worstFirst(trunks).map(trunkRow)}</tbody>`;
  const figures = ['Gateways up', 'Calls in', 'Calls out', 'Rejected', 'In/s', 'Out/s'];
  return table('Trunks', 'carriers and their gateways', figures, [body]);
}

function accountDetails({ registration, numbers, border }: TrunkOverview): string[] {
  const isShown = registration !== undefined && registration.cause === undefined;
  const label = isShown && registration.leftMs > 0 ? 'registered' : 'registration';
  return [
    ...(isShown ? [`${label} ${registrationText(registration)}`] : []),
    ...(numbers ? [`numbers ${numbersText(numbers)}`] : []),
    ...(border === undefined ? [] : [border]),
  ];
}

/** Puts the rate limit on a second line, which leaves room for the State column. */
function usageLines(usage: TrunkOverview['incoming']): Html | string {
  if (usage?.callsPerSecond === undefined) return usageText(usage);
  const { callsPerSecond, ...calls } = usage;
  return markup`${usageText(calls)}<small>max ${callsPerSecond}/s</small>`;
}

function trunkRow(trunk: TrunkOverview): Html {
  const { name, severity, state, gateways } = trunk;
  const up = gateways.filter((gateway) => gateway.state === 'up').length;
  const failures = gateways
    .filter(({ downAt }) => downAt.length > 0)
    .map(({ gateway, downAt }) => `${gateway} fails the probes of ${downAt.join(', ')}`);
  return markup`<tr class="${severity}">
    <th scope="row">${name}<small>${gateways.map(({ gateway }) => gateway).join(', ')}</small></th>
    ${stateCell(trunk, [...(state === 'unknown' ? ['it has no probe results'] : failures), ...accountDetails(trunk)])}
    ${cell('Gateways up', state === 'unknown' ? '–' : `${up} / ${gateways.length}`)}
    ${cell('Calls in', usageLines(trunk.incoming))}${cell('Calls out', usageLines(trunk.outgoing))}
    ${cell('Rejected', rejectedText(trunk))}
    ${cell('In/s', amount(trunk.requestsInPerSecond))}${cell('Out/s', amount(trunk.requestsOutPerSecond))}
  </tr>`;
}

function peersTable({ peers }: Overview): Html {
  const body = markup`<tbody>${worstFirst(peers).map(peerRow)}</tbody>`;
  const figures = ['Links up', 'Processes', 'Version', 'Uptime'];
  return table('Peers', 'the Sailring nodes that route the traffic', figures, [body]);
}

function peerRow(peer: PeerOverview): Html {
  const { name, severity, state, address, linksUp, linksDown, isReporting } = peer;
  const notes = linksDown.map((link) => `no link to ${link.to} at ${link.address}: ${link.cause}`);
  if (!isReporting && state !== 'down' && state !== 'left')
    notes.push('the figures lack the traffic that enters at this peer');
  return markup`<tr class="${severity}">
    <th scope="row">${name}<small>${address}</small></th>
    ${stateCell(peer, notes)}
    ${cell('Links up', linksUp === null ? '–' : `${linksUp} / ${linksUp + linksDown.length}`)}
    ${cell('Processes', amount(peer.processes))}${cell('Version', peer.version ?? '–')}
    ${cell('Uptime', duration(peer.uptimeMs))}
  </tr>`;
}

function table(
  title: string,
  note: string,
  figures: readonly string[],
  bodies: readonly Html[],
): Html {
  return markup`<section class="card flush">
    <h2>${title} <span class="soft">${note}</span></h2>
    <table aria-label="${title}">
      <thead><tr><th>Name</th><th>State</th>${figures.map((label) => markup`<th class="number">${label}</th>`)}</tr></thead>
      ${bodies}
    </table>
  </section>`;
}

function stateCell(
  { state, severity, cause, forMs }: Condition,
  notes: readonly string[] = [],
): Html {
  // A planned state, such as a drain, is neither a failure nor green.
  const tone = severity === 'ok' && state !== 'up' ? 'neutral' : severity;
  const since =
    forMs === undefined ? undefined : markup` <span class="since">for ${duration(forMs)}</span>`;
  const lines = [...(cause === undefined ? [] : [cause]), ...notes];
  return markup`<td class="state"><span class="badge ${tone}">${state.toUpperCase()}</span>${since}${lines.map((line) => markup`<small>${line}</small>`)}</td>`;
}

/** Renders a figure. On a phone, the table has no header row and the style sheet shows the label in the cell. */
function cell(label: string, content: Html | string): Html {
  return markup`<td class="number" data-label="${label}">${content}</td>`;
}
