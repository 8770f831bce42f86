import {
  callingCodeOf,
  fromE164,
  internationalPrefix,
  toE164,
  type NumberFormat,
  type NumberPlan,
} from '../../../../base/number-formats.ts';
import { parseNumber } from '../../../../base/number-library.ts';
import { percentDecoded } from '../../../../base/unicode.ts';
import {
  HeaderId,
  isHeaderNamed,
  splitList,
  type Edits,
  type SipMessage,
} from '../../../../protocol/sip/index.ts';
import { isTrunkHost } from '../dialled-trunk.ts';
import { carrierDomain } from '../gateways.ts';
import { gatewayNames, type Trunk } from '../trunks.ts';
import { partyFields, redirectionFields } from './fields.ts';
import { hostIn, isSameHost, rangeOf, setPart, userIn, type UserPart } from './user-parts.ts';

/** `in` converts a carrier's numbers to E.164, and `out` converts a server's numbers to the trunk's format. */
export type NumberDirection = 'in' | 'out';

/** A trunk as a route uses it. The server's national numbers are then those of the route's country. */
export interface RoutedTrunk extends Trunk {
  readonly serverCountry?: NumberPlan['country'] | undefined;
}

/** Other methods address an account or a resource, whose name must stay as it is. */
export const dialling: ReadonlySet<string> = new Set(['INVITE', 'MESSAGE', 'CANCEL', 'ACK', 'BYE']);

/**
 * Converts the fields of fields.ts in a request or a response. None of them may show `NAME.trunk.invalid` to a carrier.
 * @param routedHost the host under which the server knows the carrier of a routed call
 */
export function convertFields(
  edits: Edits,
  message: SipMessage,
  trunk: Trunk,
  direction: NumberDirection,
  routedHost?: string,
): void {
  for (const { field, formatKey, range } of partiesIn(message, trunk)) {
    const [user, host] = [userIn(message, ...range), hostIn(message, ...range)];
    const target = field === 'refer-to' && direction === 'out' ? host?.text : undefined;
    if (isThirdParty(target, message, trunk)) continue;
    if (hasNumbers(message))
      setPart(edits, user, converted(user, trunk, direction, trunk.numbers?.[formatKey]));
    if ((direction === 'out' && isTrunkHost(host?.text)) || isRouted(user, target, routedHost))
      setPart(edits, host, carrierDomain(trunk));
  }
}

interface PartyValue {
  readonly field: string;
  readonly formatKey: 'format' | 'callerFormat';
  readonly range: [start: number, end: number];
}

const partyEntries = Object.entries(partyFields);
const redirectionEntries = Object.entries(redirectionFields);

function partiesIn(message: SipMessage, { sources }: Trunk): PartyValue[] {
  // Without sources, the call to the new Contact would not belong to the trunk, and would keep a converted number.
  const isRedirection = message.status >= 300 && message.status < 400 && sources.length > 0;
  const values: PartyValue[] = [];
  for (let line = 0; line < message.lineCount; line++) {
    // Of the headers that the parser knows, only Contact can be such a field.
    const id = message.idOfLine(line);
    if (id !== HeaderId.other && !(isRedirection && id === HeaderId.contact)) continue;
    for (const [field, formatKey] of isRedirection ? redirectionEntries : partyEntries)
      if (isHeaderNamed(message.text, message.lineStart(line), field))
        for (const range of valuesIn(message, line)) values.push({ field, formatKey, range });
  }
  return values;
}

/** Whether a transfer leads to a host outside the call, which does not share the trunk's number format. */
function isThirdParty(host: string | undefined, message: SipMessage, trunk: Trunk): boolean {
  if (host === undefined || isTrunkHost(host)) return false;
  const parties = [HeaderId.from, HeaderId.to].map(
    (id) => hostIn(message, ...rangeOf(message, id))?.text,
  );
  const receiver = hostIn(message, message.uriStart, message.uriEnd)?.text;
  return ![...parties, receiver, trunk.domain, ...gatewayNames(trunk)].some((it) =>
    isSameHost(host, it),
  );
}

/** The fields of a REGISTER or an initial SUBSCRIBE name an account. */
function hasNumbers({ status, method, toTag }: SipMessage): boolean {
  return status > 0 || dialling.has(method) || method === 'REFER' || toTag !== undefined;
}

