import { gossipLimits } from './limits.ts';
import { endpointText, type Endpoint } from './address.ts';
import type { SwimContext } from './context.ts';
import type { StreamId } from './effect.ts';
import { isLive, type MemberRecord } from './member.ts';
import type { Membership } from './membership.ts';
import type { Ack, IndirectPing, Message, Nack, Ping } from './message.ts';
import type { PacketBuilder } from './packet-builder.ts';
import { encodeStreamMessage } from './wire/stream-codec.ts';
import type { Suspicions } from './suspicion.ts';
import type { Timer } from './timers.ts';

interface Probe {
  readonly seqNo: number;
  readonly target: MemberRecord;
  /**
   * The members (relays) that were asked to ping the target for this peer. The list is empty until the direct ping
   * times out.
   */
  relays: readonly MemberRecord[];
  /** The endpoints of the relays that reported, with a nack, that the target did not respond. */
  readonly nacks: Set<string>;
  /**
   * True if the probed member failed to respond as a relay (a member that pings on this peer's behalf) during an
   * earlier probe. If the relays of this follow-up probe do not respond either, they are not probed in turn.
   */
  readonly isFollowUp: boolean;
  stream: StreamId | undefined;
  timer: Timer;
}

interface RelayedPing {
  readonly requester: Endpoint;
  readonly requestSeqNo: number;
  timer: Timer;
}

/**
 * When this peer pings a target for another member, it sends that member a nack after this fraction of the remaining
 * probe time. The remaining time is the probe interval minus the timeout of the direct ping.
 */
const nackShare = 0.8;

/**
 * The SWIM failure detector. It probes one member per interval, first directly, then through relays and over TCP. It
 * also acknowledges and relays the pings of other members.
 */
export class Prober {
  readonly #context: SwimContext;
  readonly #membership: Membership;
  readonly #suspicions: Suspicions;
  readonly #packets: PacketBuilder;
  readonly #probes = new Map<number, Probe>();
  readonly #relayed = new Map<number, RelayedPing>();
  /** The most recent periodic probe, while it is running. */
  #turn: Probe | undefined;
  /** True if the next periodic probe became due while the previous one was still running. */
  #isTurnDue = false;
  #seqNo: number;

  constructor(
    context: SwimContext,
    membership: Membership,
    suspicions: Suspicions,
    packets: PacketBuilder,
  ) {
    this.#context = context;
    this.#membership = membership;
    this.#suspicions = suspicions;
    this.#packets = packets;
    this.#seqNo = Math.floor(context.options.random() * 0xffff_ffff);
  }

