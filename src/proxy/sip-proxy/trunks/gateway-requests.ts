import type { Clock } from '../../../base/clock.ts';
import { Timer } from '../../../base/timer.ts';
import type { SipMessage } from '../../../protocol/sip/index.ts';
import { sipTimers } from '../../../protocol/sip/limits.ts';
import type { Arrival, ListenerNames } from '../arrival.ts';
import type { PipelineOptions } from '../ports.ts';
import type { SipTarget } from '../sip-target.ts';
import { hidesTopology, withPublicHost } from './border/receiver.ts';
import { open, seal } from './border/seals.ts';
import type { Trunk } from './trunks.ts';

export interface GatewayRequestTools extends Pick<PipelineOptions, 'names' | 'stamper' | 'view'> {
  readonly clock: Clock;
  readonly ports: Pick<PipelineOptions['ports'], 'send' | 'relayResponse'>;
}

interface GatewayRequest {
  readonly target: SipTarget;
  readonly bytes: Buffer;
  readonly branch: string;
  readonly timeoutMs: number;
}

/** The final response to a request, or the reason why there is none. */
export type GatewayResult = SipMessage | 'unreachable' | 'timeout';
type Done = (result: GatewayResult, arrival?: Arrival) => void;

/**
 * Sends a peer's own non-INVITE requests to gateways. A response may arrive at any process that shares the port, or
 * through the sprayer at another peer, so the Call-ID names the process to which it must be relayed.
 */
export class GatewayRequests {
  readonly #callIdPrefix: string;
  readonly #tools: GatewayRequestTools;
  /** The requests that wait for a final response, by branch. */
  readonly #pending = new Map<string, { readonly timer: Timer; readonly done: Done }>();

  constructor(callIdPrefix: string, tools: GatewayRequestTools) {
    this.#callIdPrefix = callIdPrefix;
    this.#tools = tools;
  }

  /** Returns the sent-by and the Call-ID for a request. Its branch must begin with `z9hG4bK` and `id`. */
  originFor(trunk: Trunk, listener: ListenerNames, id: string): { sentBy: string; callId: string } {
    const { names, stamper } = this.#tools;
    const isHidden = hidesTopology(trunk);
    const name = isHidden ? seal([names.self], { kind: 'peer' }, stamper) : names.self;
    const sentBy = isHidden ? withPublicHost(listener.own, listener.advertised) : listener.own;
    return { sentBy, callId: `${this.#callIdPrefix}${id}@${name}` };
  }

  send({ target, bytes, branch, timeoutMs }: GatewayRequest, done: Done): void {
    const { clock, ports } = this.#tools;
    const endMs = clock.now() + timeoutMs;
    let delayMs: number = sipTimers.t1Ms;
    const transmit = (): void => {
      if (clock.now() >= endMs) return this.#end(branch, 'timeout');
      // RFC 3261 section 17.1.2.2: only a request over UDP is retransmitted, at doubling intervals.
      timer.set(target.transport === 'UDP' ? Math.min(endMs, clock.now() + delayMs) : endMs);
      delayMs = Math.min(2 * delayMs, sipTimers.t2Ms);
      ports.send(target, bytes, () => this.#end(branch, 'unreachable'));
    };
    const timer = new Timer(clock, transmit);
    this.#pending.set(branch, { timer, done });
    transmit();
  }

  /** Handles the response to such a request of any process of this cluster. Returns false for all other responses. */
  takeResponse(response: SipMessage, arrival?: Arrival): boolean {
    const { callId, status } = response;
    if (!callId.startsWith(this.#callIdPrefix)) return false;
    const end = callId.indexOf('@');
    // The request of another Sailring cluster passes through this one to a server, and its response has our Via on top. Only
    // the branch shows whose transaction a response belongs to (RFC 3261 section 17.1.3).
    const branch = response.topVia?.branch ?? '';
    if (!branch.startsWith(`z9hG4bK${callId.slice(this.#callIdPrefix.length, end)}`)) return false;
    const { names, ports, stamper } = this.#tools;
    const name = callId.slice(end + 1);
    const sender = open(name, { kind: 'peer' }, stamper)?.[0] ?? name;
    if (sender !== names.self) ports.relayResponse(sender, response.bytes);
    else if (status >= 200) this.#end(branch, response, arrival);
    return true;
  }

  /** Abandons the pending requests without reporting a result. */
  clear(): void {
    for (const { timer } of this.#pending.values()) timer.stop();
    this.#pending.clear();
  }

  #end(branch: string, result: GatewayResult, arrival?: Arrival): void {
    const pending = this.#pending.get(branch);
    this.#pending.delete(branch);
    pending?.timer.stop();
    pending?.done(result, arrival);
  }
}
