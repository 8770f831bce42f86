import { durationText } from '../../base/time-text.ts';
import type { InstanceOverview, Severity } from './shape.ts';

let collator: Intl.Collator | undefined;

/** Sorts `peer-2` before `peer-10`. The collator is created on first use, because it makes 2 MiB of ICU resident. */
export function byName(one: string, other: string): number {
  return (collator ??= new Intl.Collator('en', { numeric: true })).compare(one, other);
}

/** A state with the reason for it and its remedy. */
export interface Finding<State extends string> {
  readonly state: State;
  readonly severity: Severity;
  readonly cause?: string | undefined;
  readonly forMs?: number | undefined;
  /** Set if the finding needs its own entry in the list of problems. */
  readonly advice?: string | undefined;
}

/** Returns the members of a finding that belong in a row of the overview. */
export function conditionOf<State extends string>({
  state,
  severity,
  cause,
  forMs,
}: Finding<State>): { state: State; severity: Severity; cause?: string; forMs?: number } {
  return {
    state,
    severity,
    ...(cause === undefined ? {} : { cause }),
    ...(forMs === undefined ? {} : { forMs }),
  };
}

/** Returns a text such as "instance fs-1 DOWN for 16 s: connection refused". */
export function findingText(subject: string, { state, cause, forMs }: Finding<string>): string {
  const duration = forMs === undefined ? '' : ` for ${durationText(forMs)}`;
  const named = state === 'up' ? subject : `${subject} ${state.toUpperCase()}${duration}`;
  return cause === undefined ? named : `${named}: ${cause}`;
}

/** Returns a text such as "SIP 200 (3 s ago)", or undefined without probes. */
export function probesText(probes: InstanceOverview['probes']): string | undefined {
  return probes
    ?.map(
      ({ protocol, status, ageMs }) =>
        `${protocol.toUpperCase()} ${status || 'no response'} (${durationText(ageMs)} ago)`,
    )
    .join(', ');
}

/** Lists the first few names, and counts the others. */
export function namesText(names: Iterable<string>): string {
  const sorted = [...new Set(names)].sort(byName);
  const more = sorted.length > 3 ? ` and ${sorted.length - 3} more` : '';
  return `${sorted.slice(0, 3).join(', ')}${more}`;
}