  start(): void {
    const { timers, now, options } = this.#context;
    timers.schedule(now + options.random() * options.profile.probeIntervalMs, () => this.#tick());
  }

  /** Probes a live member immediately, outside the periodic rotation. */
  probeByName(name: string): void {
    const record = this.#context.roster.get(name);
    if (record === undefined || record === this.#context.roster.self || !isLive(record)) return;
    this.probe(record);
  }

  /** Probes a member immediately, unless a probe of it is already running. */
  probe(record: MemberRecord): void {
    if (this.#running(record) === undefined) this.#probe(record);
  }

  #running(record: MemberRecord): Probe | undefined {
    for (const probe of this.#probes.values()) if (probe.target === record) return probe;
    return undefined;
  }

  ping(ping: Ping, from: Endpoint): void {
    const { options, roster, outbox } = this.#context;
    if (ping.node !== '' && ping.node !== options.name) {
      outbox.count('gossip_drops', 'not-for-us');
      return;
    }
    const ack: Ack = { kind: 'ack', seqNo: ping.seqNo, payload: new Uint8Array(0) };
    const requester = roster.get(ping.sourceNode);
    // Respond to the packet's source address. An address inside the message could direct traffic at a third party.
    if (requester !== undefined && isAt(requester, from))
      this.#packets.send(requester, this.#withAccusation(ack, requester));
    else this.#packets.sendPlain(from, ack);
  }

  /** Returns the ack for a ping over TCP, or undefined if the ping names a different member. */
  streamPing(ping: Ping): Ack | undefined {
    if (ping.node !== '' && ping.node !== this.#context.options.name) return undefined;
    return { kind: 'ack', seqNo: ping.seqNo, payload: new Uint8Array(0) };
  }

  /**
   * Pings a target for another member. The target must be a member at its known address, so this is not an open relay.
   */
  relay(request: IndirectPing, from: Endpoint): void {
    const { roster, outbox, timers, now, options } = this.#context;
    const target = roster.get(request.node);
    if (target === undefined || !isAt(target, request)) {
      outbox.count('gossip_drops', 'unknown-target');
      return;
    }
    const requester = roster.get(request.sourceNode);
    const isUnknownSource = requester === undefined || !isAt(requester, from);
    // Indirect ping requests from non-members may use only half of `relayedPingsMax`, which leaves the rest for
    // members.
    const { relayedPingsMax } = gossipLimits;
    if (this.#relayed.size >= (isUnknownSource ? relayedPingsMax / 2 : relayedPingsMax)) {
      outbox.count('gossip_drops', 'relays-full');
      return;
    }
    const seqNo = this.#nextSeqNo();
    const { probeTimeoutMs, probeIntervalMs } = options.profile;
    const nackMs = nackShare * Math.min(probeTimeoutMs, probeIntervalMs - probeTimeoutMs);
    const giveUp = (): void => void this.#relayed.delete(seqNo);
    const sendNack = (): void => {
      if (request.nack) this.#packets.sendPlain(from, { kind: 'nack', seqNo: request.seqNo });
      // Keep tracking the relayed ping after sending the nack, because a late ack is still worth forwarding.
      relayed.timer = timers.schedule(now + probeIntervalMs, giveUp);
    };
    const relayed: RelayedPing = {
      requester: from,
      requestSeqNo: request.seqNo,
      timer: timers.schedule(now + nackMs, sendNack),
    };
    this.#relayed.set(seqNo, relayed);
    this.#packets.send(target, [this.#pingMessage(seqNo, target)]);
  }

  ack(ack: Ack): void {
    const relayed = this.#relayed.get(ack.seqNo);
    if (relayed !== undefined) {
      relayed.timer.cancel();
      this.#relayed.delete(ack.seqNo);
      this.#packets.sendPlain(relayed.requester, { ...ack, seqNo: relayed.requestSeqNo });
      return;
    }
    const probe = this.#probes.get(ack.seqNo);
    if (probe === undefined) return this.#context.outbox.count('gossip_drops', 'late-ack');
    probe.target.needsSecondProbe = false;
    this.#suspicions.answered(probe.target);
    this.#end(probe);
    this.#context.health.add(-1);
    this.#takeDueTurn(probe);
  }

  nack(nack: Nack, from: Endpoint): void {
    const probe = this.#probes.get(nack.seqNo);
    if (probe !== undefined && probe.nacks.size < probe.relays.length) {
      probe.nacks.add(endpointText(from));
    }
  }

  /** Handles an ack on an outgoing stream. Returns false if the stream does not belong to a probe. */
  streamMessage(stream: StreamId, ack: Ack): boolean {
    const probe = this.#byStream(stream);
    if (probe === undefined) return false;
    probe.stream = undefined;
    this.#context.outbox.add({ kind: 'closeStream', stream });
    if (ack.seqNo === probe.seqNo) this.ack(ack);
    return true;
  }

  streamClosed(stream: StreamId): boolean {
    const probe = this.#byStream(stream);
    if (probe === undefined) return false;
    probe.stream = undefined;
    return true;
  }

  #tick(): void {
    const { timers, now, options, isLeaving } = this.#context;
    if (isLeaving) return;
    timers.schedule(now + options.profile.probeIntervalMs, () => this.#tick());
    // With a poor local health score a probe outlasts the interval, so the peer probes less often.
    if (this.#turn === undefined) this.#takeTurn();
    else this.#isTurnDue = true;
  }

  #takeTurn(): void {
    const { roster, health } = this.#context;
    this.#isTurnDue = false;
    const target = roster.nextToProbe();
    // Reuse a running probe, because two concurrent probes of one member would count its silence twice.
    if (target !== undefined) this.#turn = this.#running(target) ?? this.#probe(target);
    // With no member to probe, the local health score recovers.
    else health.add(-1);
  }

  /** Starts an overdue periodic probe if `probe`, which has just ended, was the previous periodic one. */
  #takeDueTurn(probe: Probe): void {
    if (probe !== this.#turn) return;
    this.#turn = undefined;
    if (this.#isTurnDue && !this.#context.isLeaving) this.#takeTurn();
  }

  #probe(target: MemberRecord, isFollowUp = false): Probe {
    const { timers, now, options, health } = this.#context;
    const { probeIntervalMs, probeTimeoutMs } = options.profile;
    const seqNo = this.#nextSeqNo();
    const dueAt = now + health.scale(probeIntervalMs);
    const timer = timers.schedule(now + health.scale(probeTimeoutMs), () =>
      this.#probeIndirectly(probe, dueAt),
    );
    const rest = { relays: [], nacks: new Set<string>(), stream: undefined };
    const probe: Probe = { seqNo, target, isFollowUp, timer, ...rest };
    this.#probes.set(seqNo, probe);
    const ping = this.#pingMessage(seqNo, target);
    this.#packets.send(target, this.#withAccusation(ping, target));
    return probe;
  }

  /**
   * Handles the timeout of the direct ping. The cause may be the network path or one lost datagram, so the ping is
   * repeated and is also sent through relays and over TCP.
   */
  #probeIndirectly(probe: Probe, dueAt: number): void {
    const { roster, options, outbox, timers, header } = this.#context;
    const { target, seqNo } = probe;
    const relays = roster.pick(
      options.profile.relays,
      (record) => record !== target && record.state === 'alive',
    );
    probe.relays = relays;
    const ping = this.#pingMessage(seqNo, target);
    this.#packets.send(target, this.#withAccusation(ping, target));
    for (const relay of relays) {
      this.#packets.send(relay, [
        { ...ping, kind: 'indirectPing', ...target.endpoint, nack: true },
      ]);
    }
    if (options.profile.streamProbe) {
      probe.stream = this.#context.nextStream();
      const bytes = encodeStreamMessage(header, ping);
      outbox.add({ kind: 'openStream', stream: probe.stream, to: target.endpoint, bytes });
    }
    probe.timer = timers.schedule(dueAt, () => this.#conclude(probe));
  }

  #conclude(probe: Probe): void {
    this.#end(probe);
    // Handle the target's missing ack first, because relays that did not respond raise the local health score and so
    // lengthen the timeouts. A repeated probe of the target then still has the short timeouts, and quickly shows
    // whether the relays or this peer failed.
    this.#judge(probe);
    this.#handleSilentRelays(probe);
    this.#takeDueTurn(probe);
  }

  /**
   * Handles the relays (members asked to ping the target) that sent no nack. Either they have failed like the target,
   * or this peer is not receiving packets.
   */
  #handleSilentRelays(probe: Probe): void {
    const { health } = this.#context;
    const silent = probe.relays.filter(({ endpoint }) => !probe.nacks.has(endpointText(endpoint)));
    const isAttributed = silent.length + probe.nacks.size === probe.relays.length;
    health.add(probe.relays.length === 0 ? 1 : probe.relays.length - probe.nacks.size);
    if (probe.nacks.size === 0 || !isAttributed || probe.isFollowUp) return;
    // Some relays responded, so this peer's network works. Probe the silent ones, because members often fail together.
    for (const relay of silent)
      if (isLive(relay) && this.#running(relay) === undefined) this.#probe(relay, true);
  }

  #judge(probe: Probe): void {
    const { outbox, isLeaving, options } = this.#context;
    const { target } = probe;
    if (isLeaving || !isLive(target) || options.maySuspect?.(target.name) === false) return;
    outbox.count('gossip_probes', 'failed');
    // If no relay responded, the problem is more likely with the relays or this peer, so the target gets one more
    // probe.
    const isSilent = probe.relays.length > 0 && probe.nacks.size === 0;
    if (isSilent && !target.needsSecondProbe && target.state === 'alive') {
      target.needsSecondProbe = true;
      this.#probe(target, probe.isFollowUp);
      return;
    }
    target.needsSecondProbe = false;
    this.#membership.suspect(this.#accusation(target));
  }

