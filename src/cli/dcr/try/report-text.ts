import { defaultPool } from '../../../base/pool.ts';
import type { Cause } from './causes.ts';
import type { Change } from './changes.ts';
import { tryLimits } from './limits.ts';
import {
  cell,
  counted,
  figure,
  figureTable,
  percent,
  placeText,
  quoted,
  safe,
} from './report-layout.ts';
import type { Taken } from './rule-counts.ts';
import type { SectionName, TryReport } from './trial.ts';

type Paragraph = readonly string[];

const unmatchedLabels: Readonly<Record<SectionName, string>> = {
  'sip-rules': 'no key: routed by Call-ID',
  'http-rules': 'no key: routed by client address and port',
  'sip-pools': 'no pool: the prefix table or the default pool applies',
  'http-pools': 'no pool: the default pool applies',
};

/** Formats the report for a terminal. Problems come last, where they stay on the screen. */
export function formatTryReport(report: TryReport): string {
  const results = [
    ...report.sections.map(sectionText),
    keysText(report),
    spreadText(report),
    changesText(report),
  ];
  return [
    totalsText(report),
    ...(report.requests.total === 0 ? [] : results),
    causesText('Unreadable input', report.unreadable.causes),
    causesText('Plug-in errors', report.pluginErrors),
    missingText(report.missing),
  ]
    .filter((lines) => lines.length > 0)
    .map((lines) => lines.map(safe).join('\n'))
    .join('\n\n');
}

function totalsText({ rules, requests, skipped, unreadable }: TryReport): Paragraph {
  const protocols = `${figure(requests.sip)} SIP, ${figure(requests.http)} HTTP`;
  const problems = `${figure(requests.withoutKey)} without a key, ${figure(unreadable.count)} unreadable`;
  const others = [
    counted(skipped.responses, 'response'),
    counted(skipped.inDialog, 'in-dialog request'),
    `${figure(skipped.ackOrCancel)} ACK or CANCEL`,
    counted(skipped.retransmissions, 'retransmission'),
    ...(skipped.outgoing > 0 ? [counted(skipped.outgoing, 'outgoing request')] : []),
  ].filter((text) => !text.startsWith('0'));
  return [
    `${rules}: ${counted(requests.total, 'request')} (${protocols}), ${problems}`,
    ...(others.length === 0 ? [] : [`Not routed by rules: ${others.join(', ')}`]),
  ];
}

function sectionText({ name, rules, unmatched }: TryReport['sections'][number]): Paragraph {
  const total = rules.reduce((sum, { requests }) => sum + requests, unmatched.requests);
  if (rules.length === 0)
    return total === 0 ? [] : [`${name}: the file has none, for ${counted(total, 'request')}`];
  const rowsOf = ({ requests, example }: Taken, label: string, remark = ''): string[][] => {
    const row = [figure(requests), percent(requests / total), label];
    if (example === null) return [row];
    const value = example.value === null ? '' : ` -> ${quoted(example.value)}${remark}`;
    return [row, ['', '', `  ${cell(example.request)}${value}  (${placeText(example)})`]];
  };
  const rows = rules.flatMap((rule) =>
    rowsOf(
      rule,
      rule.line === 0 ? rule.element : `line ${rule.line}: ${rule.element}`,
      rule.isConstant && name.endsWith('rules')
        ? `, the same for all ${figure(rule.requests)}`
        : '',
    ),
  );
  return [name, ...figureTable([...rows, ...rowsOf(unmatched, unmatchedLabels[name])])];
}

function keysText({ keys, requests }: TryReport): Paragraph {
  if (keys.distinct === 0) return [];
  const rows = keys.largest.map((key) => [
    figure(key.requests),
    percent(key.requests / requests.total),
    figure(key.sip),
    figure(key.http),
    quoted(key.key),
  ]);
  const isDisjoint = keys.both === 0 && keys.sip > 0 && keys.http > 0;
  return [
    `${counted(keys.distinct, 'routing key')}: ${figure(keys.both)} in both SIP and HTTP, ${figure(keys.sip - keys.both)} only in SIP, ${figure(keys.http - keys.both)} only in HTTP`,
    ...figureTable([['requests', 'share', 'SIP', 'HTTP', 'largest keys'], ...rows]),
    ...(isDisjoint
      ? ['  No call shares its key with a web request. If some should, compare the examples above.']
      : []),
    ...limitText(keys.uncountedRequests, counted(tryLimits.keysMax, 'key')),
  ];
}

function spreadText({ spread }: TryReport): Paragraph {
  const { pools } = spread;
  const title = `Busiest of ${counted(spread.instances, 'instance')}`;
  const even = `(an even share is ${percent(spread.evenShare)})`;
  if (pools.length === 1 && pools[0]!.pool === defaultPool)
    return [`${title}: ${percent(pools[0]!.busiestShare)} of the requests ${even}`];
  const rows = pools
    .slice(0, tryLimits.listedMax)
    .map(({ pool, requests, busiestShare }) => [
      figure(requests),
      percent(busiestShare),
      quoted(pool),
    ]);
  return [
    `${title} in each pool ${even}`,
    ...figureTable([['requests', 'busiest', 'pool'], ...rows]),
    ...moreText(pools.length - rows.length),
    ...limitText(spread.uncountedRequests, counted(tryLimits.poolsMax, 'pool')),
  ];
}

function changesText({ against, requests }: TryReport): Paragraph {
  if (against === null) return [];
  const { rules, changed, keyChanged, poolChanged, examples } = against;
  if (changed === 0) return [`Changes from ${rules}: no request changes its key or pool`];
  return [
    `Changes from ${rules}: ${counted(changed, 'request')} (${percent(changed / requests.total)}), ${figure(keyChanged)} with another key, ${figure(poolChanged)} with another pool`,
    ...examples.map(changeText),
    ...moreText(changed - examples.length),
  ];
}

function changeText(change: Change): string {
  const { before, after } = change;
  const differences = (['key', 'pool'] as const)
    .filter((part) => before[part] !== after[part])
    .map((part) => `${part} ${quoted(before[part])} -> ${quoted(after[part])}`);
  return `  ${cell(change.request)}  ${differences.join(', ')}  (${placeText(change)})`;
}

function missingText(missing: readonly Cause[]): Paragraph {
  if (missing.length === 0) return [];
  return [
    ...causesText('Warning: the rules read what the input does not record', missing),
    '  These parts counted as absent, so real requests may get other keys or pools. Use a capture, or a log format that records them.',
  ];
}

function causesText(title: string, causes: readonly Cause[]): Paragraph {
  const rows = causes.map(({ count, text, first }) => [
    figure(count),
    `${text}  (first at ${placeText(first)})`,
  ]);
  return rows.length === 0 ? [] : [title, ...figureTable(rows)];
}

function moreText(count: number): Paragraph {
  return count === 0 ? [] : [`  and ${figure(count)} more`];
}

function limitText(requests: number, limit: string): Paragraph {
  if (requests === 0) return [];
  return [
    `  The limit of ${limit} was reached, so these figures leave out ${counted(requests, 'request')}.`,
  ];
}
