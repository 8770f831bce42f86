import type { Content } from '../sessions/module/interface.ts';
import { parseUri, type ResponseParts, type SipMessage } from '../protocol/sip/index.ts';
import type { AudioNetwork } from './audio/network.ts';
import { PhoneRtp } from './audio/phone-rtp.ts';
import { withDefaults, type Field } from './header-line.ts';
import type { Behaviour } from './incoming-call.ts';
import type { Call, Phone, ReceivedResponse } from './interface.ts';
import { PlacedCall, ReceivedCall, type Line } from './phone-call.ts';
import { finalResponse, headerLines, requestContent, responseParts } from './phone-messages.ts';
import type { UserAgent, UserAgentOptions } from './user-agent.ts';
import type { VirtualTime } from './virtual-time.ts';

/** The time that a phone takes to send the response in `whenCalled`. */
const responseDelayMs = 20;

/** The SDP that all simulated phones send, unless the module uses the audio library. */
export const phoneMedia: string = [
  'v=0',
  'o=- 1 1 IN IP4 198.51.100.1',
  's=-',
  'c=IN IP4 198.51.100.1',
  't=0 0',
  'm=audio 4000 RTP/AVP 0 8',
  '',
].join('\r\n');

/** Returns whether a request is a call probe that the module has not asked for. */
export type ProbeFilter = (request: SipMessage) => boolean;

/** Implements the public `Phone` of `sailring/testing` on a simulated user agent. */
export class SimulatedPhone implements Phone {
  readonly uri: string;
  whenCalled: Phone['whenCalled'] = 'answer';
  whenRequested: Phone['whenRequested'];
  credentials: Phone['credentials'];
  readonly #line: Line;
  /** All received requests, without retransmissions. */
  readonly #received = new Map<string, SipMessage>();
  /** The branches of the requests that the phone ignores. */
  readonly #ignored = new Set<string>();
  readonly #calls = new WeakMap<object, Call>();
  readonly #audio: AudioNetwork | undefined;
  /** The RTP ports by Call-ID. */
  readonly #ports = new Map<string, PhoneRtp>();

  constructor(
    uri: string,
    time: VirtualTime,
    create: (options: Partial<UserAgentOptions>) => UserAgent,
    isDefaultProbe: ProbeFilter = () => false,
    audio?: AudioNetwork,
  ) {
    this.uri = uri;
    this.#audio = audio;
    const agent = create({
      uri,
      media: (callId, received) => this.#rtpOf(callId)?.sdp.describe(received) ?? phoneMedia,
      tap: (message, isSent) => {
        const { callId, cseqMethod } = message;
        const rtp = cseqMethod === 'INVITE' ? this.#rtpOf(callId) : this.#ports.get(callId);
        rtp?.follow(message, isSent);
      },
      behaviour: (request) => this.#behaviour(request),
      reply: (request) => this.#reply(request),
      observe: (request) => this.#observe(request),
      // A test that neither sets the probe interval nor chooses the responses is about the module's own requests.
      isUnlisted: (request) => this.whenRequested === undefined && isDefaultProbe(request),
      // The transaction layer sends 100 and 408 by itself, which a silent phone must not do.
      discards: (response) => this.#ignored.has(branchOf(response)),
      credentials: () => this.credentials,
    });
    this.#line = {
      agent,
      time,
      fixedSdp: phoneMedia,
      rtpOf: (callId) => this.#rtpOf(callId),
      requestsOf: (callId) => [...this.#received.values()].filter((each) => each.callId === callId),
      stopIgnoring: (request) => this.#ignored.delete(branchOf(request)),
    };
  }

  get calls(): readonly Call[] {
    return [...this.#line.agent.incoming.values()].map((incoming) =>
      this.#calls.getOrInsertComputed(incoming, () => new ReceivedCall(this.#line, incoming)),
    );
  }

  get requests(): readonly SipMessage[] {
    return this.#line.agent.received;
  }

  call(uri: string, content: Content = {}): Call {
    const { headers, body } = requestContent('INVITE', content);
    const call = this.#line.agent.call({ uri, headers: headerLines(headers), body });
    call.start();
    return new PlacedCall(this.#line, call);
  }

  async send(request: Parameters<Phone['send']>[0]): Promise<ReceivedResponse> {
    const { method, uri } = request;
    const { agent, time } = this.#line;
    const { headers, body } = requestContent(method, request);
    return finalResponse(time, (answered) => {
      agent.single(method, headerLines(headers), { uri, body, answered });
    });
  }

  async register(options: Parameters<Phone['register']>[0] = {}): Promise<ReceivedResponse> {
    const { expires = 3_600, headers = [] } = options;
    const { scheme, host, port } = parseUri(this.uri)!;
    const own: Field[] = [
      ['To', `<${this.uri}>`],
      ['Contact', this.#line.agent.contact],
      ['Expires', String(expires)],
    ];
    const uri = `${scheme}:${host}${port === undefined ? '' : `:${port}`}`;
    return this.send({ method: 'REGISTER', uri, headers: withDefaults(own, headers) });
  }

  unplug(): void {
    this.#line.agent.stop();
  }

  #rtpOf(callId: string): PhoneRtp | undefined {
    const audio = this.#audio;
    if (audio?.isUsed !== true) return undefined;
    return this.#ports.getOrInsertComputed(callId, () => {
      const { agent } = this.#line;
      const host = agent.options.address.replace(/:\d+$/u, '');
      return new PhoneRtp(audio, host, () => agent.isOver(callId));
    });
  }

  #observe(request: SipMessage): void {
    const { method, callId, cseqNumber, toTag } = request;
    // Each ACK for a retransmitted 2xx may have a new branch.
    const name = `${method} ${callId} ${cseqNumber} ${method === 'ACK' ? toTag : branchOf(request)}`;
    if (this.#received.has(name)) return;
    this.#received.set(name, request);
    const isCall = method === 'INVITE' && toTag === undefined;
    if (isCall && this.whenCalled === 'silent') this.#ignored.add(branchOf(request));
  }

  #behaviour({ method, callId }: SipMessage): Behaviour {
    const { whenCalled } = this;
    if (whenCalled === 'silent') return 'wait';
    if (typeof whenCalled !== 'object') return whenCalled;
    if (method !== 'INVITE') return 'answer';
    const { agent } = this.#line;
    const response = responseParts('INVITE', whenCalled);
    agent.options.clock.after(responseDelayMs, () => agent.incoming.get(callId)?.respond(response));
    return 'wait';
  }

  #reply(request: SipMessage): ResponseParts | 'silent' | undefined {
    const response = this.whenRequested?.(request);
    if (response === 'silent') this.#ignored.add(branchOf(request));
    return typeof response === 'object' ? responseParts(request.method, response) : response;
  }
}

function branchOf({ topVia }: SipMessage): string {
  return topVia?.branch ?? '';
}
