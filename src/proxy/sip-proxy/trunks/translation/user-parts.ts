import { HeaderId, type Edits, type SipMessage } from '../../../../protocol/sip/index.ts';

/** A range of a message, and its text. */
export interface Part {
  readonly text: string;
  readonly start: number;
  readonly end: number;
}

/** A telephone number or user name in a SIP or tel URI, with a `phone-context` that follows it (RFC 3966 section 5.1.5). */
export interface UserPart extends Part {
  readonly isTel: boolean;
}

/** The user and the `host` or `host:port` of a URI. An empty text stands for a part that is missing or stays as it is. */
export interface Name {
  readonly user: string;
  readonly host: string;
}

export const noName: Name = { user: '', host: '' };

const beforeUri = String.raw`(?:(?:"(?:[^"\\]|\\.)*"|[^"<])*<)?\s*`;
const userPattern = new RegExp(
  String.raw`^(${beforeUri}(?:sips?:(?=[^>\s]*@)|(tel:)))([\w+%().*'#!~&$-]{1,128}(?:;phone-context=[\w+%.-]{1,64})?)(?=[;@>\s]|$)`,
  'isu',
);
const hostPattern = new RegExp(
  String.raw`^(${beforeUri}sips?:(?:[^@>\s]*@)?)([\w.:[\]-]{1,255})(?=[;?>\s]|$)`,
  'isu',
);
/** Matches a URI up to the end of its host, or of the number in a tel URI. */
const namePattern = new RegExp(String.raw`^(${beforeUri})(\w+:(?:[^@>\s]*@)?[^;?>\s]*)`, 'isu');

/** Finds the user in a URI, or in a header value with one URI, that lies between two offsets of a message. */
export function userIn({ text }: SipMessage, from: number, to: number): UserPart | undefined {
  const [, before, tel, user] = userPattern.exec(text.slice(from, to)) ?? [];
  if (before === undefined || user === undefined) return undefined;
  const start = from + before.length;
  return { text: user, start, end: start + user.length, isTel: tel !== undefined };
}

export function hostIn(message: SipMessage, from: number, to: number): Part | undefined {
  return partIn(hostPattern, message, from, to);
}

/** Ignores the ports, because many servers leave the port of the Request-URI out of other fields. */
export function isSameHost(hostPort = '', other = ''): boolean {
  const hostOf = (text: string): string => text.replace(/:\d+$/u, '').toLowerCase();
  return hostPort !== '' && hostOf(hostPort) === hostOf(other);
}

function partIn(pattern: RegExp, message: SipMessage, from: number, to: number): Part | undefined {
  const [, before, text] = pattern.exec(message.text.slice(from, to)) ?? [];
  if (before === undefined || text === undefined) return undefined;
  return { text, start: from + before.length, end: from + before.length + text.length };
}

/** Returns the range of the value of From or To, which is empty if the header is missing. */
export function rangeOf(message: SipMessage, id: HeaderId): [from: number, to: number] {
  const line = message.line(id);
  return line < 0 ? [0, 0] : [message.valueStart(line), message.valueEnd(line)];
}

export function nameIn(message: SipMessage, [from, to]: readonly [number, number]): Name {
  return {
    user: userIn(message, from, to)?.text ?? '',
    host: hostIn(message, from, to)?.text ?? '',
  };
}

/** Replaces the user and the host of a URI. If it lacks one of them and both are known, it is written anew. */
export function rename(
  edits: Edits,
  message: SipMessage,
  [from, to]: readonly [number, number],
  name: Name,
): void {
  if (name.user === '' && name.host === '') return;
  const [user, host] = [userIn(message, from, to), hostIn(message, from, to)];
  const written = nameIn(message, [from, to]);
  const whole = [name.user || written.user, name.host || written.host];
  if ((user === undefined || host === undefined) && !whole.includes(''))
    return setPart(edits, partIn(namePattern, message, from, to), `sip:${whole.join('@')}`);
  setPart(edits, user, name.user);
  setPart(edits, host, name.host);
}

/** Replaces a part, unless the text is empty or the same. */
export function setPart(edits: Edits, part: Part | undefined, text: string): void {
  if (part !== undefined && text !== '' && text !== part.text)
    edits.replace(part.start, part.end, text);
}

export function setSequence(edits: Edits, message: SipMessage, sequence: number): void {
  const line = message.line(HeaderId.cseq);
  if (line < 0 || sequence === message.cseqNumber) return;
  const value = `${sequence} ${message.cseqMethod}`;
  edits.replace(message.valueStart(line), message.valueEnd(line), value);
}
