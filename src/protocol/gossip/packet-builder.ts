import { gossipLimits } from './limits.ts';
import type { Endpoint } from './address.ts';
import { encodeMessage } from './wire/codec.ts';
import type { SwimContext } from './context.ts';
import type { MemberRecord } from './member.ts';
import { packetKind, type Message, type PacketKind } from './message.ts';
import { compoundHasRoom, encodePacket, packetBytes } from './wire/packet.ts';

/** The lowest memberlist protocol version whose packets carry a checksum. */
const checksumVersion = 5;

/**
 * Returns how often one member retransmits a broadcast in a cluster of `count` members.
 *
 * memberlist uses mult x ceil(log10(count + 1)). This function adds 1/2 before rounding up, so the limit rises at
 * smaller cluster sizes. With memberlist's 8 transmissions among 40 members, one broadcast in a hundred would miss a
 * member until the next full sync. The extra transmissions never raise the limit above the number of other members.
 */
export function retransmitLimit(mult: number, count: number): number {
  const magnitude = Math.log10(count + 1);
  const wanted = mult * Math.ceil(magnitude + 0.5);
  return Math.max(mult * Math.ceil(magnitude), Math.min(count - 1, wanted));
}

/** Builds and sends packets: the given messages first, then as many piggybacked broadcasts as fit. */
export class PacketBuilder {
  readonly #context: SwimContext;

  constructor(context: SwimContext) {
    this.#context = context;
  }

  /** Sends messages to a member, with piggybacked broadcasts. */
  send(to: MemberRecord, messages: readonly Message[]): void {
    const bytes = messages.map(encodeMessage);
    const checksum = (to.versions[1] ?? 0) >= checksumVersion;
    const kind = packetKind(messages);
    const broadcasts = this.#takeBroadcasts(to, kind, bytes, checksum);
    this.#emit(to.endpoint, [...bytes, ...broadcasts], checksum, kind);
  }

  /**
   * Sends one message without piggybacked broadcasts. The receiver may not be a member, so it must get only the
   * response that it requested.
   */
  sendPlain(to: Endpoint, message: Message): void {
    this.#emit(to, [encodeMessage(message)], false, packetKind([message]));
  }

  /** Sends as many of the messages as fit into one packet, without broadcasts. */
  sendSome(to: MemberRecord, messages: readonly Message[]): void {
    const checksum = (to.versions[1] ?? 0) >= checksumVersion;
    const bytes: Uint8Array[] = [];
    for (const message of messages) {
      const next = encodeMessage(message);
      if (!this.#hasRoom([...bytes, next], checksum)) break;
      bytes.push(next);
    }
    this.#emit(to.endpoint, bytes, checksum, packetKind(messages));
  }

  /** Sends a packet of broadcasts only. Returns false if there are none to send. */
  sendBroadcasts(to: MemberRecord): boolean {
    const checksum = (to.versions[1] ?? 0) >= checksumVersion;
    const broadcasts = this.#takeBroadcasts(to, 'news', [], checksum);
    if (broadcasts.length === 0) return false;
    this.#emit(to.endpoint, broadcasts, checksum, 'news');
    return true;
  }

  #takeBroadcasts(
    to: MemberRecord,
    kind: PacketKind,
    first: readonly Uint8Array[],
    checksum: boolean,
  ): readonly Uint8Array[] {
    const { broadcasts, roster, options } = this.#context;
    const all = [...first];
    const limit = retransmitLimit(options.profile.retransmitMult, roster.size);
    const sendsMax = this.#countsAsTransmission(to, kind) ? limit : Infinity;
    return broadcasts.take((bytes) => {
      if (!this.#hasRoom([...all, bytes], checksum)) return false;
      all.push(bytes);
      return true;
    }, sendsMax);
  }

  /**
   * Returns whether this packet counts towards the retransmission limit of the broadcasts that it carries. Packets to
   * suspects and pings carry broadcasts too, because their receivers may only be slow, but normally do not count. On
   * the small side of a partition most of those packets are lost, so counting them would use up the limit before the
   * reachable members get the broadcasts.
   */
  #countsAsTransmission(to: MemberRecord, kind: PacketKind): boolean {
    // A ping's target may be dead, and live members get the broadcasts in the gossip rounds anyway.
    if (kind === 'ping') return false;
    return to.state === 'alive' || !this.#context.roster.hasAlive();
  }

  #hasRoom(messages: readonly Uint8Array[], checksum: boolean): boolean {
    const { header, options } = this.#context;
    const bytesMax = gossipLimits.packetBytesMax - (options.packetOverheadBytes ?? 0);
    const sizes = messages.map((bytes) => bytes.length);
    return compoundHasRoom(sizes.length - 1) && packetBytes(header, sizes, checksum) <= bytesMax;
  }

  #emit(to: Endpoint, messages: readonly Uint8Array[], checksum: boolean, kind: PacketKind): void {
    const { outbox, header } = this.#context;
    const bytes = encodePacket(header, messages, checksum);
    outbox.add({ kind: 'send', to, bytes });
    outbox.count('gossip_packets_out', kind);
    outbox.count('gossip_bytes_out', kind, bytes.length);
  }
}
