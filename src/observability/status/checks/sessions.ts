import type { SessionRoom } from '../../../sessions/replication/index.ts';
import type { Check, JudgedInstance } from '../check.ts';
import type { Reports } from '../reports.ts';
import type { Problem } from '../shape.ts';

declare module '../report.ts' {
  interface PeerReport {
    /** Peers that store no sessions omit this. */
    readonly sessionRoom?: SessionRoom;
  }
}

/** The used share of a limit on sessions from which an instance is reported. `alerts.yaml` has the same value. */
const nearlyFull = 0.8;

const limitNames = { sessions: 'number', characters: 'size' } as const;

/** Reports the instances that are running out of room for sessions, and the sessions that find no room for a replica. */
export const sessionCheck: Check = {
  judge: ({ instances, reports }) => ({
    problems: instances.flatMap((instance) => problemsOf(instance, reports)),
  }),
};

/** Returns the number of an instance's sessions for which no other instance has room. */
export function strandedSessionsOf(instance: string, { byProcess }: Reports): number {
  return byProcess.get(instance)?.sessionRoom?.stranded ?? 0;
}

function problemsOf({ row }: JudgedInstance, { byProcess }: Reports): Problem[] {
  const { name, state } = row;
  const room = byProcess.get(name)?.sessionRoom;
  if (room === undefined) return [];
  const isLeaving = state === 'draining' || state === 'disabled';
  const findings = [strandedFinding(name, room, isLeaving), !isLeaving && fillFinding(name, room)];
  return findings.flatMap((it) => (it ? [{ ...it, kind: 'limit', subject: name }] : []));
}

type Finding = Pick<Problem, 'severity' | 'text' | 'advice'>;

function strandedFinding(
  name: string,
  { stranded }: SessionRoom,
  isLeaving: boolean,
): Finding | undefined {
  if (stranded === 0) return undefined;
  const cause = `no other instance has room for ${stranded} of its sessions`;
  return isLeaving
    ? {
        severity: 'critical',
        text: `the drain of ${name} cannot finish: ${cause}`,
        advice: `It keeps serving them. Add instances before you stop its peer, or run "sailring instance enable ${name}".`,
      }
    : {
        severity: 'warning',
        text: `instance ${name} lacks replicas: ${cause}`,
        advice: 'A crash can lose these sessions. Add instances, or enable one that is drained.',
      };
}

function fillFinding(name: string, { fill }: SessionRoom): Finding | undefined {
  const limit = fill.sessions >= fill.characters ? 'sessions' : 'characters';
  if (fill[limit] < nearlyFull) return undefined;
  const text = `instance ${name} is at ${Math.floor(100 * fill[limit])} % of its limit on the ${limitNames[limit]} of sessions`;
  const advice = 'Add instances, or store less and delete the values that are no longer needed.';
  return fill[limit] < 1
    ? { severity: 'warning', text, advice }
    : { severity: 'critical', text: `${text}, and stores new ones only for calls`, advice };
}
