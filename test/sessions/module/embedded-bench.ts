import assert from 'node:assert/strict';
import { Counters } from '../../../src/base/counters.ts';
import {
  HeaderBlock,
  type HeaderList,
  type RequestHead,
  type RequestReceiver,
  type ResetCode,
  type ResponseHead,
  type ResponseReceiver,
} from '../../../src/protocol/http/index.ts';
import { EmbeddedApplicationHost } from '../../../src/host/io/application/embedded.ts';
import type { CreateApplication } from '../../../src/sessions/module/interface.ts';
import type { Envelope } from '../../../src/cluster/routing/envelope.ts';
import { ownLevel } from '../../../src/cluster/features.ts';
import { KeyDeriver } from '../../../src/cluster/routing/routing-key.ts';
import { Stamper } from '../../../src/cluster/routing/stamp.ts';
import { parseSipMessage, type SipMessage } from '../../../src/protocol/sip/index.ts';
import { LocalSessions } from '../../support/local-sessions.ts';

export const envelope: Envelope = {
  keyDigest: 'AAAAAAAAAAAAAAAAAAAAAA',
  instance: 'a',
  reason: 'fallback',
  ringVersion: '1',
  ingressPeer: 'a',
  hop: 0,
  transaction: '',
  clientAddress: '192.0.2.1',
};

/** Time that moves only when it is told to, for the host and for modules. */
export class VirtualTime {
  #now: number;
  readonly #timers = new Set<{ at: number; callback: () => void }>();

  constructor(start = 0) {
    this.#now = start;
  }

  get pending(): number {
    return this.#timers.size;
  }

  now(): number {
    return this.#now;
  }

  schedule(at: number, callback: () => void): () => void {
    const timer = { at, callback };
    this.#timers.add(timer);
    return () => {
      this.#timers.delete(timer);
    };
  }

  /** Lets time pass without running any timer, as a computation does. */
  work(ms: number): void {
    this.#now += ms;
  }

  advance(ms: number): void {
    const end = this.#now + ms;
    for (;;) {
      const due = [...this.#timers]
        .filter(({ at }) => at <= end)
        .toSorted((a, b) => a.at - b.at)[0];
      if (due === undefined) {
        this.#now = end;
        return;
      }
      this.#timers.delete(due);
      this.#now = Math.max(this.#now, due.at);
      due.callback();
    }
  }
}

export interface SipRequestParts {
  readonly user?: string;
  readonly requestUri?: string;
  readonly branch?: string;
  readonly callId?: string;
  readonly fromTag?: string;
  readonly toTag?: string | undefined;
  readonly cseq?: number;
  readonly headers?: readonly string[];
  readonly body?: string;
}

let branches = 0;

/** Of the latest request that had none given. */
export function latestBranch(): string {
  return `z9hG4bK${branches}`;
}

/** A request as the ingress peer hands it on: its own Via on top, then the client's. */
export function sipRequest(method: string, parts: SipRequestParts = {}): Buffer {
  const { user = '42', callId = 'call@client', fromTag = 'caller', cseq = 1, body = '' } = parts;
  const { requestUri = `sip:${user}@cluster.example.com:5060` } = parts;
  const branch = parts.branch ?? `z9hG4bK${++branches}`;
  return Buffer.from(
    [
      `${method} ${requestUri} SIP/2.0`,
      `Via: SIP/2.0/UDP cluster.example.com:5060;branch=${branch};peer=a`,
      'v: SIP/2.0/UDP 198.51.100.7:5070;branch=z9hG4bKclient;received=198.51.100.7, SIP/2.0/TCP inner',
      'Record-Route: <sip:cluster.example.com;lr;bekey=k>',
      `From: "Ann \\"A\\"" <sip:ann@example.com>;tag=${fromTag}`,
      `To: <sip:${user}@example.com>${parts.toTag === undefined ? '' : `;tag=${parts.toTag}`}`,
      `Call-ID: ${callId}`,
      `CSeq: ${cseq} ${method}`,
      ...(parts.headers ?? []),
      `Content-Length: ${Buffer.byteLength(body)}`,
      '',
      body,
    ].join('\r\n'),
  );
}

/** What the client side of one HTTP exchange saw. */
export class HttpClient implements ResponseReceiver {
  readonly heads: ResponseHead[] = [];
  readonly chunks: Buffer[] = [];
  readonly calls: string[] = [];
  resetCode: ResetCode | undefined;
  onData: (() => void) | undefined;
  #settle: (() => void) | undefined;
  /** Ends with the response or its reset. */
  readonly over: Promise<void>;

