import assert from 'node:assert/strict';
import { HeaderBlock } from '../../../src/protocol/http/index.ts';
import { parseSipMessage, type SipMessage } from '../../../src/protocol/sip/index.ts';
import { publicAddress } from '../../../src/testing/configs.ts';
import type { SimulatedCluster } from '../../../src/testing/simulated-cluster.ts';
import { VirtualTime } from '../../../src/testing/virtual-time.ts';
import type { Page, WebEntry } from '../../../src/testing/web-entry.ts';
import { httpClient, httpRequest } from '../../support/http-journeys.ts';
import { rulesOf } from '../tenants.ts';

/** A room is named by a path below `/rooms/`, or by the SIP header `Room`. No other request has a routing key. */
export const roomRules = rulesOf(`<user-centric-rules>
  <sip-rules><header name="Room" return="request.Room"><exist/></header></sip-rules>
  <http-rules><request-uri><match>^/rooms/([^/?]+)</match></request-uri></http-rules>
</user-centric-rules>`);

/** Each pair has one digest in a named pool. They were found by counting up. */
export const collidingKeys = [
  ['user-14875136', 'user-20304664'],
  ['4915113393653', '4915150745239'],
] as const;

/** The sections of a rule file that send all requests to the pool `accounts`. */
export const toAccounts = `<sip-pools><request-uri return="constant.accounts"><match>.</match></request-uri></sip-pools>
  <http-pools><request-uri return="constant.accounts"><match>^/</match></request-uri></http-pools>`;

export type Jar = Map<string, string>;

export interface SipText {
  readonly method: string;
  readonly callId: string;
  readonly uri?: string;
  readonly to?: string;
  readonly toName?: string;
  readonly toTag?: string | undefined;
  readonly headers?: readonly string[];
}

const phoneAddress = '198.51.100.7:5062';

/** Browsers and a phone that write their requests as they like. All browsers share one address and port, as behind a proxy. */
export class Clients {
  readonly time: VirtualTime;
  /** The requests that the phone has received. */
  readonly requests: SipMessage[] = [];
  readonly #cluster: SimulatedCluster<{ readonly web: WebEntry }>;
  readonly #responses: SipMessage[] = [];
  #sent = 0;

  constructor(cluster: SimulatedCluster<{ readonly web: WebEntry }>) {
    this.#cluster = cluster;
    this.time = new VirtualTime(cluster.clock);
    cluster.network.attach(phoneAddress, {
      name: 'phone',
      isListening: () => true,
      receive: (bytes) => {
        const parsed = parseSipMessage(bytes);
        assert.ok(parsed.ok);
        (parsed.message.isRequest ? this.requests : this.#responses).push(parsed.message);
      },
    });
  }

  /** Sends a request through the next peer, and keeps the cookies of its response in the jar. One with a body is a POST. */
  async http(jar: Jar, target: string, headers = '', body: string | Buffer = '') {
    const { running } = this.#cluster;
    const peer = running[this.#sent++ % running.length]!;
    const cookies = [...jar].map((pair) => pair.join('=')).join('; ');
    const length = body === '' ? '' : `Content-Length: ${Buffer.byteLength(body)}\r\n`;
    const lines = headers + length + (cookies && `Cookie: ${cookies}\r\n`);
    const request = httpRequest(target, lines, body === '' ? 'GET' : 'POST');
    const pages: (Page | undefined)[] = [];
    const visit = { request, remote: httpClient, body: Buffer.from(body) };
    peer.run(() => peer.application.web.enter({ ...visit, answered: (it) => pages.push(it) }));
    await this.time.until(() => pages.length > 0, 20_000);
    const page = pages[0] ?? assert.fail(`no response to ${target}`);
    const fields = HeaderBlock.of(page.headers);
    for (const field of fields.all('set-cookie')) {
      const [, name, value] = /^([^=]+)=([^;]*)/.exec(field)!;
      jar.set(name!, value!);
    }
    return { status: page.status, fields, text: page.body.toString() };
  }

  /** Sends a request, and returns its final response. The phone acknowledges nothing by itself. */
  async sip(text: SipText): Promise<SipMessage> {
    const sequence = this.send(text);
    const isFinal = (it: SipMessage) => it.cseqNumber === sequence && it.status >= 200;
    await this.time.until(() => this.#responses.some(isFinal), 5_000);
    return this.#responses.find(isFinal) ?? assert.fail(`no response to ${JSON.stringify(text)}`);
  }

  send(text: SipText, sequence = ++this.#sent): number {
    const { method, callId, uri = 'sip:service@example.com', toTag, headers = [] } = text;
    const lines = [
      `${method} ${uri} SIP/2.0`,
      `Via: SIP/2.0/UDP ${phoneAddress};branch=z9hG4bK${method}${sequence}`,
      'Max-Forwards: 70',
      'From: <sip:phone@example.com>;tag=phone',
      `To: ${text.toName ? `"${text.toName}" ` : ''}<${text.to ?? 'sip:service@example.com'}>${toTag === undefined ? '' : `;tag=${toTag}`}`,
      `Call-ID: ${callId}`,
      `CSeq: ${sequence} ${method}`,
      `Contact: <sip:phone@${phoneAddress}>`,
      ...headers,
      'Content-Length: 0\r\n\r\n',
    ];
    this.#cluster.network.send(
      phoneAddress,
      publicAddress,
      Buffer.from(lines.join('\r\n')),
      'phone',
    );
    return sequence;
  }

  /** Places a call, and returns what a request in its dialog must have. */
  async call(callId: string, headers: readonly string[] = [], more: Partial<SipText> = {}) {
    const answer = await this.sip({ method: 'INVITE', callId, headers, ...more });
    assert.equal(answer.status, 200);
    const routes = answer.headers('record-route').map((it) => `Route: ${it}`);
    const dialog = { callId, toTag: answer.toTag, headers: routes.toReversed() };
    this.send({ ...dialog, method: 'ACK' }, answer.cseqNumber);
    await this.time.run(100);
    return { answer, dialog };
  }

  async crash(name: string): Promise<void> {
    this.#cluster.kill(name, 'process', 500);
    await this.time.run(5_000);
  }
}

/** Gives a browser the sticky cookies of another one, which are no secret, or only one of them. */
export function copyStamps(from: Jar, to: Jar, names = ['BEKEY', 'BEROUTE']): void {
  to.delete('BEKEY');
  for (const name of names) if (from.has(name)) to.set(name, from.get(name)!);
}
