/* A leg is one INVITE or one dialog of a tracked call, written as its kind, a hash of 13 characters and its stage. */

/** The stages of an INVITE, and then those of a dialog. Each leg only moves to stages that sort later. */
export const stages = {
  /** The INVITE has no response yet. */
  trying: 'a',
  ringing: 'b',
  cancelled: 'c',
  /** It is unknown whether the call was answered. No peer sets this stage, but an entry that has it can outlive several upgrades. */
  presumed: 'd',
  rejected: 'e',
  /** The 2xx has no ACK yet. */
  answered: 'f',
  confirmed: 'g',
  ended: 'h',
  /** The INVITE was rejected with 401 or 407. */
  challenged: 'i',
} as const;

export type Stage = (typeof stages)[keyof typeof stages];

/** An INVITE to the instance, an INVITE from the instance, or a dialog. */
export type LegKind = 'i' | 'o' | 'd';

export const idLength = 14;
export const legLength = idLength + 1;

/** @param id a `hash64`, or empty if the INVITE has no branch */
export function legOf(kind: LegKind, id: string, stage: Stage): string {
  return kind + (id || '0'.repeat(idLength - 1)) + stage;
}
