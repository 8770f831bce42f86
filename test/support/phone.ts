import { createHash, randomBytes } from 'node:crypto';
import { buildResponse, parseSipMessage, type SipMessage } from '../../src/protocol/sip/index.ts';
import type { Line } from './phone-lines.ts';

export interface PhoneOptions {
  readonly user: string;
  readonly domain: string;
  readonly password: string;
  readonly line: Line;
  /** The body of its INVITEs and of its answers to INVITEs. */
  readonly sdp?: string;
  /** Further headers of its registration. */
  readonly headers?: readonly string[];
}

/** Its own side of a call. */
interface Dialog {
  readonly callId: string;
  readonly local: string;
  readonly remote: string;
  /** Request-URI of the next request. */
  readonly target: string;
  readonly routes: readonly string[];
  cseq: number;
}

/** Longest wait for a message. */
const patienceMs = 60_000;
/** What has no answer is sent again so often; RFC 3261 section 17.1 lets the interval grow. */
const repeatMs = 500;

/** A minimal phone: it registers with a password, calls, answers each call, and hangs up. */
export class Phone {
  /** If false, the phone rings until the call is cancelled. */
  isAnswering = true;
  readonly #options: PhoneOptions;
  /** By branch for final responses, by Call-ID and To tag for a 180, and by Call-ID and method for requests. */
  readonly #awaited = new Map<string, PromiseWithResolvers<SipMessage>>();
  readonly #dialogs = new Map<string, Dialog>();
  readonly #ringing = new Map<string, SipMessage>();
  readonly #remoteSdp = new Map<string, string>();
  /** All its REGISTER requests have one Call-ID (RFC 3261 section 10.2.4). */
  #registration: Dialog | undefined;

  constructor(options: PhoneOptions) {
    this.#options = options;
    options.line.receive = (bytes) => {
      const parsed = parseSipMessage(bytes);
      if (parsed.ok) this.#take(parsed.message);
    };
  }

  /** Whether this phone has placed or answered a call. */
  hasCall(callId: string): boolean {
    return this.#dialogs.has(callId);
  }

  /** Returns the session description that this phone received in a call. */
  remoteSdp(callId: string): string {
    return this.#remoteSdp.get(callId) ?? '';
  }

  get user(): string {
    return this.#options.user;
  }

