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
  const match = userPattern.exec(text.slice(from, to));
  if (match === null) return undefined;
  const [start, end] = [from + match[1]!.length, from + match[0].length];
  return { text: match[3]!, start, end, isTel: match[2] !== undefined };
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
  const match = pattern.exec(message.text.slice(from, to));
  if (match === null) return undefined;
  return { text: match[2]!, start: from + match[1]!.length, end: from + match[0].length };
}

/** Returns the range of the value of From or To, which is empty if the header is missing. */
export function rangeOf(message: SipMessage, id: HeaderId): [from: number, to: number] {
  const line = message.line(id);
  return line < 0 ? [0, 0] : [message.valueStart(line), message.valueEnd(line)];
}

/** The user and the host of a URI, which are found once and can then be read and replaced. */
export class WrittenName implements Name {
  readonly user: string;
  readonly host: string;
  readonly #message: SipMessage;
  readonly #range: readonly [number, number];
  readonly #user: UserPart | undefined;
  readonly #host: Part | undefined;

  constructor(message: SipMessage, range: readonly [number, number]) {
    this.#message = message;
    this.#range = range;
    this.#user = userIn(message, range[0], range[1]);
    this.#host = hostIn(message, range[0], range[1]);
    this.user = this.#user?.text ?? '';
    this.host = this.#host?.text ?? '';
  }

  /** Replaces the user and the host. If the URI lacks one of them and both are known, it is written anew. */
  replace(edits: Edits, name: Name): void {
    if (name.user === '' && name.host === '') return;
    const [user, host] = [name.user || this.user, name.host || this.host];
    if ((this.user === '' || this.host === '') && user !== '' && host !== '') {
      const whole = partIn(namePattern, this.#message, ...this.#range);
      return setPart(edits, whole, `sip:${user}@${host}`);
    }
    setPart(edits, this.#user, name.user);
    setPart(edits, this.#host, name.host);
  }
}

export function nameIn(message: SipMessage, range: readonly [number, number]): WrittenName {
  return new WrittenName(message, range);
}

/** Replaces the user and the host of a URI, and does not search for them if the name is empty. */
export function rename(
  edits: Edits,
  message: SipMessage,
  range: readonly [number, number],
  name: Name,
): void {
  if (name.user !== '' || name.host !== '') nameIn(message, range).replace(edits, name);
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
