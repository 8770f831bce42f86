import { hash } from 'node:crypto';
import { networkText, parseAddress } from '../../../base/network.ts';
import { own } from '../../../base/own-text.ts';
import { v6SourceBits } from '../../../base/source-quota.ts';
import { hash64, HeaderId } from '../../../protocol/sip/index.ts';
import type { SipRequest } from '../../../proxy/sip-proxy/request.ts';
import { banLimits } from './limits.ts';

export interface Identity {
  readonly account: string;
  /** A hash of the Via address and the User-Agent, which tells the phones behind one address apart. */
  readonly phone: string;
  readonly isRegister: boolean;
}

/** Returns the name under which a success is recorded. Servers accept some requests other than REGISTER without checking credentials. */
export function loginOf({ phone, isRegister }: Identity): string {
  return isRegister ? phone : `${phone} calls`;
}

/** Whether the phone of a request has registered, or has had another request accepted and sends no REGISTER now. */
export function isAmong(logins: readonly string[], identity: Identity): boolean {
  const names = [identity.phone, loginOf(identity)];
  return logins.some((login) => names.includes(login));
}

/**
 * Returns the account and phone that a request with these user names tries to authenticate.
 */
export function identityOf(request: SipRequest, users: readonly string[]): Identity {
  const { message } = request;
  // It is unknown which of several names the server checks. All such requests share one account, or each invented name
  // would bring new tries. The names belong to the phone instead, so that a login spares only the same combination.
  const [name, names] = users.length > 1 ? ['(several names)', users.join()] : [users.join(), ''];
  const { accountCharactersMax } = banLimits;
  const account =
    name.length > accountCharactersMax
      ? `${name.slice(0, accountCharactersMax)}…${digestOf(name)}`
      : name;
  const host = message.topVia?.host ?? '';
  const phoneAt = (place: string): string =>
    hash64(place, ' ', host, ' ', message.first(HeaderId.userAgent) + names);
  const phone = phoneAt('nat');
  return { account: own(account), phone, isRegister: message.method === 'REGISTER' };
}

/** Hashes texts for which a guesser would gain tries by finding a collision. */
export function digestOf(...texts: readonly string[]): string {
  return own(hash('sha256', texts.join('\n'), 'base64url').slice(0, 16));
}

/** Returns the source that an IP address belongs to: an IPv4 address, or an IPv6 /64 in CIDR notation. */
export function sourceText(address: string): string {
  const groups = address.includes(':') ? parseAddress(address) : undefined;
  return groups === undefined
    ? address
    : networkText(groups, Math.min(groups.length * 16, v6SourceBits));
}

/** Returns the table key of a source, or of an account or another name at that source. */
export function keyOf(source: string, name: string | undefined): string {
  return name === undefined ? source : `${source} ${name}`;
}

export function sourceIn(key: string): string {
  return key.split(' ', 1)[0]!;
}
