import { Timer } from '../../base/timer.ts';
import { isLiving, type AnnouncedMember } from '../../cluster/view/index.ts';
import type { ListenerNames } from '../../proxy/sip-proxy/arrival.ts';
import { isClientUdpFlow } from '../../proxy/sip-proxy/flows/flow-id.ts';
import { listenerFor } from '../../proxy/sip-proxy/outgoing/next-hop.ts';
import type { PipelinePorts } from '../../proxy/sip-proxy/ports.ts';
import type { SipTarget } from '../../proxy/sip-proxy/sip-target.ts';
import { KeepalivedChecks } from './keepalived-checks.ts';
import { floatingLimits } from './limits.ts';
import type { World } from './world.ts';

/*
 * Follows the floating addresses, which keepalived moves between the hosts of the peers.
 *
 * A NAT admits only datagrams from the address to which its client sent (RFC 4787 section 5), and a carrier accepts only
 * the address that it knows. Only the holder, the peer whose host has the floating addresses, can send from them. The
 * holder therefore announces itself by gossip, and the other peers send such datagrams through it. A call that rings
 * while the addresses move needs this too, because its responses still return through the previous holder.
 */

type Destination = Pick<SipTarget, 'address' | 'port'>;

export interface FloatingOptions {
  readonly self: string;
  readonly world: Pick<World, 'clock' | 'log' | 'counters'> & {
    readonly links: Pick<World['links'], 'isUp' | 'sendToFlow'>;
    readonly sip: Pick<World['sip'], 'floating' | 'sendOnFlow'>;
  };
  readonly members: () => readonly AnnouncedMember[];
  /** Whether this peer is draining and another peer can take the addresses over. */
  readonly isYielding: () => boolean;
  /** Publishes a change of {@link Floating.heldSince} or {@link Floating.hasKeepalived}. */
  readonly announce: () => void;
}

export class Floating {
  /** The Unix time in seconds at which this host got the addresses; undefined while it does not have them. */
  heldSince: number | undefined;
  /** Whether keepalived checks this peer; undefined until that is known. */
  hasKeepalived: boolean | undefined;
  readonly checks: KeepalivedChecks;
  readonly #options: FloatingOptions;
  readonly #timer: Timer;
  /**
   * The peers on other hosts that announce the addresses, the latest one first. A host that has died still announces
   * them until gossip declares it dead.
   */
  #holders: readonly string[] = [];
  #polledAtMs = -Infinity;
  #yieldingSinceMs = Infinity;
  #conflictSinceMs = Infinity;

  constructor(options: FloatingOptions) {
    this.#options = options;
    this.checks = new KeepalivedChecks(options.world.clock.now());
    this.#timer = new Timer(options.world.clock, () => this.start());
  }

  /** Starts to poll the host's addresses. The SIP listeners must be bound. */
  start(): void {
    const { clock, sip } = this.#options.world;
    const nowMs = clock.now();
    this.#polledAtMs = nowMs;
    this.#timer.set(nowMs + floatingLimits.pollIntervalMs);
    const isHeld = sip.floating?.check() === true;
    if (isHeld !== (this.heldSince !== undefined)) this.#moved(isHeld);
    const hadKeepalived = this.hasKeepalived;
    this.hasKeepalived = this.checks.areRunning(nowMs);
    if (this.hasKeepalived !== hadKeepalived) this.#options.announce();
    this.#closeBeforeMove(isHeld && this.#options.isYielding(), nowMs);
    this.#reportConflict(isHeld ? this.#linkedHolder() : undefined, nowMs);
  }

  stop(): void {
    this.#timer.stop();
  }

