import { defaultPool } from '../../base/pool.ts';
import { fateOf, poolText, quoted } from '../../observability/diagnostics/explain/summary.ts';
import type {
  Explanation,
  KeyLocation,
  LocatedKey,
  Outcome,
  SeenFlow,
  SeenPool,
  SeenStamp,
} from '../../observability/diagnostics/explain/index.ts';
import { usageText } from '../../observability/status/trunk-usage-text.ts';
import { registrationText } from '../../proxy/sip-proxy/trunks/account/account-status.ts';
import { formatStep, visible } from '../dcr/explanation.ts';

/** One line of output: a label and its value. */
type Row = readonly [name: string, text: string];
type Delivery = Extract<Outcome, { readonly kind: 'instance' }>;

/**
 * Formats an explanation for a terminal. The facts appear in the order in which a peer evaluates them, followed by the
 * result.
 *
 * @param file the configuration file that was evaluated, or undefined for a running peer
 */
export function explainedText(explained: Explanation, file?: string): string {
  const { request, protocol, source, delivered, flow, stamp, steps, key, asks } = explained;
  const rows: readonly Row[] = [
    viewRow(explained, file),
    ['request', `${visible(request)} (${protocol.toUpperCase()})`],
    ['from', sourceText(source)],
    ...(delivered === undefined ? [] : [copyRow(delivered)]),
    ...usageRows(explained),
    ...accountRows(explained),
    ...(protocol === 'sip' ? [['flow', flowText(flow)] as const] : []),
    ['stamp', stampText(stamp)],
    ...scriptRows(explained),
    ...poolRows(explained.pool),
  ];
  return [
    ...lines(rows),
    ...(explained.poolSteps ?? []).map(formatStep),
    ...lines([['rules', steps.length === 0 ? skippedRulesText(explained) : '']]),
    ...steps.map(formatStep),
    ...lines([
      ...(key === undefined ? [['key', 'none needed'] as const] : keyRows(key)),
      ...(asks.length === 0 ? [] : [['queries', asksText(asks)] as const]),
      ...fateRows(explained),
    ]),
    '',
    explained.summary,
  ].join('\n');
}

/** Formats the location of a routing key for a terminal. `file` is the same as for {@link explainedText}. */
export function locatedText(located: LocatedKey, file?: string): string {
  const { key = '', instance = 'no instance: the ring is empty', pool } = located;
  const rows = [viewRow(located, file), ...poolRows(pool), ...keyRows(located)];
  const what = `New sessions with the routing key ${quoted(key)} go to ${instance}`;
  const where = pool === undefined ? '' : ` The routing key belongs to ${poolText(pool)}.`;
  const hint = pool?.name === defaultPool ? ' For another pool, add --pool NAME.' : '';
  return [...lines(rows), '', `${what}${butOwner(located)}.${where}${hint}`].join('\n');
}

function scriptRows({ script }: Explanation): readonly Row[] {
  return script === undefined ? [] : [['script', visible(script.decision ?? 'skipped')]];
}

function poolRows(pool: SeenPool | undefined): readonly Row[] {
  if (pool === undefined) return [];
  const { name, isKnown, instances, fallbacks } = pool;
  if (!isKnown) return [['pool', `${visible(name)}: UNKNOWN`]];
  const then = fallbacks.length === 0 ? '' : `; falls back to ${fallbacks.join(', then ')}`;
  return [['pool', `${name}: ${instances.join(', ') || 'no ready instance'}${then}`]];
}

/** Explains why the routing key does not go to its owner on the ring. */
function butOwner({ instance, owner, home, homeBy }: KeyLocation): string {
  if (owner === undefined || instance === owner) return '';
  const isHome = instance === home;
  if (!isHome) return `: its owner ${owner} is unavailable for new sessions`;
  return `: it is ${homeBy === 'pin' ? 'pinned' : 'in use'} there, although its owner on the ring is ${owner}`;
}

function lines(rows: readonly Row[]): readonly string[] {
  return rows.map(([name, text]) => `${name.padEnd(10)}${text}`.trimEnd());
}

