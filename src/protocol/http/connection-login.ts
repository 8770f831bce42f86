import { isToken } from './characters.ts';
import { elementNames } from './field.ts';
import type { HeaderBlock } from './header-block.ts';

/**
 * Matches the schemes that authenticate the connection rather than the request: NTLM, Negotiate (RFC 4559
 * section 6), Kerberos and variants such as Nego2.
 */
const loginScheme = /^(?:ntlm|nego|kerberos)/i;

/** Whether a request starts or continues connection-based authentication. */
export function bringsConnectionLogin(headers: HeaderBlock): boolean {
  return (
    headers.mayHave('authorization') &&
    headers.all('authorization').some((it) => loginScheme.test(it))
  );
}

/** Whether a response challenges the client to start or continue connection-based authentication. */
export function asksForConnectionLogin(status: number, headers: HeaderBlock): boolean {
  if (status !== 401 && status !== 407) return false;
  const challenges = headers.all(status === 401 ? 'www-authenticate' : 'proxy-authenticate');
  return elementNames(...challenges).some((name) => isToken(name) && loginScheme.test(name));
}
