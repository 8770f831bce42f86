import type { KeyDigest } from '../../../base/key-digest.ts';
import type { OutcomeFilter } from './outcome-filter.ts';

/** A trace filter. A request must match all of the given members. Letter case is ignored. */
export interface Wanted {
  /** A suffix of the user part of an initial request's From (`caller`) or To (`callee`), such as a number's end. */
  readonly caller?: string;
  readonly callee?: string;
  /** The source address and port that a request must have to match the filter. */
  readonly address?: string;
  readonly port?: number;
  /** A prefix of the HTTP path. */
  readonly path?: string;
  /** The digest of the routing key. A digest that names no pool matches that routing key in every pool. */
  readonly keyDigest?: KeyDigest;
  /** The name of the pool. */
  readonly pool?: string;
  /** A text that may match the Call-ID, a user, the source address, the path or the routing key. */
  readonly text?: string;
  /** Peers of 1.0.0 ignore this member. */
  readonly outcome?: OutcomeFilter;
}

/** Extracts the user part from an operator's input, which may be a number with spaces or a whole URI. */
export function userOf(text: string): string {
  const uri = text.replace(/^.*<|\s+/gu, '').replace(/^(?:sips?|tel):/iu, '');
  return uri.split(/[@;>]/u, 1)[0]!;
}
