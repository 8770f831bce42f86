/** Implements the public `Call` of `sailring/testing` for both ends of a call. */
import type { Content } from '../sessions/module/interface.ts';
import type { SipMessage } from '../protocol/sip/index.ts';
import type { Sound } from '../audio/interface.ts';
import { Handset } from './audio/handset.ts';
import type { PhoneRtp } from './audio/phone-rtp.ts';
import type { Dialog } from './call-agent.ts';
import type { OutgoingCall } from './call.ts';
import type { IncomingCall } from './incoming-call.ts';
import type {
  Call,
  HearOptions,
  PhoneRequest,
  PhoneResponse,
  ReceivedResponse,
  SayOptions,
  WholeSound,
} from './interface.ts';
import {
  finalResponse,
  receivedResponse,
  requestContent,
  responseMsMax,
  responseParts,
  timeoutResponse,
} from './phone-messages.ts';
import type { UserAgent } from './user-agent.ts';
import type { VirtualTime } from './virtual-time.ts';

/** The parts of a phone that its calls use. */
export interface Line {
  readonly agent: UserAgent;
  readonly time: VirtualTime;
  /** The SDP of a call without RTP. */
  readonly fixedSdp: string;
  /** Returns undefined if the module does not use the audio library. */
  rtpOf(callId: string): PhoneRtp | undefined;
  requestsOf(callId: string): readonly SipMessage[];
  /** Lets a silent phone send its responses to this request. */
  stopIgnoring(request: SipMessage): void;
}

type InDialogRequest = Parameters<Call['send']>[0];

/** The members that the caller's end and the callee's end share. */
abstract class PhoneCall<End extends OutgoingCall | IncomingCall> {
  readonly callId: string;
  protected readonly line: Line;
  protected readonly end: End;
  readonly #handset: Handset;

  constructor(line: Line, end: End) {
    this.callId = end.callId;
    this.line = line;
    this.end = end;
    this.#handset = new Handset({
      time: line.time,
      call: this,
      rtp: () => line.rtpOf(end.callId),
      isOver: () => line.agent.isOver(end.callId),
      nowMs: line.agent.options.clock.now,
    });
  }

  abstract readonly response: ReceivedResponse | undefined;

  get state(): Call['state'] {
    return this.end.state;
  }

  get status(): number | undefined {
    return this.response?.status;
  }

  get reason(): string | undefined {
    return this.response?.reason;
  }

  get requests(): readonly PhoneRequest[] {
    return this.line
      .requestsOf(this.callId)
      .filter(({ method, toTag }) => method !== 'INVITE' || toTag !== undefined);
  }

  async send(request: InDialogRequest): Promise<ReceivedResponse> {
    const { method } = request;
    const { agent, time } = this.line;
    const dialog: Dialog | undefined = this.end.dialog;
    if (dialog === undefined)
      throw new Error(`Cannot send ${method}: the call is ${this.state} and has no dialog`);
    const { headers, body } = requestContent(method, request);
    const parts = agent.partsOf(dialog, method, headers, body);
    const isHangUp = method === 'BYE' && this.state === 'established';
    if (isHangUp) this.end.state = 'ending';
    const response = await finalResponse(time, (answered) => agent.sendIn(dialog, parts, answered));
    if (isHangUp) this.end.state = 'ended';
    return response;
  }

  get heard(): Int16Array {
    return this.#handset.heard;
  }

  async press(keys: string, { via = 'rtp' }: Parameters<Call['press']>[1] = {}): Promise<void> {
    await this.#handset.press(keys, via);
  }

  async say(sound: Sound, options: SayOptions = {}): Promise<void> {
    await this.#handset.say(sound, options);
  }

  async hear(sound: WholeSound, options: HearOptions = {}): Promise<void> {
    await this.#handset.hear(sound, options);
  }

  hasHeard(...args: Parameters<Call['hasHeard']>): boolean {
    return this.#handset.hasHeard(...args);
  }

  async hold(): Promise<ReceivedResponse> {
    return this.#offer(true);
  }

  async resume(): Promise<ReceivedResponse> {
    return this.#offer(false);
  }

  async #offer(isHolding: boolean): Promise<ReceivedResponse> {
    const sdp = this.line.rtpOf(this.callId)?.sdp;
    if (sdp === undefined) {
      const body = this.line.fixedSdp + (isHolding ? 'a=sendonly\r\n' : '');
      return this.send({ method: 'INVITE', body });
    }
    const wasHolding = sdp.isHolding;
    sdp.isHolding = isHolding;
    const response = await this.send({ method: 'INVITE' });
    if (response.status >= 300) sdp.isHolding = wasHolding;
    return response;
  }
}

export class PlacedCall extends PhoneCall<OutgoingCall> implements Call {
  readonly invite = undefined;

  get responses(): readonly ReceivedResponse[] {
    return this.end.responses.map(receivedResponse);
  }

  get response(): ReceivedResponse | undefined {
    if (this.state === 'failed') return timeoutResponse;
    return this.responses.find(({ status }) => status >= 200);
  }

  answer(): void {
    throw new Error('Only the called phone can answer a call');
  }

  respond(): void {
    throw new Error('Only the called phone can respond to a call');
  }

  async hangUp(content: Content = {}): Promise<number> {
    if (this.state === 'established')
      return (await this.send({ ...content, method: 'BYE' })).status;
    this.end.cancel(content.headers);
    const status = (): number | undefined => this.end.statuses('CANCEL')[0];
    await this.line.time.until(() => status() !== undefined, responseMsMax);
    return status() ?? timeoutResponse.status;
  }
}

export class ReceivedCall extends PhoneCall<IncomingCall> implements Call {
  readonly response = undefined;
  readonly responses = [];

  get invite(): PhoneRequest {
    return this.end.invite;
  }

  answer(content: Content = {}): void {
    if (this.end.isUnanswered) this.respond({ ...content, status: 200 });
  }

  respond(response: PhoneResponse): void {
    if (!this.end.isUnanswered)
      throw new Error(`Cannot respond with ${response.status}: the call is ${this.state}`);
    this.line.stopIgnoring(this.end.invite);
    this.end.respond(responseParts('INVITE', response));
  }

  async hangUp(content: Content = {}): Promise<number> {
    if (this.state !== 'established') throw new Error(`The call is ${this.state}`);
    return (await this.send({ ...content, method: 'BYE' })).status;
  }
}
