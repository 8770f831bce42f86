import { HeaderId, type Edits, type SipMessage } from '../../../../protocol/sip/index.ts';
import { isTrunkHost } from '../dialled-trunk.ts';
import { carrierDomain } from '../gateways.ts';
import type { Trunk } from '../trunks.ts';
import { calledUser, converted, convertFields, dialling, incomingCallee } from './numbers.ts';
import {
  isSameHost,
  nameIn,
  noName,
  rangeOf,
  rename,
  setPart,
  userIn,
  type Name,
  type WrittenName,
} from './user-parts.ts';
import { removesHeader } from '../trunk-headers.ts';

/* Translates the Request-URI, From and To of a request that begins a call, and of its CANCEL and ACK. */

/** The parts of a party's URI that differ, as the servers and as the carrier know them. */
export type Party = readonly [inside: Name, outside: Name];

export interface Parties {
  readonly caller: Party;
  readonly callee: Party;
}

export function translateIncoming(edits: Edits, message: SipMessage, trunk: Trunk): Parties {
  const isDialling = dialling.has(message.method);
  const [target, from, to] = rangesOf(message);
  const userOf = (range: Range): string =>
    isDialling ? incomingCallee(userIn(message, ...range), trunk) : '';
  const caller = isDialling
    ? converted(userIn(message, ...from), trunk, 'in', trunk.numbers?.callerFormat)
    : '';
  // A carrier that sends every call to the registered Contact names the number only in To.
  const usesTo =
    trunk.calledNumber === 'to' &&
    isDialling &&
    (message.toTag === undefined || message.method === 'ACK');
  const called = usesTo ? userOf(to) || nameIn(message, to).user : userOf(target);
  rename(edits, message, target, { user: called, host: '' });
  convertFields(edits, message, trunk, 'in');
  const partyOf = (range: Range, user: string): Party => {
    const [outside, inside] = change(edits, nameIn(message, range), { user, host: '' });
    return [inside, outside];
  };
  return { caller: partyOf(from, caller), callee: partyOf(to, userOf(to)) };
}

/**
 * @param routedHost the host that the server wrote into the Request-URI, if a route has replaced it
 * @param isUnverified whether From is only the claim of an untrusted caller, which must not be asserted
 */
export function translateOutgoing(
  edits: Edits,
  message: SipMessage,
  trunk: Trunk,
  routedHost?: string,
  isUnverified = false,
): Parties {
  const isDialling = dialling.has(message.method);
  const { format, callerFormat } = trunk.numbers ?? {};
  const [target, from, to] = rangesOf(message);
  const nameOf = (range: Range, wanted = format, formerHost?: string): Name => {
    const { host } = nameIn(message, range);
    return {
      user: isDialling ? converted(userIn(message, ...range), trunk, 'out', wanted) : '',
      host: isTrunkHost(host) || isSameHost(host, formerHost) ? carrierDomain(trunk) : '',
    };
  };
  const called = userIn(message, ...target);
  if (isDialling) setPart(edits, called, calledUser(called, trunk));
  convertFields(edits, message, trunk, 'out');
  const own = nameOf(from, callerFormat);
  const hiddenHost = trunk.hideTopology === true ? trunk.from?.host : undefined;
  return {
    caller: change(
      edits,
      nameIn(message, from),
      isDialling
        ? asAccount(edits, message, own, trunk, isUnverified)
        : { ...own, host: hiddenHost ?? own.host },
    ),
    callee: change(edits, nameIn(message, to), nameOf(to, format, routedHost)),
  };
}

/** Applies the trunk's `from` to the changes of From. The caller's number then goes into P-Asserted-Identity (RFC 3325). */
function asAccount(
  edits: Edits,
  message: SipMessage,
  changes: Name,
  trunk: Trunk,
  isUnverified: boolean,
): Name {
  if (trunk.from === undefined) return changes;
  const written = nameIn(message, rangeOf(message, HeaderId.from));
  const { user = changes.user, host = changes.host || written.host || carrierDomain(trunk) } =
    trunk.from;
  const caller = changes.user || written.user;
  const add = (name: string, value: string): void => {
    if (!removesHeader(trunk.outgoingHeaders, name) && message.header(name) === undefined)
      edits.insert(message.bodyStart - 2, `${name}: ${value}\r\n`);
  };
  if (
    trunk.from.user !== undefined &&
    user !== written.user &&
    ['INVITE', 'MESSAGE'].includes(message.method)
  ) {
    if (isAssertable(caller, isUnverified)) add('P-Asserted-Identity', `<sip:${caller}@${host}>`);
    // The carrier would otherwise show the account's number for a caller who has withheld theirs (RFC 3323 section 4.1.1.3).
    if (caller.toLowerCase() === 'anonymous') add('Privacy', 'id');
  }
  return { user, host };
}

function isAssertable(caller: string, isUnverified: boolean): boolean {
  return !isUnverified && /^\+?\d{7,}$/u.test(caller);
}

type Range = readonly [from: number, to: number];

function rangesOf(message: SipMessage): [target: Range, from: Range, to: Range] {
  return [
    [message.uriStart, message.uriEnd],
    rangeOf(message, HeaderId.from),
    rangeOf(message, HeaderId.to),
  ];
}

/** Renames a URI, and returns the parts that have changed, before and after. */
function change(edits: Edits, written: WrittenName, wanted: Name): readonly [Name, Name] {
  const changed = (name: Name): Name => ({
    user: [written.user, ''].includes(wanted.user) ? '' : name.user,
    host: [written.host, ''].includes(wanted.host) ? '' : name.host,
  });
  const after = changed(wanted);
  written.replace(edits, after);
  return [changed(written), after];
}

/**
 * Replaces the parts of From or To that a dialog has changed, and returns what they were. A party may have changed its
 * identity during the call (RFC 4916), which then stays as it is.
 */
export function swapParty(
  edits: Edits,
  message: SipMessage,
  id: HeaderId,
  [old, wanted]: Party,
): Name {
  if (wanted.user === '' && wanted.host === '') return noName;
  const written = nameIn(message, rangeOf(message, id));
  const partOf = (part: keyof Name): string => (written[part] === old[part] ? wanted[part] : '');
  return change(edits, written, { user: partOf('user'), host: partOf('host') })[0];
}
