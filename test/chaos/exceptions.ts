import type { Evidence, Violation } from './evidence.ts';
import type { Consequence } from './reasons/circumstances.ts';
import { engineEnded } from './reasons/engine-ended.ts';
import { longSilence } from './reasons/long-silence.ts';
import { noLoss } from './reasons/no-loss.ts';
import { noPath } from './reasons/no-path.ts';
import { onlyConnection } from './reasons/only-connection.ts';
import { onlyCopy } from './reasons/only-copy.ts';

/*
 * The five physical reasons for which a loss is excused, as docs/reference/guarantees.md states them. Any other loss is a
 * defect. Each consequence of a reason is tied to the fault that causes it, and to the call or routing key that suffers it.
 */

export const exceptions = [
  { name: 'no-path', ...anyOf(noPath) },
  { name: 'record-lost', ...anyOf(onlyCopy) },
  { name: 'connection-lost', ...anyOf(onlyConnection) },
  { name: 'engine-failed', ...anyOf(engineEnded) },
  { name: 'server-silent', ...anyOf(longSilence) },
];
const harmless = anyOf(noLoss);

function anyOf(consequences: readonly Consequence[]): Pick<Consequence, 'covers'> {
  return {
    covers: (suspect, evidence, violation) =>
      consequences.some(
        (it) => it.kinds.includes(violation.kind) && it.covers(suspect, evidence, violation),
      ),
  };
}

/** Returns the names of the reasons that excuse a violation, or else the violation with a call that shows it. */
export function excuse(violation: Violation, evidence: Evidence): string[] | Violation {
  const { suspects = [], amount = 1 } = violation;
  if (suspects.some((suspect) => harmless.covers(suspect, evidence, violation))) return [];
  const names = suspects.map(
    (suspect) => exceptions.find((it) => it.covers(suspect, evidence, violation))?.name,
  );
  const covered = names.filter((name) => name !== undefined);
  if (covered.length >= amount) return covered;
  return { callId: suspects[names.indexOf(undefined)]?.call?.callId, ...violation };
}
