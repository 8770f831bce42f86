import { own } from '../../base/bounded-cache.ts';
import type { Clock } from '../../base/clock.ts';
import { linkLimits, presenceLimits } from '../../cluster/limits.ts';
import type { Presence } from '../../cluster/presence/index.ts';
import type { RelayLinks } from '../../cluster/routing/detours.ts';
import { parseSipMessage } from '../../protocol/sip/index.ts';
import { sipTimers, transactionLimits } from '../../protocol/sip/limits.ts';

export interface RelayedFailureParts {
  readonly world: { clock: Clock; links: RelayLinks };
  readonly presence: Presence;
}

interface Failure {
  readonly peer: string;
  readonly message: Buffer;
  readonly status: number;
  readonly sentAtMs: number;
}

const checkMs = 2 * sipTimers.t1Ms;
/** A link that is still up after this time has delivered its frames. */
const deliveredMs = linkLimits.keepaliveIntervalMs + linkLimits.keepaliveTimeoutMs + checkMs;
const statusOffset = 'SIP/2.0 '.length;
const firstFailureDigit = '3'.charCodeAt(0);

/**
 * Repeats the failure of an INVITE that was relayed to its ingress peer, if the link breaks before the ACK arrives. The
 * link to a dead peer seems up for seconds, and a callee on a connection sends its failure only once (RFC 3261 section 17.2.1).
 */
export class RelayedFailures {
  readonly #parts: RelayedFailureParts;
  readonly #repeat: (message: Buffer) => void;
  readonly #byBranch = new Map<string, Failure>();

  /** @param repeat handles a response as if its sender had retransmitted it */
  constructor(parts: RelayedFailureParts, repeat: (message: Buffer) => void) {
    this.#parts = parts;
    this.#repeat = repeat;
  }

  /** Observes a response for another peer. One that could not be relayed goes to the caller, and needs no further copy. */
  response(peer: string, message: Buffer, isRelayed: boolean): void {
    const parsed =
      message[statusOffset]! >= firstFailureDigit ? parseSipMessage(message) : undefined;
    if (parsed?.ok !== true) return;
    const { status, cseqMethod, topVia } = parsed.message;
    if (cseqMethod !== 'INVITE' || topVia?.branch === undefined || topVia.transport === 'UDP')
      return;
    if (isRelayed) this.#watch(own(topVia.branch), peer, message, status);
    else this.#byBranch.delete(topVia.branch);
  }

  /** Observes a request from another peer. After its ACK, the ingress peer may have moved the call, which a copy would end. */
  request(message: Buffer): void {
    if (this.#byBranch.size === 0 || message.toString('latin1', 0, 4) !== 'ACK ') return;
    const parsed = parseSipMessage(message);
    if (parsed.ok) this.#byBranch.delete(parsed.message.topVia?.branch ?? '');
  }

  /** Repeats the failures for a peer whose link has come up. */
  peerUp(peer: string): void {
    for (const failure of this.#byBranch.values())
      if (failure.peer === peer) this.#parts.world.links.sendSipResponse(peer, failure.message);
  }

  #watch(branch: string, peer: string, message: Buffer, status: number): void {
    const { clock } = this.#parts.world;
    if (this.#byBranch.has(branch) || this.#byBranch.size >= presenceLimits.resumedResponsesMax)
      return;
    const failure = { peer, message: Buffer.from(message), status, sentAtMs: clock.now() };
    this.#byBranch.set(branch, failure);
    clock.schedule(clock.now() + checkMs, () => this.#check(branch, failure));
  }

  #check(branch: string, failure: Failure): void {
    if (this.#byBranch.get(branch) !== failure) return;
    const {
      world: { clock, links },
      presence,
    } = this.#parts;
    const { peer, message, status, sentAtMs } = failure;
    const isUp = links.isUp(peer);
    if (clock.now() - sentAtMs >= (isUp ? deliveredMs : transactionLimits.timeoutMs))
      return void this.#byBranch.delete(branch);
    clock.schedule(clock.now() + checkMs, () => this.#check(branch, failure));
    // A paused peer will still read the first copy, and only a 487 never makes it try the next destination.
    if (!isUp && (status === 487 || presence.ofFlows(peer) !== 'awaited')) this.#repeat(message);
  }
}
