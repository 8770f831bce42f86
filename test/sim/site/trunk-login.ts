import { hash } from 'node:crypto';
import type { Request } from './strict-transactions.ts';
import type { TextMessage } from './text-message.ts';

export interface TrunkLogin {
  readonly user: string;
  readonly password: string;
}

export const platformLogin: TrunkLogin = { user: 'agents', password: 'battery staple' };

const md5 = (...parts: string[]): string => hash('md5', parts.join(':'));
const isCredentials = (line: string): boolean => line.startsWith('Proxy-Authorization:');

/** Returns the header line that answers a 407 (RFC 3261 section 22.4). */
export function credentialsFor(
  { method, uri }: Pick<Request, 'method' | 'uri'>,
  challenge: TextMessage,
  { user, password }: TrunkLogin,
): string {
  const text = challenge.all('proxy-authenticate').join();
  const [, realm = '', nonce = ''] = /realm="(.*?)".*nonce="(.*?)"/u.exec(text) ?? [];
  const response = md5(md5(user, realm, password), nonce, '00000001:c:auth', md5(method, uri));
  return `Proxy-Authorization: Digest username="${user}", realm="${realm}", nonce="${nonce}", uri="${uri}", response="${response}", qop=auth, nc=00000001, cnonce="c"`;
}

/** Returns the request that answers a 407, or undefined if there is none to answer. Like real clients, it gives up after a few. */
export function withLogin(
  request: Request,
  response: TextMessage | undefined,
  login: TrunkLogin | undefined,
): Request | undefined {
  if (login === undefined || response?.status !== 407 || request.cseq > 3) return undefined;
  const others = request.headers.filter((line) => !isCredentials(line));
  const headers = [...others, credentialsFor(request, response, login)];
  return { ...request, cseq: request.cseq + 1, headers };
}
