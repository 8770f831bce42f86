import type { Violation } from './evidence.ts';

/** A violation that an exception covers. It still counts as a loss. */
export interface Excused extends Violation {
  /** The name of the exception. */
  readonly reason: string;
}

export interface Verdicts {
  /** The violations that no exception covers. */
  readonly violations: readonly Violation[];
  readonly excused: readonly Excused[];
}

export function verdictsOf(judged: readonly (Violation | Excused)[]): Verdicts {
  return {
    violations: judged.filter((it) => !('reason' in it)),
    excused: judged.filter((it) => 'reason' in it),
  };
}

export function withReason(violation: Violation, reason: string | undefined): Violation | Excused {
  return reason === undefined ? violation : { ...violation, reason };
}

/** Returns the names of the exceptions that were needed. */
export function reasonsOf({ excused }: Verdicts): string[] {
  return [...new Set(excused.map(({ reason }) => reason))];
}
