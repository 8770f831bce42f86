import { gossipIncarnationEpochSeconds, gossipLimits } from './limits.ts';
import type { Endpoint } from './address.ts';
import { encodeMessage, ourVersions } from './wire/codec.ts';
import type { SwimContext, SwimOptions } from './context.ts';
import {
  Outbox,
  type StreamId,
  type SwimCommand,
  type SwimEffect,
  type SwimInput,
} from './effect.ts';
import { FullSync } from './full-sync.ts';
import { Gossiper } from './gossiper.ts';
import { Health } from './health.ts';
import { Joiner } from './joiner.ts';
import { isLive, snapshot, type Member, type MemberRecord } from './member.ts';
import { Membership } from './membership.ts';
import { packetKind, type Message, type StreamMessage } from './message.ts';
import { BroadcastQueue, userSubject } from './broadcast-queue.ts';
import { decodePacket, labelHeader } from './wire/packet.ts';
import { PacketBuilder } from './packet-builder.ts';
import { Prober } from './prober.ts';
import { Roster } from './roster.ts';
import { RunningTime } from './running-time.ts';
import { encodeStreamMessage } from './wire/stream-codec.ts';
import { Suspicions } from './suspicion.ts';
import { decodeTags, encodeTags } from './wire/tags.ts';
import { Timers } from './timers.ts';

/*
 * Cluster membership. Each peer must know which other peers are alive without a central registry, and must not declare
 * a healthy peer dead because of one lost packet or its own overload.
 *
 * This folder implements SWIM with the Lifeguard extensions, in the wire format of HashiCorp memberlist. Each member
 * probes one other member per interval (`prober.ts`). A member that responds neither directly nor through relays
 * becomes suspect, and is declared dead unless it refutes the suspicion in time (`suspicion.ts`). State changes spread
 * as broadcasts over UDP (`gossiper.ts`), and periodic full syncs over TCP repair lost broadcasts (`full-sync.ts`).
 *
 * Only a member itself raises its incarnation number, and states are totally ordered by incarnation and severity
 * (`membership.ts`). All members therefore converge, in whatever order messages arrive.
 *
 * In a partition, each side declares the other dead and keeps running. `joiner.ts` retries failed members and seeds
 * until the sides merge. Invalid input is dropped and counted. `io/gossip` supplies the sockets and the clock.
 */

/** Returns the first incarnation of a process that started at the Unix time `epoch`, in seconds. */
export function firstIncarnation(epoch: number): number {
  const seconds = Math.floor(epoch) - gossipIncarnationEpochSeconds;
  return Math.min(Math.max(seconds, 1), gossipLimits.incarnationMax);
}

/**
 * The SWIM state machine. It takes packets, stream messages, timer events and commands, and returns effects that the
 * caller must perform immediately and in order. Received bytes never cause an exception; only oversized input from the
 * caller, such as tags or a label, does.
 */
export class Swim {
  readonly #context: SwimContext;
  readonly #membership: Membership;
  readonly #prober: Prober;
  readonly #gossiper: Gossiper;
  readonly #sync: FullSync;
  readonly #joiner: Joiner;
  readonly #packets: PacketBuilder;
  readonly #time: RunningTime;
  /** The real monotonic time for which the last `wake` effect requested a timer. */
  #wakeAt: number | undefined;

  constructor(options: SwimOptions, now: number) {
    const outbox = new Outbox();
    let stream = 0;
    this.#time = new RunningTime(now);
    this.#context = {
      options,
      header: labelHeader(options.label),
      roster: new Roster(selfRecord(options, now), options.random),
      timers: new Timers(),
      outbox,
      broadcasts: new BroadcastQueue(() => outbox.count('gossip_drops', 'news-full')),
      health: new Health(options.profile.healthMax),
      now,
      isLeaving: false,
      nextStream: () => (stream += 2),
    };
    const packets = new PacketBuilder(this.#context);
    this.#packets = packets;
    const suspicions = new Suspicions(
      this.#context,
      (record) => this.#prober.probe(record),
      (record) => this.#membership.declareDead(record),
    );
    this.#membership = new Membership(this.#context, suspicions);
    this.#prober = new Prober(this.#context, this.#membership, suspicions, packets);
    this.#gossiper = new Gossiper(this.#context, packets);
    this.#sync = new FullSync(this.#context, this.#membership);
    this.#joiner = new Joiner(this.#context, this.#membership, this.#sync);
  }