function sourceText({ address, port, transport, sender, trunk }: Explanation['source']): string {
  if (address === '') return `unknown, by ${transport}; pass --from HOST:PORT to set it`;
  const host = address.includes(':') ? `[${address}]` : address;
  const whose = sender === undefined ? '' : `, the application of ${sender}`;
  return `${host}:${port} by ${transport}${whose}${trunk === undefined ? '' : `, the trunk ${trunk}`}`;
}

function usageRows({ trunkUsage }: Explanation): readonly Row[] {
  if (trunkUsage === undefined) return [];
  const { trunk, direction } = trunkUsage;
  return [['usage', `${direction} calls on the trunk ${trunk}: ${usageText(trunkUsage)}`]];
}

function accountRows({
  trunkRegistration,
  trunkBorder,
  numbers = [],
}: Explanation): readonly Row[] {
  const converted = numbers.map(({ field, before, after }): Row => [
    'number',
    visible(`${field} ${before} becomes ${after}`),
  ]);
  const rows: Row[] =
    trunkBorder === undefined ? converted : [['border', trunkBorder], ...converted];
  if (trunkRegistration === undefined) return rows;
  return [['account', `registration ${registrationText(trunkRegistration)}`], ...rows];
}

function copyRow({ by, to }: NonNullable<Explanation['delivered']>): Row {
  const receiver = to === undefined ? 'an application' : `the application of ${to}`;
  return ['copy', `as ${by} delivered it to ${receiver}; explained as the client sent it`];
}

/** Explains why no rule was evaluated: either the protocol has no rules, or the request was routed without them. */
function skippedRulesText({ outcome, anew = outcome }: Explanation): string {
  return 'by' in anew && anew.by === 'fallback' ? 'none for this protocol' : 'not evaluated';
}

function flowText(flow: SeenFlow): string {
  if (flow.state === 'none') return 'none';
  if (flow.state === 'invalid') return 'invalid: its token was not signed by this cluster';
  return `${flow.flow} of ${flow.peer}`;
}

function stampText(stamp: SeenStamp): string {
  switch (stamp.state) {
    case 'none':
      return 'none';
    case 'valid':
      return `valid, names ${stamp.instance}`;
    case 'invalid':
      return `INVALID, names ${visible(stamp.instance)}: ${stamp.why}`;
  }
}

function keyRows({ key, digest, owner, successors, home, homeBy }: KeyLocation): readonly Row[] {
  const others = successors.length === 0 ? '' : `, then ${successors.join(', ')}`;
  return [
    ['key', key === undefined ? 'only its digest is known' : visible(key)],
    ['digest', digest],
    ['owner', owner === undefined ? 'none: the ring is empty' : `${owner}${others}`],
    ...(home === undefined ? [] : [[homeBy === 'pin' ? 'pinned to' : 'in use at', home] as const]),
  ];
}

function viewRow(
  { peer, ring, pool }: Pick<Explanation, 'peer' | 'ring' | 'pool'>,
  file?: string,
): Row {
  // The row of the pool lists the instances that matter. All pools together can have very many.
  const members = pool === undefined ? ring.members.join(', ') || 'no instances' : 'all pools';
  const whole = `${peer}, ring ${ring.version} of ${members}`;
  if (file === undefined) return ['seen by', whole];
  return ['seen by', `${whole}; computed offline from ${file}, without calls, leases and pins`];
}

function asksText(asks: readonly string[]): string {
  return `${asks.join(', ')} first, which may know the call; use --peer ADDRESS to explain it there`;
}

function fateRows({ outcome, ifDraining, ifGone }: Explanation): readonly Row[] {
  if (outcome.kind !== 'instance' || ifDraining === undefined || ifGone === undefined) return [];
  return [
    ['drained', `if ${outcome.instance} drains, it ${changeOf(outcome, ifDraining)}`],
    ['gone', `if ${outcome.instance} fails, it ${changeOf(outcome, ifGone)}`],
  ];
}

function changeOf({ instance }: Delivery, after: Outcome): string {
  const isSame = after.kind === 'instance' && after.instance === instance;
  return isSame ? 'stays there' : fateOf(after);
}
