import { HeaderId, type Edits, type SipMessage } from '../../../sip/index.ts';

/** The place of a telephone number or user name in a SIP or tel URI. */
export interface UserPart {
  /** The user as written, including a `phone-context` that follows it (RFC 3966 section 5.1.5). */
  readonly text: string;
  readonly start: number;
  readonly end: number;
  readonly isTel: boolean;
}

const userPattern =
  /^((?:(?:"(?:[^"\\]|\\.)*"|[^"<])*<)?\s*(?:sips?:(?=[^>\s]*@)|(tel:)))([\w+%().*-]{1,40}(?:;phone-context=[\w+%.-]{1,64})?)(?=[;@>\s]|$)/isu;

/** Finds the user in a URI, or in a header value with one URI, that lies between two offsets of a message. */
export function userIn({ text }: SipMessage, from: number, to: number): UserPart | undefined {
  const [, before, tel, user] = userPattern.exec(text.slice(from, to)) ?? [];
  if (before === undefined || user === undefined) return undefined;
  const start = from + before.length;
  return { text: user, start, end: start + user.length, isTel: tel !== undefined };
}

export function userOf(message: SipMessage, id: HeaderId): UserPart | undefined {
  const line = message.line(id);
  return line < 0 ? undefined : userIn(message, message.valueStart(line), message.valueEnd(line));
}

/** Replaces a user, unless the text is empty or the same. */
export function setUser(edits: Edits, user: UserPart | undefined, text: string): void {
  if (user !== undefined && text !== '' && text !== user.text)
    edits.replace(user.start, user.end, text);
}

export function setSequence(edits: Edits, message: SipMessage, sequence: number): void {
  const line = message.line(HeaderId.cseq);
  if (line < 0 || sequence === message.cseqNumber) return;
  const value = `${sequence} ${message.cseqMethod}`;
  edits.replace(message.valueStart(line), message.valueEnd(line), value);
}
