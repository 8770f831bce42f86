import type { Behaviour, Reply, StrictAgent } from './strict-agent.ts';
import type { TextMessage } from './text-message.ts';

/*
 * Digest authentication for strict user agents. The peers never verify a digest, so `response` holds the password itself.
 */

export const rightPassword = 'right';

/** Decides the responses of servers that ask for a password. */
export class PasswordCheck {
  /** The number of wrong passwords that have been checked. */
  wrongCount = 0;
  /** The status of a challenge, and of the response to a wrong password. */
  challengeStatus = 401;
  wrongStatus = 401;
  /** The only valid nonce, and whether the challenge for another one has `stale=true`. */
  nonce = 'n1';
  marksStale = false;
  /** The status with which every request is rejected, before or after its challenge. */
  outage: { readonly status: number; readonly isAfterChallenge: boolean } | undefined;

  /** Makes a server check all requests but OPTIONS. It forbids calls to the user `900`. */
  guard(server: StrictAgent): void {
    server.reply = (request) =>
      request.method === 'OPTIONS' || request.tag('to') !== undefined ? {} : this.reply(request);
    server.behaviour = (_, request): Behaviour => {
      if (request.method !== 'INVITE' || request.tag('to') !== undefined) return {};
      const { status, headers = [] } = this.reply(request);
      if (status !== undefined) return { rejection: status, rejectionHeaders: headers };
      return request.uri.startsWith('sip:900@') ? { rejection: 403 } : { ringMs: 1_000 };
    };
  }

  readonly #checked = new WeakMap<TextMessage, Reply>();

  /** Returns an empty reply if the request has the right password. */
  reply(request: TextMessage): Reply {
    if (!this.#checked.has(request)) this.#checked.set(request, this.#check(request));
    return this.#checked.get(request)!;
  }

  #check(request: TextMessage): Reply {
    const credentials = [...request.all('authorization'), ...request.all('proxy-authorization')];
    const { outage } = this;
    if (outage !== undefined && (credentials.length > 0 || !outage.isAfterChallenge))
      return this.#reject(outage.status);
    if (credentials.length === 0) return this.#reject(this.challengeStatus);
    if (!credentials.includes(`nonce="${this.nonce}"`))
      return this.#reject(this.challengeStatus, this.marksStale);
    if (credentials.includes(`response="${rightPassword}"`)) return {};
    this.wrongCount++;
    return this.#reject(this.wrongStatus);
  }

  #reject(status: number, isStale = false): Reply {
    const name = status === 407 ? 'Proxy-Authenticate' : 'WWW-Authenticate';
    const value = `Digest realm="site", nonce="${this.nonce}"${isStale ? ', stale=TRUE' : ''}`;
    return { status, headers: status === 403 ? [] : [`${name}: ${value}`] };
  }
}

export interface Login {
  readonly user: string;
  readonly password?: string;
  readonly method?: string;
  readonly callee?: string;
  /** The nonce of an earlier challenge, with which the first request already has credentials. */
  readonly nonce?: string;
  /** Whether a challenge is answered. Default: true. */
  readonly retries?: boolean;
  /** Further header lines. */
  readonly headers?: readonly string[];
}

/** Sends a request, answers one challenge in the same Call-ID (RFC 3261 section 22.2), and reports the final status. */
export function logIn(
  phone: StrictAgent,
  transport: TextMessage['via']['transport'],
  { user, password = rightPassword, method = 'REGISTER', callee = user, ...first }: Login,
  done: (status: number) => void = () => undefined,
): void {
  const { transactions } = phone;
  const id = transactions.newBranch();
  const to = `sip:${callee}@example.com`;
  const send = (cseq: number, nonce: string | undefined, name: string): void => {
    const headers = [
      `From: <sip:${user}@example.com>;tag=${id}`,
      `Call-ID: ${id}`,
      `Contact: <sip:${user}@${phone.address};transport=${transport.toLowerCase()}>`,
      ...(first.headers ?? []),
      ...(nonce === undefined
        ? []
        : [`${name}: Digest username="${user}", nonce="${nonce}", response="${password}"`]),
    ];
    const uri = method === 'REGISTER' ? 'sip:example.com' : to;
    const destination = [transport, phone.proxy] as const;
    const request = { method, uri, cseq, to: `<${to}>`, headers, destination };
    let isDone = false;
    transactions.request(request, transactions.newBranch(), (status, response) => {
      if (status < 200 || isDone) return;
      isDone = true;
      const challenge = response?.all(status === 407 ? 'proxy-authenticate' : 'www-authenticate');
      const next = /nonce="(\w+)"/.exec(challenge?.join() ?? '')?.[1];
      if (next === undefined || cseq > 1 || first.retries === false) done(status);
      else send(2, next, status === 407 ? 'Proxy-Authorization' : 'Authorization');
    });
  };
  send(1, first.nonce, 'Authorization');
}