  constructor() {
    this.over = new Promise((resolve) => {
      this.#settle = resolve;
    });
  }

  get status(): number | undefined {
    return this.heads.at(-1)?.status;
  }

  get text(): string {
    return Buffer.concat(this.chunks).toString();
  }

  header(name: string): string | undefined {
    return this.heads.at(-1)?.headers.get(name.toLowerCase());
  }

  head(head: ResponseHead): void {
    this.calls.push('head');
    this.heads.push(head);
  }

  data(chunk: Uint8Array): void {
    this.calls.push('data');
    // Like a real receiver, this one keeps the bytes without copying them.
    this.chunks.push(Buffer.from(chunk.buffer, chunk.byteOffset, chunk.length));
    this.onData?.();
  }

  end(trailers: HeaderList): void {
    assert.deepEqual(trailers, []);
    this.calls.push('end');
    this.#settle?.();
  }

  reset(code: ResetCode): void {
    this.calls.push('reset');
    this.resetCode = code;
    this.#settle?.();
  }

  pause(): void {
    this.calls.push('pause');
  }

  resume(): void {
    this.calls.push('resume');
  }
}

/** A host on virtual time whose responses are collected. */
export class HostBench {
  readonly time: VirtualTime = new VirtualTime();
  readonly counters: Counters = new Counters();
  readonly logs: string[] = [];
  readonly bytes: Buffer[] = [];
  /** Requests of the module. */
  readonly sent: Buffer[] = [];
  readonly sessions: LocalSessions = new LocalSessions();
  readonly host: EmbeddedApplicationHost;

  constructor(module: string | CreateApplication) {
    let tags = 0;
    this.host = new EmbeddedApplicationHost({
      instance: 'a',
      audio: { address: '127.0.0.1', listenAddress: '127.0.0.1', portMin: 22_000, portMax: 25_999 },
      module,
      counters: this.counters,
      log: (level, message) => this.logs.push(`${level}: ${message}`),
      clock: this.time,
      schedule: (at, callback) => this.time.schedule(at, callback),
      newTag: () => `host${++tags}`,
      sessions: this.sessions,
      view: () => ({ level: ownLevel }),
      keys: () => new KeyDeriver(undefined),
      stamper: new Stamper([{ id: 'k1', secret: Buffer.alloc(16) }]),
      unixMs: () => this.unixMs(),
      outlet: {
        sipResponse: (message) => this.bytes.push(message),
        sipRequest: (message) => this.sent.push(message),
        publicAddress: () => 'cluster.example.com:5060',
      },
    });
  }

  unixMs(): number {
    return 1_700_000_000_000 + this.time.now();
  }

  deliver(message: Buffer): boolean {
    return this.host.deliverSip(message, envelope);
  }

  /** Delivers a request and gives what has been answered since the last call. */
  send(method: string, parts: SipRequestParts = {}): SipMessage[] {
    assert.equal(this.deliver(sipRequest(method, parts)), true);
    return this.responses();
  }

  advance(ms: number): SipMessage[] {
    this.time.advance(ms);
    return this.responses();
  }

  responses(): SipMessage[] {
    return this.bytes.splice(0).map((bytes) => {
      const parsed = parseSipMessage(bytes);
      assert.ok(parsed.ok);
      return parsed.message;
    });
  }

  /** Begins an exchange; the body is the caller's to send. */
  open(
    method: string,
    target: string,
    headers: HeaderList = [],
    keyDigest: string = envelope.keyDigest,
  ): { client: HttpClient; sender: RequestReceiver } {
    const client = new HttpClient();
    const reason = keyDigest === '' ? 'round-robin' : 'rule';
    const request: RequestHead = {
      method,
      target,
      headers: HeaderBlock.of(headers),
      framing: { kind: 'none' },
    };
    const clientAddress = request.headers.get('x-forwarded-for') ?? '192.0.2.1';
    return {
      client,
      sender: this.host.serveHttp(request, { keyDigest, reason, clientAddress }, client),
    };
  }

  /** A whole exchange without request body. */
  async fetch(
    target: string,
    headers: HeaderList = [],
    method = 'GET',
    keyDigest: string = envelope.keyDigest,
  ): Promise<HttpClient> {
    const { client, sender } = this.open(method, target, headers, keyDigest);
    sender.end([]);
    await client.over;
    return client;
  }
}

export function statuses(messages: readonly SipMessage[]): number[] {
  return messages.map(({ status }) => status);
}
