import { createSocket } from 'node:dgram';
import { header, headers, responseTo, serialize, uriOf } from './sip-text.ts';
import { callMsMax, ringMs } from './times.ts';

/** A SIP server on UDP with one worker, which serves requests in the order of their arrival. */
export class SipServer {
  /** The time that each request takes. A large value overloads the server. */
  serviceMs = 0;
  readonly #port: number;
  readonly #socket = createSocket('udp4');
  readonly #calls = new Map<string, { invite: string; status: number; timer: NodeJS.Timeout }>();
  #busyUntilMs = 0;

  constructor(port: number) {
    this.#port = port;
    this.#socket.bind(port, '127.0.0.1').on('message', (bytes, from) => {
      const request = bytes.toString('latin1');
      if (request.startsWith('SIP/')) return;
      const nowMs = performance.now();
      this.#busyUntilMs = Math.max(this.#busyUntilMs, nowMs) + this.serviceMs;
      setTimeout(() => this.#serve(request, from.port), this.#busyUntilMs - nowMs);
    });
  }

  #serve(request: string, peerPort: number): void {
    const method = request.slice(0, request.indexOf(' '));
    const callId = header(request, 'Call-ID');
    const call = this.#calls.get(callId);
    if (method === 'ACK') return;
    if (method === 'INVITE') {
      if (call === undefined) this.#ring(request, peerPort);
      else this.#respond(request, call.status, peerPort);
      return;
    }
    this.#respond(request, 200, peerPort);
    if (call === undefined) return;
    if (method === 'CANCEL' && call.status !== 180) return;
    if (method === 'CANCEL') this.#respond(call.invite, 487, peerPort);
    clearTimeout(call.timer);
    this.#calls.delete(callId);
  }

  #ring(invite: string, peerPort: number): void {
    const callId = header(invite, 'Call-ID');
    const hangUp = (): void => {
      this.#calls.delete(callId);
      this.#socket.send(this.#bye(invite), peerPort, '127.0.0.1');
    };
    const answer = (): void => {
      this.#respond(invite, 200, peerPort);
      this.#calls.set(callId, { invite, status: 200, timer: setTimeout(hangUp, callMsMax) });
    };
    this.#respond(invite, 180, peerPort);
    this.#calls.set(callId, { invite, status: 180, timer: setTimeout(answer, ringMs) });
  }

  #respond(request: string, status: number, peerPort: number): void {
    const contact = request.startsWith('REGISTER')
      ? header(request, 'Contact')
      : `<sip:server@127.0.0.1:${this.#port}>`;
    this.#socket.send(responseTo(request, status, [`Contact: ${contact}`]), peerPort, '127.0.0.1');
  }

  #bye(invite: string): string {
    const callId = header(invite, 'Call-ID');
    return serialize([
      `BYE ${uriOf(header(invite, 'Contact'))} SIP/2.0`,
      `Via: SIP/2.0/UDP 127.0.0.1:${this.#port};branch=z9hG4bK-server-${callId};rport`,
      'Max-Forwards: 70',
      ...headers(invite, 'Record-Route').map((route) => `Route: ${route}`),
      `From: ${header(invite, 'To')};tag=callee`,
      `To: ${header(invite, 'From')}`,
      `Call-ID: ${callId}`,
      'CSeq: 1 BYE',
    ]);
  }
}
