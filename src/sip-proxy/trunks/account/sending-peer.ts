import type { PipelineOptions } from '../../ports.ts';
import type { SipRequest } from '../../request.ts';
import type { SipTarget } from '../../sip-target.ts';
import { clusterOwner } from './bindings.ts';
import { accountLimits } from './limits.ts';
import { bindingOf } from './registered-path.ts';

/**
 * Chooses the peer from which one attempt at a registered trunk leaves. A carrier may reject a call from any address but
 * the registered one, so an initial request waits while the cluster's registration moves, and then follows it.
 */
export class SendingPeer {
  readonly #options: PipelineOptions;
  #target: SipTarget;
  #followsRegistration: boolean;
  readonly #waitsUntilMs: number;
  /** The way that the latest copy of the request has taken, and since when. It is undefined while the request waits. */
  #way: string | undefined;
  #sinceMs = Infinity;

  /** @param beganAtMs the time of the request's first attempt at the trunk */
  constructor(request: SipRequest, target: SipTarget, beganAtMs: number, options: PipelineOptions) {
    const { trunk = '' } = target;
    this.#options = options;
    this.#target = target;
    this.#waitsUntilMs = beganAtMs + accountLimits.successorMs;
    this.#followsRegistration =
      request.message.toTag === undefined &&
      request.message.method !== 'REGISTER' &&
      bindingOf(request, trunk, options) === options.accounts?.bindings.of(trunk, clusterOwner);
  }

  /** Sends a request, unless it has to wait. A retransmission then brings it here again. */
  send(message: Buffer, failed: () => void): void {
    const { ports, counters, now } = this.#options;
    const way = this.#findWay();
    if (way !== this.#way) this.#sinceMs = now();
    this.#way = way;
    if (way === undefined) counters.count('sip_outgoing', 'awaits-registration');
    else ports.send(this.#target, message, failed);
  }

  /** The CANCEL and the ACK of an INVITE must come from the address of that INVITE. */
  responded(): void {
    this.#followsRegistration = false;
  }

  /** Whether the request must be sent again, because it has waited or may have been lost with its way. */
  readonly hasNewWay = (): boolean => (this.#findWay() ?? this.#way) !== this.#way;

  /** Whether the request has been on a working way for a given time, so that a silence is the gateway's. */
  hasTriedFor(durationMs: number, silentPeers: readonly string[]): boolean {
    if (this.#way !== '' && silentPeers.includes(this.#target.sendingPeer ?? '')) return false;
    const isUnchanged = this.#way !== undefined && this.#way === this.#findWay();
    return isUnchanged && this.#sinceMs + durationMs <= this.#options.now();
  }

  /** Names the sending peer and the link to it. The result is empty for this peer, and undefined if the request waits. */
  #findWay(): string | undefined {
    const { accounts, names, ports, now } = this.#options;
    const { trunk = '' } = this.#target;
    if (this.#followsRegistration && accounts !== undefined) {
      const { peer = names.self } = accounts.bindings.of(trunk, clusterOwner) ?? {};
      const isReachable = peer === names.self || ports.wayTo(peer) !== undefined;
      if (now() < this.#waitsUntilMs && accounts.isMoving(trunk, isReachable)) return undefined;
      this.#target = { ...this.#target, sendingPeer: peer };
    }
    const { sendingPeer = names.self } = this.#target;
    const link = ports.wayTo(sendingPeer);
    return link === undefined ? '' : `${sendingPeer} ${link}`;
  }
}