/** Lists the ranges of the values in a header line. */
function* valuesIn(message: SipMessage, line: number): Iterable<[start: number, end: number]> {
  let end = message.valueStart(line);
  for (const value of splitList(message.latin1(line))) {
    const start = message.text.indexOf(value, end);
    // A value that is folded over several lines does not occur as it is.
    if (start < 0 || start >= message.valueEnd(line)) return;
    end = start + value.length;
    // The host of a redirection may be outside the trunk, and then gets the number as the carrier has written it.
    if (!value.includes(';rd=')) yield [start, end];
  }
}

/**
 * Returns the user of the Request-URI for a carrier, or an empty string if it stays. Some carriers authenticate a customer
 * by the technical prefix, so a short number such as 911 gets it too.
 */
export function calledUser(user: UserPart | undefined, trunk: Trunk): string {
  const { numbers } = trunk;
  const number = converted(user, trunk, 'out', numbers?.format);
  if (user === undefined || user.isTel || numbers?.prefix === undefined) return number;
  // RFC 3261 section 25.1: a user part cannot contain an unescaped "#".
  const prefix = numbers.prefix.replaceAll('#', '%23');
  if (number !== '') return prefix + number;
  if (beginsFullNumbers(prefix, numbers.country) || isAccount(user, trunk)) return '';
  return lacksPrefix(user.text, prefix) ? prefix + user.text : '';
}

/** Returns the called user of a carrier's request for the servers, or an empty string if it stays. */
export function incomingCallee(user: UserPart | undefined, trunk: Trunk): string {
  const { format, incomingPrefix = '' } = trunk.numbers ?? {};
  const whole = converted(user, trunk, 'in', format);
  if (user === undefined || incomingPrefix === '' || isAccount(user, trunk)) return whole;
  const dialled = numberIn(user).replace(/^\+/u, '');
  const text = dialled.slice(incomingPrefix.length);
  if (!dialled.startsWith(incomingPrefix) || !/^\+?\d+$/u.test(text)) return whole;
  if (lacksPrefix(dialled, incomingPrefix)) return whole;
  const rest = converted({ ...user, text }, trunk, 'in', format) || text;
  // To often lacks the prefix, and its number may begin with the same digits.
  const isValid = (number: string): boolean => parseNumber(number)?.isValid() === true;
  return isValid(whole) && !isValid(rest) ? whole : rest;
}

/** Whether `prefix` is a country code or an international prefix, which must not precede a short number. */
function beginsFullNumbers(prefix: string, country: NumberPlan['country']): boolean {
  const international = internationalPrefix(country);
  // Where each carrier has its own international prefix, `prefix` holds that.
  if (international === undefined ? prefix.startsWith('0') : prefix === international) return true;
  return prefix === callingCodeOf(country);
}

/** Whether a user is a number to which its sender has not added the prefix. The 9 of 911 is not a prefix. */
function lacksPrefix(user: string, prefix: string): boolean {
  const digits = /^\d+(?=;|$)/u.exec(user)?.[0];
  if (digits === undefined) return false;
  return !digits.startsWith(prefix) || digits.length <= Math.max(3, prefix.length + 1);
}

/** Returns the new text of a user, or an empty string if the user is not a full telephone number. */
export function converted(
  user: UserPart | undefined,
  trunk: RoutedTrunk,
  direction: NumberDirection,
  format: NumberFormat = 'e164',
): string {
  const { numbers } = trunk;
  if (user === undefined || numbers === undefined || isAccount(user, trunk)) return '';
  if (direction === 'in') return toE164(numberIn(user), numbers.country, format) ?? '';
  const e164 = toE164(numberIn(user), trunk.serverCountry ?? numbers.country, 'national');
  // A tel URI without a context must have a global number (RFC 3966 section 5.1.5).
  return e164 === undefined || user.isTel ? (e164 ?? '') : fromE164(e164, numbers.country, format);
}

/** A name at the cluster's address is one of our users, whereas a number there may take a route. */
function isRouted(user: UserPart | undefined, host?: string, routedHost?: string): boolean {
  if (user === undefined || !isSameHost(host, routedHost)) return false;
  return /^\+?[\d().-]+(?:;|$)/u.test(numberIn(user));
}

/** Many accounts have a name that consists of digits. */
function isAccount({ text }: UserPart, { credentials, register }: Trunk): boolean {
  return text === credentials?.user || text === register?.user;
}

/** Returns the unescaped number, after the country code of its `phone-context`. A short number has no global form. */
function numberIn({ text }: UserPart): string {
  const decoded = percentDecoded(text);
  if (!decoded.includes(';')) return decoded;
  const [number = '', context = ''] = decoded.split(/;phone-context=/iu);
  const isLocal = context.startsWith('+') && !number.startsWith('+') && number.length >= 7;
  return isLocal ? context + number : number;
}
