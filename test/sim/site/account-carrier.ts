import { hash } from 'node:crypto';
import type { StrictAgent } from './strict-agent.ts';
import { uriOf, type TextMessage } from './text-message.ts';
import { splitAddress, type Channel } from './wire.ts';

export const account = { user: 'account', password: 'correct horse' };

interface Registration {
  readonly gateway: string;
  /** The IP address from which the REGISTER came. */
  readonly source: string;
  readonly untilMs: number;
}

/**
 * Makes the gateways of a carrier demand an account. They challenge every request, verify the digest, reject a CSeq that
 * does not rise, and take a call only at the machine and from the address of a registration.
 */
export class AccountCarrier {
  /** The registrations by Contact URI. */
  readonly registrations = new Map<string, Registration>();
  /** The first copy of each request but OPTIONS, with the status if the carrier has rejected it. */
  readonly requests: {
    gateway: string;
    source: string;
    message: TextMessage;
    status: number;
    atMs: number;
  }[] = [];
  password = account.password;
  needsRegistration = true;
  needsPassword = true;
  grantedSeconds = 120;
  /** Whether every Contact is stored with the source address of its REGISTER, as for a client behind NAT. */
  correctsContacts = false;
  /** The number of bindings that the account may have, and the response to a REGISTER that would exceed it. */
  contactsMax = Infinity;
  excessStatus = 403;
  /** Further header lines of each 200 to a REGISTER. */
  registerHeaders: string[] = [];
  /** Changing the nonce makes the current one stale. */
  nonce = 'n1';
  /** Overrides the response to a REGISTER that has the right password. */
  registerReply: (request: TextMessage) => [status: number, ...headers: string[]] | undefined =
    () => undefined;
  readonly #clock: { readonly nowMs: number };
  readonly #sequences = new Map<string, number>();

  constructor(gateways: readonly StrictAgent[], clock: { readonly nowMs: number }) {
    this.#clock = clock;
    for (const gateway of gateways)
      gateway.intercepts = (message, channel) => this.#intercepts(gateway, message, channel);
  }

  /** The registrations that have not expired. */
  get live(): Registration[] {
    return [...this.registrations.values()].filter(({ untilMs }) => untilMs > this.#clock.nowMs);
  }

  of(method: string, callId?: string): AccountCarrier['requests'] {
    return this.requests.filter(
      ({ message }) =>
        message.method === method &&
        (callId ?? message.first('call-id')) === message.first('call-id'),
    );
  }

  #intercepts(gateway: StrictAgent, message: TextMessage, channel: Channel): boolean {
    const { transactions } = gateway;
    const { method } = message;
    if (message.status > 0 || method === 'OPTIONS') return false;
    if (transactions.match(message, method) !== undefined) return false;
    const { address: source } = splitAddress(channel.remote);
    const isChecked = method !== 'ACK' && method !== 'CANCEL';
    const [status = 0, ...headers] =
      (isChecked ? this.#judge(gateway.name, source, message) : undefined) ?? [];
    this.requests.push({ gateway: gateway.name, source, message, status, atMs: this.#clock.nowMs });
    if (status === 0) return false;
    transactions.respond(transactions.accept(message, channel), status, 'carrier', headers);
    return true;
  }

  #judge(gateway: string, source: string, request: TextMessage): [number, ...string[]] | undefined {
    const isRegister = request.method === 'REGISTER';
    const dialog = `${gateway} ${request.first('call-id')} ${request.tag('from')}`;
    if (request.cseq <= (this.#sequences.get(dialog) ?? -1)) return [500];
    this.#sequences.set(dialog, request.cseq);
    const verdict = this.needsPassword ? this.#verify(request) : 'right';
    if (verdict !== 'right') {
      const stale = verdict === 'stale' ? ', stale=true' : '';
      const challenge = `Digest realm="carrier", nonce="${this.nonce}", qop="auth"${stale}`;
      return isRegister
        ? [401, `WWW-Authenticate: ${challenge}`]
        : [407, `Proxy-Authenticate: ${challenge}`];
    }
    if (isRegister) return this.registerReply(request) ?? this.#register(gateway, source, request);
    const isRegistered = this.live.some((it) => it.gateway === gateway && it.source === source);
    return isRegistered || !this.needsRegistration || request.tag('to') !== undefined
      ? undefined
      : [403];
  }

  #verify(request: TextMessage): 'right' | 'stale' | 'wrong' {
    const text = request
      .all(request.method === 'REGISTER' ? 'authorization' : 'proxy-authorization')
      .join();
    const field = (name: string): string =>
      new RegExp(`\\b${name}="?([^",]*)`).exec(text)?.[1] ?? '';
    const md5 = (...parts: string[]): string => hash('md5', parts.join(':'));
    const expected = md5(
      md5(account.user, 'carrier', this.password),
      ...['nonce', 'nc', 'cnonce', 'qop'].map(field),
      md5(request.method, request.uri),
    );
    if (field('response') !== expected || field('uri') !== request.uri) return 'wrong';
    return field('nonce') === this.nonce ? 'right' : 'stale';
  }

  #register(gateway: string, source: string, request: TextMessage): [number, ...string[]] {
    const untilMs = this.#clock.nowMs + this.grantedSeconds * 1_000;
    for (const contact of request.all('contact')) {
      const isRemoved = contact.endsWith(';expires=0') || request.first('expires') === '0';
      const uri = uriOf(contact).replace(/@.*/u, (own) =>
        this.correctsContacts ? `@${source}` : own,
      );
      if (isRemoved) this.registrations.delete(uri);
      else if (!this.registrations.has(uri) && this.live.length >= this.contactsMax)
        return [this.excessStatus];
      else this.registrations.set(uri, { gateway, source, untilMs });
    }
    const contacts = [...this.registrations.keys()].map(
      (uri) => `Contact: <${uri}>;expires=${this.grantedSeconds}`,
    );
    return [200, ...contacts, ...this.registerHeaders];
  }
}
