import { hash } from 'node:crypto';
import { own } from '../../base/own-text.ts';
import { claimedUsers, hash64, HeaderId } from '../../sip/index.ts';
import type { SipRequest } from '../request.ts';
import { banLimits } from './limits.ts';
import type { Failure } from './score.ts';

/** Returns the account and phone that a request tries to authenticate, or undefined if it has no credentials. */
export function identityOf({
  message,
  arrival: { transport, address, port },
}: SipRequest): Pick<Failure, 'account' | 'phone'> | undefined {
  const users = claimedUsers(message);
  if (users === undefined) return undefined;
  // It is unknown which of several names the server checks, so together they count as an account of their own.
  const name = users.join(' + ');
  const { accountCharactersMax } = banLimits;
  const account =
    name.length > accountCharactersMax
      ? `${name.slice(0, accountCharactersMax)}…${digestOf(name)}`
      : name;
  // A NAT gives a restarted phone another port, so the port counts only if the Via has no private address.
  const host = message.topVia?.host ?? '';
  const place = transport !== 'UDP' ? 'connection' : host === address ? String(port) : 'nat';
  const phone = hash64(place, ' ', host, ' ', message.first(HeaderId.userAgent));
  return { account: own(account), phone };
}

/** Hashes texts for which a guesser would gain tries by finding a collision. */
export function digestOf(...texts: readonly string[]): string {
  return own(hash('sha256', texts.join('\n'), 'base64url').slice(0, 16));
}
