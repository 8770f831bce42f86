import { durationText } from '../../base/time-text.ts';

/**
 * A lasting fault that a peer finds in itself, and for which the overview has no row. The component that has the fault
 * returns the notice for as long as the fault lasts, and `peer/peer-status.ts` collects the notices for the peer's report.
 */
export interface Notice {
  readonly severity: 'warning' | 'critical';
  readonly kind: 'disk' | 'certificate' | 'restart' | 'limit' | 'other';
  /**
   * The rest of a sentence that begins with the names of one or more peers, such as "cannot write calls.log". The kind
   * `other` has a whole sentence instead. The overview merges the notices that have the same text.
   */
  readonly text: string;
  /** The time since the event with which the text ends. It is appended as "15 s ago". */
  readonly ageMs?: number;
  readonly advice?: string;
}

/** Makes a warning of a sentence that includes its advice. */
export function plainNotice(text: string): Notice {
  return { severity: 'warning', kind: 'other', text };
}

export function noticeText(peers: string, { kind, text, ageMs }: Notice): string {
  if (kind === 'other') return `at ${peers}: ${text}`;
  return `${peers} ${text}${ageMs === undefined ? '' : ` ${durationText(ageMs)} ago`}`;
}
