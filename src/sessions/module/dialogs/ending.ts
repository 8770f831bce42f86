import { canonicalName } from '../../../protocol/sip/index.ts';
import type { Field } from '../messages/content.ts';
import type { DialogEnd } from '../interface.ts';
import { applicationLimits } from '../limits.ts';

/** The cause of a hang-up. It is stored in the dialog, so that a new primary sends the same BYE and reports the same end. */
export interface Ending extends Pick<DialogEnd, 'by' | 'cause'> {
  /** When the hang-up began. The response to its BYE can take 32 s more, which is no part of the call. */
  readonly atUnixMs?: number;
  /** The end-to-end headers of the BYE that arrived, or the headers that the module passed to `end`. */
  readonly headers?: readonly Field[];
  /** The headers and the base64 body of the BYE to send, if they differ from `headers`. */
  readonly relayed?: { readonly headers: readonly Field[]; readonly body: string };
}

export function dialogEndOf(
  { by, cause, headers = [] }: Ending,
  id: string,
  at: number,
): DialogEnd {
  const header = (name: string): string | undefined =>
    headers.find(([each]) => canonicalName(each) === canonicalName(name))?.[1];
  return { by, cause, id, at, header };
}

/** Returns the part of an ending that is replicated. A large BYE must not keep its dialog from being stored. */
export function storedEnding(ending: Ending): Ending {
  const isSmall = JSON.stringify(ending).length <= applicationLimits.storedEndingCharactersMax;
  const { headers: _headers, relayed: _relayed, ...essentials } = ending;
  return isSmall ? ending : essentials;
}
