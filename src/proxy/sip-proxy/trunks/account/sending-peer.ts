import { dialsEmergency } from '../../emergency-call.ts';
import type { PipelineOptions } from '../../ports.ts';
import type { SipRequest } from '../../request.ts';
import type { SipTarget } from '../../sip-target.ts';
import { clusterOwner } from './bindings.ts';
import { accountLimits } from './limits.ts';
import { bindingOf } from './registered-path.ts';
import { alternativesTo } from '../outbound-routes.ts';

/**
 * Chooses the peer from which one attempt at a registered trunk leaves. A carrier may reject a call from any address but
 * the registered one, so an initial request waits while the cluster's registration moves, and then follows it.
 */
export class SendingPeer {
  readonly #options: PipelineOptions;
  #target: SipTarget;
  #followsRegistration: boolean;
  readonly #waitsUntilMs: number;
  /** The path that the latest copy of the request has taken, and since when. It is undefined while the request waits. */
  #path: string | undefined;
  #sinceMs = Infinity;

  /** @param beganAtMs the time of the request's first attempt at the trunk */
  constructor(request: SipRequest, target: SipTarget, beganAtMs: number, options: PipelineOptions) {
    const { trunk = '' } = target;
    this.#options = options;
    this.#target = target;
    this.#waitsUntilMs = hasFasterTrunk(request, options)
      ? -Infinity
      : beganAtMs + accountLimits.successorMs;
    this.#followsRegistration =
      options.trunks?.named(trunk)?.register !== undefined &&
      request.message.toTag === undefined &&
      request.message.method !== 'REGISTER' &&
      bindingOf(request, trunk, options) === options.accounts?.bindings.of(trunk, clusterOwner);
  }

  /** Sends a request, unless it has to wait. The transaction's retransmission timer then calls this again. */
  send(message: Buffer, failed: () => void): void {
    const { ports, counters, now } = this.#options;
    const path = this.#findPath();
    if (path !== this.#path) this.#sinceMs = now();
    this.#path = path;
    if (path !== undefined) ports.send(this.#target, message, failed);
    else counters.count('sip_drops', 'awaits-registration');
  }

  get isHeld(): boolean {
    return this.#findPath() === undefined;
  }

  /** The CANCEL and the ACK of an INVITE must come from the address of that INVITE. */
  responded(): void {
    this.#followsRegistration = false;
  }

  /** Whether the request must be sent again, because it has waited, or the sending peer or its link has changed. */
  readonly hasNewPath = (): boolean =>
    this.#path !== '' && (this.#findPath() ?? this.#path) !== this.#path;

  /** Whether the request has been on a working path for a given time, so that a silence is the gateway's. */
  hasTriedFor(durationMs: number, silentPeers: readonly string[]): boolean {
    if (this.#waitsUntilMs + durationMs <= this.#options.now()) return true;
    if (this.#path !== '' && silentPeers.includes(this.#target.sendingPeer ?? '')) return false;
    const isUnchanged = this.#path !== undefined && this.#path === this.#findPath();
    return isUnchanged && this.#sinceMs + durationMs <= this.#options.now();
  }

  /** A peer that has lost only its links keeps the registration. */
  #mayHaveFailed(peer: string): boolean {
    const { names, presence } = this.#options;
    if (peer === names.self) return false;
    return presence.wayTo(peer) === undefined && presence.ofFlows(peer) !== 'cut-off';
  }

  /** Names the sending peer and the link to it. The result is empty for this peer, and undefined if the request waits. */
  #findPath(): string | undefined {
    const { accounts, names, presence, now } = this.#options;
    const { trunk = '' } = this.#target;
    if (this.#followsRegistration && accounts !== undefined) {
      const { peer = this.#target.sendingPeer ?? names.self } =
        accounts.bindings.of(trunk, clusterOwner) ?? {};
      if (now() < this.#waitsUntilMs && accounts.isMoving(trunk, this.#mayHaveFailed(peer)))
        return undefined;
      this.#target = { ...this.#target, sendingPeer: peer };
    }
    const { sendingPeer = names.self } = this.#target;
    const link = presence.wayTo(sendingPeer);
    return link === undefined ? '' : `${sendingPeer} ${link}`;
  }
}

/** An emergency call does not wait for a registration if a rejection would take it to a working trunk. */
export function hasFasterTrunk(
  request: SipRequest,
  { trunks }: Pick<PipelineOptions, 'trunks'>,
): boolean {
  const further = alternativesTo(request.route?.at ?? 0, request.route);
  return further.some((name) => !trunks?.failsProbes(name)) && dialsEmergency(request);
}
