import { formatHostPort } from '../../../base/network.ts';
import { callName, dialogOf, inviteOf } from '../../../cluster/calls/call-names.ts';
import { qualityOf } from '../../../proxy/media/quality.ts';
import type { Found } from '../../../proxy/media/queries.ts';
import type { Located } from '../../../cluster/routing/locate.ts';
import {
  hash64,
  parseNameAddress,
  type Rejection,
  type SipMessage,
} from '../../../protocol/sip/index.ts';
import type { SipEvents } from '../../../proxy/sip-proxy/events.ts';
import type { SipRequest } from '../../../proxy/sip-proxy/request.ts';
import { scriptDecision } from '../script-decision.ts';
import { reasonOfEnding, reasonOfRejection, reasonOfResponse } from '../stated-reason.ts';
import { concernsCall } from './call-record.ts';
import { clipped, shownUri } from './line.ts';
import type { Facts, Report, SeenRepair, SeenResponse } from './report.ts';

export interface SipObserverParts {
  /** The name of this peer. */
  readonly peer: string;
  readonly unixMs: () => number;
  /** Takes the reports for the access log; undefined if that log is off. */
  readonly access: ((report: Report) => void) | undefined;
  /** Takes the reports for the call records; undefined if they are off. */
  readonly calls: ((report: Report) => void) | undefined;
}

/** Turns what the SIP pipeline sees into reports. Only the fields that are read here can ever reach a log. */
export class SipObserver implements Partial<SipEvents> {
  readonly #parts: SipObserverParts;

  constructor(parts: SipObserverParts) {
    this.#parts = parts;
  }

  received({ message, arrival, sender, trunk, isStandIn }: SipRequest): void {
    if (!this.#isWanted(message)) return;
    const { address, port, transport } = arrival;
    const request = {
      atMs: this.#parts.unixMs(),
      peer: this.#parts.peer,
      callId: clipped(message.header('call-id') ?? ''),
      from: addressIn(message, 'from'),
      to: addressIn(message, 'to'),
      uri: shownUri(message.requestUri),
      source: formatHostPort(address, port),
      transport,
      isStandIn,
      trunk: trunk?.name,
      sender,
      party: hash64(message.fromTag ?? ''),
      dialog: message.toTag === undefined ? undefined : dialogOf(message),
      vias: message.headers('via').length,
      endReason: reasonOfEnding(message),
    };
    this.#report(message, { request });
  }

  trunkIdentified({ message, trunk }: SipRequest): void {
    this.#report(message, { login: trunk?.name });
  }

  delivering(request: SipRequest, { reason }: Located, instance: string): void {
    // The further copies of a CANCEL are no attempts, and their instances do not have the call.
    if (request.isFurtherCopy) return;
    const { message, media, attempt } = request;
    const route = { atMs: this.#parts.unixMs(), instance, reason, engine: media?.engine };
    const routes = [attempt === '' ? route : { ...route, isFailover: true as const }];
    this.#report(message, { routes, script: this.#decisionOf(request) });
  }

  sent(request: SipRequest, destination: string, trunk: string | undefined): void {
    const { message, media } = request;
    this.#report(message, {
      routes: [{ atMs: this.#parts.unixMs(), destination, trunk, engine: media?.engine }],
      script: this.#decisionOf(request),
    });
  }

  mediaEnded(bye: SipMessage, found: Found): void {
    if (this.#parts.calls === undefined) return;
    const atMs = this.#parts.unixMs();
    const session = { atMs, id: found.session.id, engine: found.engine.name };
    this.#report(bye, { sessions: [{ ...session, ...qualityOf(found, atMs) }] });
  }

  /** @param call the {@link callName} of the Call-ID */
  repaired(call: string, repair: SeenRepair): void {
    this.#parts.calls?.({ call, id: 'repairs', method: '', cseq: 0, repairs: [repair] });
  }

  dropped({ message }: SipRequest, dropCause: string): void {
    this.#report(message, { dropCause });
  }

  rejected(request: SipRequest, rejection: Rejection): void {
    const script = this.#decisionOf(request, rejection);
    this.#report(request.message, { responses: [this.#ownResponse(rejection)], script });
  }

  failed(request: SipMessage, rejection: Rejection): void {
    this.#report(request, { responses: [this.#ownResponse(rejection)] });
  }

  failedOver({ message }: SipRequest, response: SipMessage, from: string | undefined): void {
    const failover = { atMs: this.#parts.unixMs(), from, status: response.status };
    this.#report(message, { failovers: [{ ...failover, stated: reasonOfResponse(response) }] });
  }

  /** Observes a message of an instance, to learn which of the instances that were tried has answered a call. */
  sentBy(instance: string, message: SipMessage): void {
    const isAnswer = message.status >= 200 && message.status < 300;
    if (isAnswer && message.cseqMethod === 'INVITE')
      this.#report(message, { answeredBy: instance });
  }

  /** Observes a response that is returned to the sender of its request. A response that causes a failover is not. */
  responded(response: SipMessage): void {
    if (!this.#isWanted(response)) return;
    const { status } = response;
    const atMs = this.#parts.unixMs();
    if (status >= 200) {
      const seen = { atMs, status, dialog: dialogOf(response) };
      const responses = [status < 300 ? seen : { ...seen, stated: reasonOfResponse(response) }];
      this.#report(response, { responses });
    } else if (response.cseqMethod === 'INVITE')
      this.#report(response, { isProceeding: true, ringingMs: status > 100 ? atMs : undefined });
  }

  #ownResponse(rejection: Rejection): SeenResponse {
    const { status, cause } = rejection;
    const seen = { atMs: this.#parts.unixMs(), status, dialog: '', cause };
    return status < 300 ? seen : { ...seen, stated: reasonOfRejection(rejection) };
  }

  #decisionOf(request: SipRequest, rejection?: Rejection): string | undefined {
    return this.#parts.access && scriptDecision(request, rejection);
  }

  /** An ACK is left out, because it gets no response and has no outcome. */
  #isWanted(message: SipMessage): boolean {
    const method = methodOf(message);
    return this.#parts.access === undefined ? concernsCall(method) : method !== 'ACK';
  }

  #report(message: SipMessage, facts: Facts): void {
    if (!this.#isWanted(message)) return;
    const { access, calls } = this.#parts;
    const method = clipped(methodOf(message));
    const cseq = message.cseqNumber;
    const id = `${method} ${cseq} ${inviteOf(message)}`;
    const report = { call: callName(message.callId), id, method, cseq, ...facts };
    access?.(report);
    if (concernsCall(method)) calls?.(report);
  }
}

function methodOf(message: SipMessage): string {
  return message.isRequest ? message.method : message.cseqMethod;
}

function addressIn(message: SipMessage, header: 'from' | 'to'): string {
  return shownUri(parseNameAddress(message.header(header) ?? '')?.uri ?? '');
}