  /** Handles one input at the monotonic time `now` in ms. {@link RunningTime} compensates for stalls of the process. */
  handle(input: SwimInput, now: number): readonly SwimEffect[] {
    const { timers, outbox, health } = this.#context;
    if (this.#time.advance(now, timers.nextAt)) {
      outbox.count('gossip_timers', 'late');
      health.add(1);
    }
    this.#context.now = this.#time.now;
    this.#dispatch(input);
    this.#gossiper.wakeIfNeeded();
    const dueAt = timers.nextAt;
    const wakeAt = dueAt === undefined ? undefined : this.#time.wakeAt(dueAt);
    if (wakeAt !== undefined && wakeAt !== this.#wakeAt) outbox.add({ kind: 'wake', at: wakeAt });
    this.#wakeAt = wakeAt;
    return outbox.drain();
  }

  /** The local health score, from 0 (healthy) to the profile's `healthMax`. */
  get health(): number {
    return this.#context.health.score;
  }

  /** Returns whether another live member has this IP address. */
  livesAt(address: string): boolean {
    return this.#context.roster.livesAt(address);
  }

  /** Returns all known members, this peer first. Members that failed or left stay listed until they expire. */
  members(): readonly Member[] {
    return [...this.#context.roster.all()].map(snapshot);
  }

  #dispatch(input: SwimInput): void {
    switch (input.kind) {
      case 'packet':
        this.#packet(input.bytes, input.from);
        return;
      case 'streamMessage':
        this.#streamMessage(input.stream, input.message);
        return;
      case 'streamClosed':
        if (!this.#prober.streamClosed(input.stream)) this.#sync.closed(input.stream);
        return;
      case 'timer':
        this.#timer();
        return;
      case 'resolved':
        this.#joiner.resolved(input.host, input.addresses);
        return;
      default:
        this.#command(input);
    }
  }

  #command(input: SwimCommand): void {
    switch (input.kind) {
      case 'start':
        this.#start();
        return;
      case 'setTags':
        this.#membership.setTags(input.tags);
        return;
      case 'leave':
        this.#leave(input.intent);
        return;
      case 'seeds':
        this.#joiner.setSeeds(input.isConfigured ? 'configured' : 'found', input.seeds);
        return;
      case 'probe':
        this.#prober.probeByName(input.name);
        return;
      case 'sync':
        this.#sync.syncWith(input.name);
        return;
      case 'setUserState':
        this.#sync.setUserState(input.bytes);
        return;
      case 'broadcast':
        this.#broadcast(input.name, input.bytes);
        return;
      case 'sendUser':
        this.#packets.sendPlain(input.to, userMessage(input.bytes));
        return;
    }
  }

  #timer(): void {
    const { timers, now } = this.#context;
    this.#wakeAt = undefined;
    if (timers.nextAt === undefined || timers.nextAt > now || !this.#time.mayRunTimers) return;
    timers.runDue(now);
    this.#time.timersRan();
  }

  #start(): void {
    this.#membership.announce();
    this.#prober.start();
    this.#sync.start();
    this.#joiner.start();
  }

  #leave(intent: Uint8Array | undefined): void {
    const { outbox, timers, roster, now } = this.#context;
    if (this.#context.isLeaving) return;
    this.#context.isLeaving = true;
    if (intent !== undefined) this.#sendLeaveIntent(intent);
    let isDone = false;
    const finish = (): void => {
      if (isDone) return;
      isDone = true;
      outbox.event({ kind: 'left' });
    };
    const isAlone = roster.isAlone();
    this.#membership.leave(finish);
    if (isAlone) finish();
    else timers.schedule(now + gossipLimits.leaveTimeoutMs, finish);
  }