  #end(probe: Probe): void {
    probe.timer.cancel();
    this.#probes.delete(probe.seqNo);
    if (probe.stream === undefined) return;
    this.#context.outbox.add({ kind: 'closeStream', stream: probe.stream });
    probe.stream = undefined;
  }

  #byStream(stream: StreamId): Probe | undefined {
    for (const probe of this.#probes.values()) if (probe.stream === stream) return probe;
    return undefined;
  }

  #pingMessage(seqNo: number, target: MemberRecord): Ping {
    const { options } = this.#context;
    return {
      kind: 'ping',
      seqNo,
      node: target.name,
      sourceAddress: options.endpoint.address,
      sourcePort: options.endpoint.port,
      sourceNode: options.name,
    };
  }

  /**
   * If the receiver is suspect or dead, adds the suspect or dead message about it to the outgoing message, so that the
   * receiver can refute it immediately.
   */
  #withAccusation(message: Message, to: MemberRecord): readonly Message[] {
    if (!this.#context.options.profile.buddyRule) return [message];
    const accusation = this.#accusation(to);
    if (to.state === 'suspect') return [message, accusation];
    if (to.state === 'dead') return [message, { ...accusation, kind: 'dead' }];
    return [message];
  }

  #accusation(target: MemberRecord): Message & { readonly kind: 'suspect' } {
    const { name: node, incarnation } = target;
    return { kind: 'suspect', incarnation, node, from: this.#context.options.name };
  }

  #nextSeqNo(): number {
    this.#seqNo = (this.#seqNo + 1) >>> 0;
    return this.#seqNo;
  }
}

function isAt(record: MemberRecord, endpoint: Endpoint): boolean {
  return record.endpoint.address === endpoint.address && record.endpoint.port === endpoint.port;
}