  membersChanged(): void {
    const members = this.#options.members();
    const here = members.find(({ name }) => name === this.#options.self)?.address;
    const since = ({ announced }: AnnouncedMember): number => announced?.floatingSince ?? 0;
    this.#holders = members
      .filter((member) => isLiving(member) && member.address !== here && since(member) > 0)
      .toSorted((one, other) => since(other) - since(one))
      .map(({ name }) => name);
  }

  /**
   * Sends a datagram that must leave from a floating address, through the holder if that is another peer.
   *
   * @param flow the UDP flow, or the flow of the listener
   * @returns false if the datagram needs no floating address, or if no holder is known. The caller then sends it.
   */
  send(flow: string, { address, port }: Destination, message: Buffer): boolean {
    const { sip, links, counters } = this.#options.world;
    const floatingFlow = sip.floating?.flowFor(flow, address);
    if (floatingFlow === undefined) return false;
    const target: SipTarget = { transport: 'UDP', address, port, serverName: '' };
    const holder = this.#linkedHolder();
    if (this.heldSince === undefined && holder === undefined) this.#pollEarly();
    if (this.heldSince !== undefined) return sip.sendOnFlow(floatingFlow, target, message);
    const isRelayed =
      holder !== undefined && links.sendToFlow(holder, floatingFlow, target, message);
    counters.count('sip_floating', isRelayed ? 'relayed' : 'no-holder');
    return isRelayed;
  }

  /** Settles when keepalived has moved the addresses away from a draining peer, or has had the time to do so. */
  async released(): Promise<void> {
    const { world, isYielding } = this.#options;
    const { clock } = world;
    const endMs = Math.min(this.#yieldingSinceMs, clock.now()) + floatingLimits.moveMs;
    while (this.heldSince !== undefined && isYielding() && clock.now() < endMs) {
      await new Promise<void>((resolve) => clock.after(floatingLimits.pollIntervalMs, resolve));
    }
  }

  /**
   * A server's request may arrive at the internal floating address before the next poll shows that this host has got the
   * addresses. It would then leave from the host's own address, which a carrier rejects.
   */
  #pollEarly(): void {
    const sinceMs = this.#options.world.clock.now() - this.#polledAtMs;
    if (sinceMs >= floatingLimits.urgentPollMs) this.start();
  }

  #linkedHolder(): string | undefined {
    return this.#holders.find((peer) => this.#options.world.links.isUp(peer));
  }

  #moved(isHeld: boolean): void {
    const { clock, counters, log, sip } = this.#options.world;
    this.heldSince = isHeld ? Math.ceil(clock.unixMs() / 1_000) : undefined;
    counters.count('sip_floating', isHeld ? 'gained' : 'lost');
    log.info({}, `this host ${isHeld ? 'now holds' : 'no longer holds'} the floating addresses`);
    // These connections can carry no further packet, and requests for their clients would wait in them.
    if (!isHeld) sip.floating?.closeConnections();
    this.#options.announce();
  }

  /**
   * Closes the clients' connections while this host can still send from their address. After the move, a client would
   * notice the loss only with its next keep-alive, and could not be called until then.
   */
  #closeBeforeMove(isYielding: boolean, nowMs: number): void {
    this.#yieldingSinceMs = isYielding ? Math.min(this.#yieldingSinceMs, nowMs) : Infinity;
    const waitedMs = nowMs - this.#yieldingSinceMs;
    if (waitedMs >= floatingLimits.closeAfterMs && waitedMs < floatingLimits.moveMs) {
      this.#options.world.sip.floating?.closeConnections();
    }
  }

  #reportConflict(other: string | undefined, nowMs: number): void {
    this.#conflictSinceMs = other === undefined ? Infinity : Math.min(this.#conflictSinceMs, nowMs);
    if (nowMs - this.#conflictSinceMs < floatingLimits.conflictMs) return;
    this.#conflictSinceMs = nowMs;
    const { counters, log } = this.#options.world;
    counters.count('sip_floating', 'conflict');
    log.warn(
      { peer: other },
      'another host holds the floating addresses too; allow VRRP (IP protocol 112) between the hosts, and check unicast_peer and virtual_router_id in keepalived.conf',
    );
  }
}

/** Returns ports that send the datagrams for clients and carriers from the floating address. */
export function throughHolder(
  ports: PipelinePorts,
  floating: Pick<Floating, 'send'>,
  listeners: readonly ListenerNames[],
): PipelinePorts {
  const outside = { listeners: listeners.filter(({ type }) => type !== 'internal') };
  const isSent = (flow: string, target: Destination | undefined, message: Buffer): boolean =>
    target !== undefined && isClientUdpFlow(flow) && floating.send(flow, target, message);
  return {
    ...ports,
    answer: (flow, target, response) => {
      if (!isSent(flow, target, target.message)) ports.answer(flow, target, response);
    },
    sendOnFlow: (flow, target, message) =>
      isSent(flow, target, message) || ports.sendOnFlow(flow, target, message),
    // The peer that a flow token names may have lost the address since.
    relayToFlow: (peer, flow, target, message) =>
      isSent(flow, target, message) || ports.relayToFlow(peer, flow, target, message),
    send: (target, message, failed) => {
      const flow = target.transport === 'UDP' ? listenerFor(target, outside)?.flow : undefined;
      if (!isSent(flow ?? '', target, message)) ports.send(target, message, failed);
    },
  };
}
