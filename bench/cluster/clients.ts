/** The phones, browsers and SIP servers around three peers. Like a sprayer, the clients send each request to the next peer. */
import { createSocket } from 'node:dgram';
import { Agent, get } from 'node:http';
import { setTimeout as delay } from 'node:timers/promises';
import { inDialog, invite, sipLabel, sipOk } from '../instructions/messages.ts';
import type { SipPorts } from '../ports.ts';
import { ingressPorts } from './site.ts';

const host = '127.0.0.1';
const callMs = 1_000;
const responseTimeoutMs = 5_000;
const userCount = 1_000;
const connectionsPerPeer = 16;

export class Clients {
  readonly #ports: SipPorts;
  readonly #ingress: readonly number[];
  readonly #phone = createSocket({ type: 'udp4', recvBufferSize: 1_048_576 });
  readonly #agent = new Agent({ keepAlive: true, maxSockets: connectionsPerPeer });
  /** The open SIP transactions, by the label of the 200 that ends them. */
  readonly #pending = new Map<string, (response: string) => void>();
  #requests = 0;

  constructor(ports: SipPorts) {
    this.#ports = ports;
    this.#ingress = ingressPorts(ports);
    this.#phone.bind(ports.caller, host).on('message', (bytes) => {
      const response = bytes.toString('latin1');
      this.#pending.get(sipLabel(response))?.(response);
    });
    for (const port of ports.callees) startServer(port);
  }

  /**
   * Places a call and hangs up. Resolves with whether both succeeded.
   * @param hasRoute false for a phone that ignores Record-Route, as SIPp's built-in scenario does
   */
  async call(hasRoute: boolean): Promise<boolean> {
    const { caller: callerPort, subject: proxyPort } = this.#ports;
    const id = this.#requests.toString(16).padStart(8, '0');
    const dialog = { callId: `${id}@${host}`, fromTag: id, callerPort, proxyPort };
    const response = await this.#transact(invite(dialog));
    if (response === undefined) return false;
    const answer = hasRoute ? response : withoutRoute(response, proxyPort);
    this.#phone.send(inDialog(dialog, 'ACK', answer), this.#nextPort(), host);
    await delay(callMs);
    return (await this.#transact(inDialog(dialog, 'BYE', answer))) !== undefined;
  }

  /** Makes the module write to a session. Resolves with whether it responded 200. */
  write(): Promise<boolean> {
    const path = `/count?user=user${this.#requests % userCount}`;
    const target = { host, port: this.#nextPort(), path };
    return new Promise((resolve) => {
      const request = get({ ...target, agent: this.#agent, timeout: responseTimeoutMs });
      request.on('response', (response) => resolve(response.resume().statusCode === 200));
      request.on('timeout', () => request.destroy());
      request.on('error', () => resolve(false));
    });
  }

  #nextPort(): number {
    return this.#ingress[this.#requests++ % this.#ingress.length]!;
  }

  #transact(request: string): Promise<string | undefined> {
    const label = sipLabel(request).replace(/^\w+/, '200');
    return new Promise((resolve) => {
      const end = (response?: string): void => {
        clearTimeout(timer);
        this.#pending.delete(label);
        resolve(response);
      };
      const timer = setTimeout(end, responseTimeoutMs);
      this.#pending.set(label, end);
      this.#phone.send(request, this.#nextPort(), host);
    });
  }
}

function withoutRoute(response: string, proxyPort: number): string {
  return response
    .replaceAll(/^Record-Route: .*\r\n/gm, '')
    .replace(/^Contact: .*/m, `Contact: <sip:service@${host}:${proxyPort}>`);
}

function startServer(port: number): void {
  const socket = createSocket('udp4').bind(port, host);
  socket.on('message', (bytes, source) => {
    const request = bytes.toString('latin1');
    if (/^(INVITE|BYE|OPTIONS) /.test(request))
      socket.send(sipOk(request, port), source.port, host);
  });
}