  /**
   * Sends Serf's announcement of this peer's leave (the intent) directly to members, before SWIM broadcasts the leave.
   * A Serf agent that received the SWIM broadcast first would treat the leave as a failure.
   */
  #sendLeaveIntent(intent: Uint8Array): void {
    const message = userMessage(intent);
    const targets = this.#context.roster.pick(gossipLimits.leaveIntentsMax, isLive);
    for (const target of targets) this.#packets.sendPlain(target.endpoint, message);
    this.#broadcast('leave intent', intent);
  }

  #broadcast(name: string, bytes: Uint8Array): void {
    this.#context.broadcasts.put(userSubject(name), encodeMessage(userMessage(bytes)), false);
  }

  #packet(bytes: Uint8Array, from: Endpoint): void {
    const { outbox, header } = this.#context;
    // Source port 0 is forged, and no response could be sent to it.
    if (from.port === 0) return outbox.count('gossip_drops', 'no-source-port');
    const packet = decodePacket(bytes, header);
    if (!packet.ok) return outbox.count('gossip_drops', packet.errorCode);
    const kind = packetKind(packet.value.messages);
    outbox.count('gossip_packets_in', kind);
    outbox.count('gossip_bytes_in', kind, bytes.length);
    for (const errorCode of packet.value.errorCodes) outbox.count('gossip_drops', errorCode);
    for (const message of packet.value.messages) this.#message(message, from);
    this.#correct(packet.value.messages, from);
  }

  #message(message: Message, from: Endpoint): void {
    switch (message.kind) {
      case 'ping':
        this.#prober.ping(message, from);
        return;
      case 'indirectPing':
        this.#prober.relay(message, from);
        return;
      case 'ack':
        this.#prober.ack(message);
        return;
      case 'nack':
        this.#prober.nack(message, from);
        return;
      case 'alive':
        this.#membership.alive(message);
        return;
      case 'suspect':
        this.#membership.suspect(message);
        return;
      case 'dead':
        this.#membership.dead(message);
        return;
      case 'user':
        this.#context.outbox.add({ kind: 'userMessage', bytes: message.payload, from });
        return;
      case 'error':
        this.#context.outbox.count('gossip_drops', 'unsupported');
        return;
    }
  }

  /**
   * Responds to outdated suspect and dead messages with the newer `alive` messages, because the sender may have missed
   * the refutation. At most one packet is sent per received packet, since the source address may be forged.
   */
  #correct(messages: readonly Message[], from: Endpoint): void {
    const refutations = new Map<string, Message>();
    for (const message of messages) {
      if (message.kind !== 'suspect' && message.kind !== 'dead') continue;
      const alive = this.#membership.refutation(message);
      if (alive !== undefined) refutations.set(message.node, alive);
    }
    const sender = refutations.size === 0 ? undefined : this.#context.roster.at(from);
    if (sender !== undefined) this.#packets.sendSome(sender, [...refutations.values()]);
  }

  #streamMessage(stream: StreamId, message: StreamMessage): void {
    const { outbox } = this.#context;
    if (message.kind === 'pushPull') return this.#sync.receive(stream, message);
    const ack = message.kind === 'ping' ? this.#prober.streamPing(message) : undefined;
    if (ack !== undefined) {
      const bytes = encodeStreamMessage(new Uint8Array(0), ack);
      outbox.add({ kind: 'answerStream', stream, bytes });
      return;
    }
    if (message.kind === 'ack' && this.#prober.streamMessage(stream, message)) return;
    // A ping for another member, an error from the other side or an unsolicited ack closes the stream.
    outbox.count('gossip_drops', message.kind === 'ping' ? 'not-for-us' : 'stream-refused');
    if (!this.#prober.streamClosed(stream)) this.#sync.closed(stream);
    outbox.add({ kind: 'closeStream', stream });
  }
}

/**
 * Wraps a Serf payload as a SWIM user message. Throws a RangeError if the message would not fit into a packet together
 * with the cluster name and the encryption overhead.
 */
function userMessage(payload: Uint8Array): Message {
  if (payload.length > gossipLimits.userMessageBytesMax) {
    throw new RangeError(`a user message is at most ${gossipLimits.userMessageBytesMax} bytes`);
  }
  return { kind: 'user', payload };
}

function selfRecord(options: SwimOptions, now: number): MemberRecord {
  const meta = encodeTags(options.tags);
  return {
    name: options.name,
    endpoint: options.endpoint,
    meta,
    tags: decodeTags(meta),
    versions: ourVersions,
    syncEntry: undefined,
    contentIncarnation: options.incarnation,
    incarnation: options.incarnation,
    state: 'alive',
    stateSince: now,
    suspicion: undefined,
    needsSecondProbe: false,
    wasNotBroadcast: false,
  };
}
