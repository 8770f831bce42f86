import { isRecord } from '../../base/is-record.ts';

/** The routing rules set at run time, which override every peer's rule file. */
export interface ClusterRules {
  readonly format: 'xml';
  readonly text: string;
}

/** Returns undefined if the value is not valid {@link ClusterRules}, for example a format from a later release. */
export function readClusterRules(value: unknown): ClusterRules | undefined {
  if (!isRecord(value)) return undefined;
  const { format, text } = value;
  return format === 'xml' && typeof text === 'string' ? { format, text } : undefined;
}

/** What was in force before the latest change: cluster-wide rules, or the rule files of the peers. */
export type PreviousRules = ReplacedRules | 'files';

interface ReplacedRules extends ClusterRules {
  /** If a rule file has replaced these rules, this identifies the text that it had then. */
  readonly fileRevision?: string;
}

/**
 * Reads the member `previous` of the stored rules. It is part of their entry, so that the two cannot be merged from
 * different changes. A stored entry may lack the member.
 */
export function readPreviousRules(value: unknown): PreviousRules | undefined {
  if (!isRecord(value)) return undefined;
  const { previous } = value;
  if (!isRecord(previous)) return previous === 'files' ? previous : undefined;
  const { fileRevision } = previous;
  const rules = readClusterRules(previous);
  return rules && typeof fileRevision === 'string' ? { ...rules, fileRevision } : rules;
}

/** Identifies the text that the rule file had at the latest change, if that change replaced the files or returned to them. */
export function readFileRevision(value: unknown): string | undefined {
  const previous = readPreviousRules(value);
  if (previous !== 'files') return previous?.fileRevision;
  const { fileRevision } = value as Readonly<Record<string, unknown>>;
  return typeof fileRevision === 'string' ? fileRevision : undefined;
}
