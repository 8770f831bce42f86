import type { KeyedRequest } from '../exchange/body-key-search.ts';

/* Finds out which text of a request is its routing key, by evaluating the rules on variants of that request. */

/** What the rewriting of a request needs to know about its only routing key. */
export interface ReadKey {
  readonly text: string;
  readonly mayBeInPath: boolean;
  /** Whether the rules have changed a text of the request, or may have, beyond normalizing it. */
  readonly mayChangeText: boolean;
  /** Returns the routing keys in a variant of the request, once for each part that names one. */
  keysIn(variant: KeyedRequest): readonly string[];
  /** Returns the other spellings that the peer may have given to a text. */
  spellingsOf(written: string): readonly string[];
}

/** Whether two variants of a request name the same routing keys. */
export function isReadAlike(one: KeyedRequest, other: KeyedRequest, key: ReadKey): boolean {
  return key.keysIn(one).join('\n') === key.keysIn(other).join('\n');
}

/**
 * Puts the spelling that the peer has read in the place of a text, if that text is part of the routing key.
 * @param withText returns the request with another text in that place
 */
export function respelled(
  written: string,
  withText: (text: string) => KeyedRequest,
  key: ReadKey,
): string {
  const keysWith = (text: string): string => key.keysIn(withText(text)).join('\n');
  const spellings = key.spellingsOf(written);
  const keys = spellings.length === 0 ? '' : keysWith(written);
  const isRead = (text: string): boolean =>
    keysWith(text) === keys && keysWith(otherName(text, written)) !== keys;
  return spellings.find(isRead) ?? written;
}

/**
 * Changes one letter or digit of a spelling, so that a rule which merely tests a file extension still matches. It is the
 * first one from the place at which the spelling differs from the written text, or else the last one.
 */
function otherName(text: string, written: string): string {
  const letters = [...text.matchAll(/[\p{L}\p{N}]/gu)];
  const isBeyond = ({ index }: RegExpExecArray): boolean =>
    !written.startsWith(text.slice(0, index + 1));
  const { 0: letter = '', index = 0 } = letters.find(isBeyond) ?? letters.at(-1) ?? {};
  return text.slice(0, index) + (letter === '1' ? '2' : '1') + text.slice(index + letter.length);
}
