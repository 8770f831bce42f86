import { healthLimits } from '../../cluster/availability/limits.ts';
import type { Clock } from '../../base/clock.ts';
import type { Counters } from '../../base/counters.ts';
import { presenceLimits } from '../../cluster/limits.ts';
import type { Presence } from '../../cluster/presence/index.ts';
import type { Detours, RelayLinks } from '../../cluster/routing/detours.ts';
import { messageOf } from '../../protocol/sip/index.ts';

export interface ResponseRelayParts {
  readonly world: { clock: Clock; counters: Counters; links: RelayLinks };
  readonly detours: Detours;
  readonly presence: Presence;
}

/**
 * Relays responses to their ingress peer, and keeps them until a link is back that the pause of either peer has closed. A
 * sender on a connection does not repeat its response (RFC 3261 section 17.2).
 */
export class ResponseRelay {
  readonly #parts: ResponseRelayParts;
  readonly #kept = new Set<{ readonly peer: string; readonly message: Buffer }>();

  constructor(parts: ResponseRelayParts) {
    this.#parts = parts;
  }

  /** Sends a response over the link or a detour. Returns false if it is to go to the caller directly. */
  relay(peer: string, message: Buffer): boolean {
    const { detours, presence } = this.#parts;
    const isSent = detours.sendResponse(peer, message);
    // After this peer's pause, even a sent response is kept, because the other peer may have closed that link.
    if (!presence.own.isCatchingUp() || presence.hasEnded(peer)) return isSent;
    const { status, cseqMethod, secondVia } = messageOf(message);
    // A late final response could make the ingress peer end or retry a call, so it must take only one of the two ways.
    const isDecisive = cseqMethod === 'INVITE' && status >= 200;
    if (isDecisive && !isSent && secondVia?.transport === 'UDP') {
      // A 487 causes no retry, and a server on 127.0.0.1 gets it only through its own peer.
      if (status === 487) this.keep(peer, message);
      return false;
    }
    return (this.#store(peer, message, presenceLimits.resumedResponsesMs) && isDecisive) || isSent;
  }

  /** Keeps a final response that has reached neither its ingress peer nor the caller, unless its sender repeats it. */
  keep(peer: string, message: Buffer): void {
    if (this.#parts.presence.ofFlows(peer) !== 'awaited') return;
    const { status, cseqMethod, topVia } = messageOf(message);
    if (topVia?.transport !== 'UDP' && status >= (cseqMethod === 'INVITE' ? 300 : 200))
      this.#store(peer, message, healthLimits.pauseMsMax);
  }

  /** Sends the kept responses for a peer whose link has come up. */
  peerUp(peer: string): void {
    const { links } = this.#parts.world;
    for (const kept of this.#kept)
      if (kept.peer === peer) links.sendSipResponse(peer, kept.message);
  }

  #store(peer: string, message: Buffer, forMs: number): boolean {
    const { clock, counters } = this.#parts.world;
    if (this.#kept.size >= presenceLimits.resumedResponsesMax) {
      counters.count('sip_slow_links', 'responses-full');
      return false;
    }
    const entry = { peer, message: Buffer.from(message) };
    this.#kept.add(entry);
    clock.schedule(clock.now() + forMs, () => this.#kept.delete(entry));
    return true;
  }
}
