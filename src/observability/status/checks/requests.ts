import type { Check, Evidence, Verdict } from '../check.ts';
import { failureOf, lesserFailureOf } from '../judge-traffic.ts';
import { withSenders } from '../senders.ts';
import type { Problem } from '../shape.ts';
import { isServing } from './pools.ts';

export const requestCheck: Check = { judge: judgeRequests };
export const lesserRequestCheck: Check = { judge: judgeLesserFailures };

/**
 * Judges the requests of the whole cluster. That finds the rejections of the peers themselves, and failures that are
 * spread too thinly to show at any instance. It is skipped if failing instances explain only a part of the traffic.
 */
function judgeRequests({ total, reports, instances }: Evidence): Verdict {
  const failure = failureOf(total);
  const isExplained =
    instances.some(({ row }) => row.state === 'failing' && row.severity !== 'ok') &&
    instances.some(({ row }) => isServing(row));
  if (failure === undefined || isExplained) return {};
  const { text, advice } = withSenders(failure, total, reports);
  return { problems: [{ severity: 'critical', kind: 'requests', subject: '', text, advice }] };
}

/** Reports the share of failures at which the shipped alerts fire, although it marks no instance as failing. */
function judgeLesserFailures({ total, reports }: Evidence, earlier: readonly Problem[]): Verdict {
  const failure = lesserFailureOf(total);
  const isExplained = earlier.some(({ kind }) => ['requests', 'instance', 'peer'].includes(kind));
  if (failure === undefined || isExplained) return {};
  const { text, advice } = withSenders(failure, total, reports);
  return { problems: [{ severity: 'warning', kind: 'requests', subject: '', text, advice }] };
}
