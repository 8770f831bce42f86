import type { Evidence, Violation } from './evidence.ts';
import type { Consequence } from './reasons/circumstances.ts';
import { engineEnded } from './reasons/engine-ended.ts';
import { longSilence } from './reasons/long-silence.ts';
import { noLoss } from './reasons/no-loss.ts';
import { noPath } from './reasons/no-path.ts';
import { onlyConnection } from './reasons/only-connection.ts';
import { onlyCopy } from './reasons/only-copy.ts';
import type { Excused } from './verdicts.ts';

/*
 * The five physical reasons for which a loss is excused, which docs/reference/guarantees.md states as unavoidable. Any other loss is a
 * defect. Each consequence of a reason is tied to the fault that causes it, and to the call or routing key that suffers it.
 */

const exceptions = [
  { name: 'no-loss', ...anyOf(noLoss) },
  { name: 'record-lost', ...anyOf(onlyCopy) },
  { name: 'connection-lost', ...anyOf(onlyConnection) },
  { name: 'engine-failed', ...anyOf(engineEnded) },
  { name: 'server-silent', ...anyOf(longSilence) },
  // This reason needs no proof, so the others take precedence.
  { name: 'no-path', ...anyOf(noPath) },
];

function anyOf(consequences: readonly Consequence[]): Pick<Consequence, 'covers'> {
  return {
    covers: (suspect, evidence, violation) =>
      consequences.some(
        (it) => it.kinds.includes(violation.kind) && it.covers(suspect, evidence, violation),
      ),
  };
}

/** Returns a violation with the reason that excuses it, or else with a call that shows it. */
export function judge(violation: Violation, evidence: Evidence): Violation | Excused {
  const { suspects = [], amount = 1 } = violation;
  const reasons = suspects.map(
    (suspect) => exceptions.find((it) => it.covers(suspect, evidence, violation))?.name,
  );
  const covered = reasons.filter((name) => name !== undefined);
  if (covered.length >= amount) return { ...violation, reason: covered[0]! };
  return { callId: suspects[reasons.indexOf(undefined)]?.call?.callId, ...violation };
}