  /** Gives the final status. */
  async register(): Promise<number> {
    const { user, domain, headers = [] } = this.#options;
    const self = `<sip:${user}@${domain}>`;
    const dialog = (this.#registration ??= { ...this.#newDialog(self), target: `sip:${domain}` });
    const { status } = await this.#request('REGISTER', dialog, ['Expires: 600', ...headers]);
    dialog.cseq++;
    return status;
  }

  /** Calls a user until the answer, and gives the Call-ID. */
  async call(user: string): Promise<string> {
    const target = `sip:${user}@${this.#options.domain}`;
    const first = { ...this.#newDialog(`<${target}>`), target };
    const answer = await this.#request('INVITE', first);
    if (answer.status !== 200) throw new Error(`${user} could not be called: ${answer.status}`);
    const dialog = {
      ...first,
      remote: answer.header('to') ?? '',
      target: uriOf(answer.header('contact')),
      routes: answer.headers('record-route').toReversed(),
    };
    this.#dialogs.set(first.callId, dialog);
    this.#remoteSdp.set(first.callId, bodyOf(answer));
    this.#write(this.#message('ACK', dialog, newBranch()));
    return first.callId;
  }

  /** Gives the final status. */
  hangUp(callId: string): Promise<number> {
    return this.send('BYE', callId);
  }

  /** Sends a request in a call, and returns its final status. */
  async send(method: string, callId: string): Promise<number> {
    const dialog = this.#dialogs.get(callId);
    if (dialog === undefined) throw new Error(`${this.#options.user} has no call ${callId}`);
    dialog.cseq++;
    const { status } = await this.#request(method, dialog);
    if (method === 'INVITE' && status < 300) this.#write(this.#message('ACK', dialog, newBranch()));
    return status;
  }

  /** Sends an INVITE with a To tag although no such call exists, and returns its final status. */
  async inventCall(target: string, route: string): Promise<number> {
    const dialog = { ...this.#newDialog(`<${target}>;tag=invented`), target, routes: [route] };
    return (await this.#request('INVITE', dialog)).status;
  }

  /** Settles when a request of a call has come, now or before. */
  async hear(method: string, callId: string): Promise<void> {
    await this.#wait(`${method} ${callId}`);
  }

  /** Waits until this phone has received another phone's 180 in a call that it has placed. */
  async hearRinging(callee: Phone, callId: string): Promise<void> {
    await this.#wait(`180 ${callId} ${callee.user}`);
  }

  #newDialog(remote: string): Omit<Dialog, 'target'> {
    const { user, domain } = this.#options;
    const local = `<sip:${user}@${domain}>;tag=${randomBytes(4).toString('hex')}`;
    return { callId: randomBytes(8).toString('hex'), local, remote, routes: [], cseq: 1 };
  }

  #take(message: SipMessage): void {
    if (!message.isRequest) {
      if (message.status >= 200) this.#awaitedAt(branchOf(message)).resolve(message);
      else if (message.status === 180)
        this.#awaitedAt(`180 ${message.callId} ${message.toTag ?? ''}`).resolve(message);
      return;
    }
    const { callId, method } = message;
    if (method === 'INVITE') this.#invited(message);
    else if (message.cseqNumber === 0) this.#respond(message, this.hasCall(callId) ? 500 : 481);
    else if (method !== 'ACK') this.#respond(message, 200);
    const cancelled = method === 'CANCEL' ? this.#ringing.get(callId) : undefined;
    if (cancelled !== undefined) this.#respond(cancelled, 487);
    this.#awaitedAt(`${method} ${callId}`).resolve(message);
  }

  #invited(invite: SipMessage): void {
    if (invite.toTag !== undefined) this.#respond(invite, 200, this.#options.sdp);
    else if (!this.isAnswering) {
      this.#ringing.set(invite.callId, invite);
      this.#respond(invite, 180);
      this.#awaitedAt('ring').resolve(invite);
    } else this.answer(invite);
  }

  /** Waits until the phone rings for the first time, and returns that INVITE. */
  rings(): Promise<SipMessage> {
    return this.#wait('ring');
  }

  answer(invite: SipMessage): void {
    this.#dialogs.set(invite.callId, calledDialog(invite, this.#options.user));
    this.#remoteSdp.set(invite.callId, bodyOf(invite));
    this.#respond(invite, 200, this.#options.sdp);
  }

  #respond(request: SipMessage, status: number, sdp = ''): void {
    const headers: [string, string][] = [['Contact', this.#contact()]];
    if (sdp !== '') headers.push(['Content-Type', 'application/sdp']);
    const parts = { status, toTag: this.#options.user, headers, body: Buffer.from(sdp) };
    this.#write(buildResponse(request, parts));
  }

  /** Sends a request, once more with the password where that is asked for. */
  async #request(
    method: string,
    dialog: Dialog,
    headers: readonly string[] = [],
    challenges = 0,
  ): Promise<SipMessage> {
    const branch = newBranch();
    const message = this.#message(method, dialog, branch, headers);
    this.#write(message);
    const again = setInterval(() => {
      if (this.#options.line.needsRetransmission()) this.#write(message);
    }, repeatMs);
    const answer = await this.#wait(branch).finally(() => {
      clearInterval(again);
    });
    if (method === 'INVITE' && answer.status >= 300)
      this.#write(this.#message('ACK', { ...dialog, remote: answer.header('to') ?? '' }, branch));
    const isAsked = answer.status === 401 || answer.status === 407;
    const others = headers.filter((header) => !header.includes('Digest'));
    // A server that has not issued the nonce rejects it as stale, and a phone then tries again (RFC 2617 section 3.2.1).
    const isStale = /stale=true/iu.test(answer.header('www-authenticate') ?? '');
    if (!isAsked || challenges >= (isStale ? 2 : 1)) return answer;
    dialog.cseq++;
    const proof = this.#proof(method, dialog, answer);
    return this.#request(method, dialog, [...others, proof], challenges + 1);
  }

  /** RFC 2617 without `qop`. */
  #proof(method: string, { target }: Dialog, answer: SipMessage): string {
    const { user, password } = this.#options;
    const isProxy = answer.status === 407;
    const challenge = answer.header(isProxy ? 'proxy-authenticate' : 'www-authenticate') ?? '';
    const [realm = '', nonce = ''] = ['realm', 'nonce'].map(
      (name) => new RegExp(`${name}="([^"]*)"`).exec(challenge)?.[1],
    );
    const secret = md5(`${user}:${realm}:${password}`);
    const response = md5(`${secret}:${nonce}:${md5(`${method}:${target}`)}`);
    return (
      `${isProxy ? 'Proxy-Authorization' : 'Authorization'}: Digest username="${user}", ` +
      `realm="${realm}", nonce="${nonce}", uri="${target}", response="${response}"`
    );
  }

