import { fromE164, toE164, type NumberFormat } from '../../../base/number-formats.ts';
import { percentDecoded } from '../../../base/unicode.ts';
import {
  HeaderId,
  isHeaderNamed,
  splitList,
  type Edits,
  type SipMessage,
} from '../../../sip/index.ts';
import type { Trunk } from '../trunks.ts';
import type { Party } from './parameters.ts';
import { setUser, userIn, userOf, type UserPart } from './user-parts.ts';

/** `in` converts a carrier's numbers to E.164, and `out` converts a server's numbers to the trunk's format. */
export type NumberDirection = 'in' | 'out';

/** The changes to the From and To of a request that begins a call. */
export interface Parties {
  readonly caller: Party;
  readonly callee: Party;
}

export const unchangedParties: Parties = { caller: ['', ''], callee: ['', ''] };

/** Other methods address an account or a resource, whose name must stay as it is. */
const dialling: ReadonlySet<string> = new Set(['INVITE', 'MESSAGE', 'CANCEL', 'ACK', 'BYE']);

/** Converts the numbers of an initial request, or of its CANCEL or ACK: the Request-URI, From, To and P-Asserted-Identity. */
export function convertNumbers(
  edits: Edits,
  message: SipMessage,
  trunk: Trunk,
  direction: NumberDirection,
): Parties {
  const { numbers } = trunk;
  if (numbers === undefined || !dialling.has(message.method)) return unchangedParties;
  const target = userIn(message, message.uriStart, message.uriEnd);
  const called = converted(target, trunk, direction, numbers.format);
  const hasPrefix = direction === 'out' && called !== '' && target?.isTel === false;
  // RFC 3261 section 25.1: a user part cannot contain an unescaped "#".
  const prefix = hasPrefix ? (numbers.prefix ?? '').replaceAll('#', '%23') : '';
  setUser(edits, target, prefix + called);
  convertIdentities(edits, message, trunk, direction);
  const partyOf = (id: HeaderId, format: NumberFormat): Party => {
    const user = userOf(message, id);
    const text = converted(user, trunk, direction, format);
    if (user === undefined || text === '' || text === user.text) return ['', ''];
    setUser(edits, user, text);
    return direction === 'in' ? [text, user.text] : [user.text, text];
  };
  return {
    caller: partyOf(HeaderId.from, numbers.callerFormat),
    callee: partyOf(HeaderId.to, numbers.format),
  };
}

/** Converts P-Asserted-Identity, which may have a SIP URI and a tel URI (RFC 3325 section 9.1). */
export function convertIdentities(
  edits: Edits,
  message: SipMessage,
  trunk: Trunk,
  direction: NumberDirection,
): void {
  if (trunk.numbers === undefined) return;
  for (let line = 0; line < message.lineCount; line++) {
    if (!isHeaderNamed(message.text, message.lineStart(line), 'p-asserted-identity')) continue;
    let end = message.valueStart(line);
    for (const value of splitList(message.latin1(line)).slice(0, 2)) {
      const start = message.text.indexOf(value, end);
      end = start + value.length;
      const user = userIn(message, start, end);
      setUser(edits, user, converted(user, trunk, direction, trunk.numbers.callerFormat));
    }
  }
}

/** Returns the new text of a user, or an empty string if the user is not a full telephone number. */
function converted(
  user: UserPart | undefined,
  trunk: Trunk,
  direction: NumberDirection,
  format: NumberFormat,
): string {
  const { numbers } = trunk;
  if (user === undefined || numbers === undefined) return '';
  if (direction === 'in') return toE164(numberIn(user), numbers.country, format) ?? '';
  const e164 = isAccount(user, trunk)
    ? undefined
    : toE164(numberIn(user), numbers.country, 'national');
  // A tel URI without a context must have a global number (RFC 3966 section 5.1.5).
  return e164 === undefined || user.isTel ? (e164 ?? '') : fromE164(e164, numbers.country, format);
}

/** Many accounts have a name that consists of digits, which the carrier expects unchanged in the From of a call. */
function isAccount({ text }: UserPart, { credentials, register }: Trunk): boolean {
  return text === credentials?.user || text === register?.user;
}

/** Returns the unescaped number, after the country code of its `phone-context`. A short number has no global form. */
function numberIn({ text }: UserPart): string {
  const [number = '', context = ''] = percentDecoded(text).split(/;phone-context=/iu);
  const isLocal = context.startsWith('+') && !number.startsWith('+') && number.length >= 7;
  return isLocal ? context + number : number;
}
