import type { Evidence, Finding } from './invariants/invariant.ts';
import type { Journal } from './rig/journal.ts';
import type { Plan } from './rig/plan.ts';

interface Limits {
  callDurationMs?: number;
}

export function trunkLimitsOf({ config }: Plan): Limits {
  return (config['trunks'] as { limits?: Limits }[] | undefined)?.[0]?.limits ?? {};
}

/** Whether a BYE ends a call at its `callDurationMs`. */
export function isAtLimit(bye: { first(name: string): string } | undefined): boolean {
  return bye?.first('reason').includes('Maximum call duration') === true;
}

/** Returns the time at which each call with a gateway was first answered. */
export function trunkAnswers({ exchanges }: Journal): Map<string, number> {
  const answers = new Map<string, number>();
  for (const { method, callId, sent, replies } of exchanges) {
    const answer = replies.find(({ message }) => message.status === 200);
    if (method !== 'INVITE' || answer === undefined || answers.has(callId)) continue;
    if ([sent, answer].some((it) => it?.party.role === 'gateway')) answers.set(callId, answer.atMs);
  }
  return answers;
}

/** The limit ends no call before its time, and none that is not on the trunk. */
export function* earlyEndings({
  plan,
  journal,
}: Pick<Evidence, 'plan' | 'journal'>): Iterable<Finding> {
  const answers = trunkAnswers(journal);
  for (const { message, callId, atMs } of journal.exchanges) {
    const lastedMs = atMs - (answers.get(callId) ?? Infinity);
    if (isAtLimit(message) && lastedMs < (trunkLimitsOf(plan).callDurationMs ?? Infinity))
      yield [`the limit has ended ${callId} after ${Math.round(lastedMs)} ms`, callId];
  }
}

/** The values of the option `duration`. The scenario `call-duration` and the chaos test lower the limit and reach it. */
export const duration = {
  unlimited: {},
  limited: {
    plan: (plan: Plan): void => void (trunkLimitsOf(plan).callDurationMs = 3_600_000),
    excludes: [{ caller: 'phone' }, { transport: 'ws' }] as Record<string, string>[],
    invariants: [
      (evidence: Evidence): string[] => Array.from(earlyEndings(evidence), ([text]) => text),
    ],
  },
};