  #message(
    method: string,
    { callId, local, remote, target, routes, cseq }: Dialog,
    branch: string,
    headers: readonly string[] = [],
  ): Buffer {
    const { transport, own } = this.#options.line;
    const body = method === 'INVITE' ? (this.#options.sdp ?? '') : '';
    const lines = [
      `${method} ${target} SIP/2.0`,
      `Via: SIP/2.0/${transport} ${own};branch=${branch};rport`,
      'Max-Forwards: 70',
      ...routes.map((route) => `Route: ${route}`),
      `From: ${local}`,
      `To: ${remote}`,
      `Call-ID: ${callId}`,
      `CSeq: ${cseq} ${method}`,
      `Contact: ${this.#contact()}`,
      ...headers,
      ...(body === '' ? [] : ['Content-Type: application/sdp']),
      `Content-Length: ${body.length}`,
    ];
    return Buffer.from(`${lines.join('\r\n')}\r\n\r\n${body}`);
  }

  #write(message: Buffer): void {
    this.#options.line.send(message);
  }

  #contact(): string {
    const { user, line } = this.#options;
    // RFC 7118 section 5.2 uses "ws" for secure WebSockets too.
    const transport = line.transport === 'WSS' ? 'ws' : line.transport.toLowerCase();
    return `<sip:${user}@${line.own};transport=${transport}>`;
  }

  async #wait(key: string): Promise<SipMessage> {
    const { promise, reject } = this.#awaitedAt(key);
    const timer = setTimeout(() => {
      reject(new Error(`${this.#options.user} heard nothing of ${key}`));
    }, patienceMs);
    return promise.finally(() => {
      clearTimeout(timer);
    });
  }

  #awaitedAt(key: string): PromiseWithResolvers<SipMessage> {
    const known = this.#awaited.get(key) ?? Promise.withResolvers<SipMessage>();
    this.#awaited.set(key, known);
    return known;
  }
}

/** The dialog of an INVITE that came in, as the called side sees it. */
function calledDialog(invite: SipMessage, toTag: string): Dialog {
  return {
    callId: invite.callId,
    local: `${invite.header('to') ?? ''};tag=${toTag}`,
    remote: invite.header('from') ?? '',
    target: uriOf(invite.header('contact')),
    routes: invite.headers('record-route'),
    cseq: 1,
  };
}

function bodyOf({ bytes }: SipMessage): string {
  return bytes.toString('latin1', bytes.indexOf('\r\n\r\n') + 4);
}

function uriOf(contact = ''): string {
  return /<([^>]+)>/.exec(contact)?.[1] ?? contact;
}

function branchOf({ topVia }: SipMessage): string {
  return topVia?.branch ?? '';
}

function newBranch(): string {
  return `z9hG4bK${randomBytes(8).toString('hex')}`;
}

function md5(text: string): string {
  return createHash('md5').update(text).digest('hex');
}
