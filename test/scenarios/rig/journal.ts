import type { SipSubject } from '../../../src/protocol/dcr/index.ts';
import { attemptParameter } from '../../../src/protocol/sip/index.ts';
import type { TextMessage } from '../../sim/site/text-message.ts';
import type { Observer, Page, Party } from './deployment.ts';

/** A message as a party sent it, or as it reached a party. */
export interface Packet {
  readonly party: Party;
  readonly message: TextMessage;
  readonly atMs: number;
  /** Whether the message was lost just before it reached the party. */
  readonly isLost: boolean;
}

/** One request from end to end, with all its retransmissions and attempts. */
export class Exchange {
  /** The first copy that a party sent. It is undefined for a request that only a peer has sent. */
  sent: Packet | undefined;
  /** The copies that the peers delivered. */
  readonly copies: Packet[] = [];
  /** The responses that the receivers sent. */
  readonly replies: Packet[] = [];
  /** The responses that the peers delivered. */
  readonly responses: Packet[] = [];
  /** The first message that was seen. The others have its Call-ID, and also its From tag and CSeq unless the call has been repaired. */
  readonly message: TextMessage;
  /** The CSeq number as the sender wrote it. */
  readonly sequence: string;
  /** The CSeq number in the dialog of the phone or gateway, which differs for a server's request in a repaired call. */
  outerSequence: string;

  constructor(message: TextMessage, sequence: string) {
    this.sequence = this.outerSequence = sequence;
    this.message = message;
  }

  get method(): string {
    return this.message.method;
  }

  get callId(): string {
    return this.message.first('call-id');
  }

  /** Whether this is the INVITE with which a peer offers a lost call to a server again. */
  get isRecovery(): boolean {
    const { message } = this;
    return message.standIn === 'party' && this.method === 'INVITE' && !message.tag('to');
  }

  /** Whether this is the NOTIFY with which a server sets or withdraws a resume point. It ends at the first peer. */
  get setsResumePoint(): boolean {
    return this.sent?.party.role === 'server' && this.message.first('event') === 'sailring';
  }

  /** The time at which the request was first seen. */
  get atMs(): number {
    return (this.sent ?? this.copies[0] ?? this.replies[0] ?? this.responses[0])!.atMs;
  }

  /** The first final response that the sender received. */
  get final(): Packet | undefined {
    return this.responses.find(({ message, isLost }) => message.status >= 200 && !isLost);
  }

  /** The parties to which the request was delivered, in the order of the attempts. A server to which it has returned comes last. */
  get receivers(): Party[] {
    const [first, ...others] = new Set(this.copies.map(({ party }) => party));
    if (first === undefined) return [];
    const hasReturned = this.copies.some((it) => it.party === first && hasFailedOver(it.message));
    return hasReturned ? [...others, first] : [first, ...others];
  }

  /** Returns the final response that one of the receivers sent. */
  replyOf(party: Party): TextMessage | undefined {
    return this.replies.find((it) => it.party === party && it.message.status >= 200)?.message;
  }

  toString(): string {
    return `${this.method} ${this.sequence} of ${this.callId}`;
  }
}

/** Whether a request that a server has received is a later attempt. */
export function hasFailedOver(request: TextMessage): boolean {
  return request.first('via').includes(`;${attemptParameter}=`);
}

/** A request as the rules read it. */
export interface RuleInput {
  readonly exchange: Exchange;
  all(name: string): readonly string[];
}

export interface WebRequest {
  readonly instance: string;
  readonly target: string;
  header(name: string): string | undefined;
}

/** Records everything that the parties of a site send and receive, and the faults that were injected. */
export class Journal implements Observer {
  readonly ruleInputs: RuleInput[] = [];
  /** The web requests as the servers received them. */
  readonly webRequests: WebRequest[] = [];
  /** The requests that modules have sent with `context.fetch`. */
  readonly internalRequests: WebRequest[] = [];
  /** The responses that browsers received, by path. Each request has its own path. */
  readonly pages = new Map<string, Page>();
  /** The time at which each dead peer was killed. */
  readonly deadPeers = new Map<string, number>();
  readonly deadServers = new Set<Party>();
  /** The time at which each dead media engine was killed. */
  readonly deadEngines = new Map<string, number>();
  /** The moments at which a server has lost one call or all of them, if the peers then hang up or recover those calls. */
  readonly callLosses: { instance: string; atMs: number; callId?: string }[] = [];
  /** The servers whose dialogs may continue at another server, because they died or handed their sessions over. */
  readonly replaced = new Set<Party>();
  /** The servers that were made to fail or were overloaded. */
  readonly unhealthy = new Set<Party>();
  /** The parties that send nothing but 100 Trying for new calls. */
  readonly stalled = new Set<Party>();
  /** The servers that were frozen for a while. */
  readonly frozen = new Set<Party>();
  /** The phones whose requests a ban is meant to drop. */
  readonly banned = new Set<Party>();
  /** The time since which the cluster's registration at the carrier is expected to stay where it is. */
  registeredAtMs = 0;
  readonly #exchanges = new Map<string, Exchange>();
  /** The requests in dialogs as their senders wrote them: by branch, and by what a receiver has seen in their place. */
  readonly #written = new Map<string, TextMessage>();
  readonly #hasAccount: boolean;

  constructor(hasAccount: boolean) {
    this.#hasAccount = hasAccount;
  }

  /** All requests except those in {@link dropped}. */
  get exchanges(): Exchange[] {
    return [...this.#exchanges.values()].filter((exchange) => !this.#isDropped(exchange));
  }

  /** The requests of banned phones that reached no party and got no response. */
  get dropped(): Exchange[] {
    return [...this.#exchanges.values()].filter((exchange) => this.#isDropped(exchange));
  }

  sent(packet: Packet): void {
    if (isDialogProbe(packet)) return;
    const exchange = this.#exchangeOf(packet, packet.message.status > 0);
    const { message } = packet;
    if (message.status > 0) return void exchange.replies.push(packet);
    exchange.sent ??= packet;
    if (message.tag('to') !== undefined) this.#written.set(message.firstBranch, message);
  }

  received(packet: Packet): void {
    if (isDialogProbe(packet)) return;
    const { copies, responses } = this.#exchangeOf(packet, packet.message.status === 0);
    (packet.message.status === 0 ? copies : responses).push(packet);
  }

  /** Returns the exchange with another method that has the same CSeq number, such as the INVITE of a CANCEL. */
  sibling({ message, sequence }: Exchange, method: string): Exchange | undefined {
    return this.#exchanges.get(keyOf((name) => message.first(name), sequence, method));
  }

  /** Returns the party on whose behalf a request was sent, or undefined for a probe. */
  originOf(exchange: Exchange): Party | undefined {
    const { sent, method, callId, message } = exchange;
    if (message.standIn !== undefined) return this.#sideOf(callId, message.standIn);
    const isInvite = (it: Exchange): boolean => it.method === 'INVITE' && it.callId === callId;
    const invite =
      method === 'BYE' ? this.exchanges.find(isInvite) : this.sibling(exchange, 'INVITE');
    return (sent ?? invite?.sent)?.party;
  }

  /**
   * Whether a party's response must not reach the sender. The request has left that party while it was frozen or stalled,
   * or the party has denied the dialog of a frozen server.
   */
  hasLeft(exchange: Exchange, party: Party): boolean {
    const { receivers } = exchange;
    const deniesForFrozen = (one: Party): boolean =>
      exchange.replyOf(one)?.status === 481 &&
      !this.frozen.has(one) &&
      receivers.some((it) => this.frozen.has(it));
    const isLast = receivers.findLast((it) => !deniesForFrozen(it)) === party;
    return (
      deniesForFrozen(party) || ((this.frozen.has(party) || this.stalled.has(party)) && !isLast)
    );
  }

  /** Returns the party that served a request. A CANCEL may later also reach a frozen server that its INVITE has left. */
  lastReceiverOf(exchange: Exchange): Party | undefined {
    const invite = exchange.method === 'CANCEL' ? this.sibling(exchange, 'INVITE') : undefined;
    return exchange.receivers.findLast((it) => invite === undefined || !this.hasLeft(invite, it));
  }

  /** Returns what the parties sent and received in a call, as readable lines. */
  describeCall(callId: string): string {
    const linesOf = (verb: string, packets: readonly Packet[]): [number, string][] =>
      packets.map(({ party, message, atMs, isLost }) => [
        atMs,
        `${party.name} ${isLost ? 'lost' : verb} ${message.status || 'request'} ${message.first('cseq')}`,
      ]);
    return this.exchanges
      .filter((exchange) => exchange.callId === callId)
      .flatMap(({ sent, copies, replies, responses }) => [
        ...linesOf('sent', sent === undefined ? replies : [sent, ...replies]),
        ...linesOf('received', [...copies, ...responses]),
      ])
      .toSorted(([one], [other]) => one - other)
      .map(([atMs, text]) => `${atMs.toFixed(1).padStart(9)} ${text}`)
      .join('\n');
  }

  webRequest(
    instance: string,
    target: string,
    header: WebRequest['header'],
    isInternal = false,
  ): void {
    (isInternal ? this.internalRequests : this.webRequests).push({ instance, target, header });
  }

  callsLost(instance: string, atMs: number): void {
    this.callLosses.push({ instance, atMs });
  }

  ruleEvaluated(subject: SipSubject): void {
    const first = (name: string): string => subject.header(name) ?? '';
    const exchange = this.#exchanges.get(
      keyOf(first, String(parseInt(first('cseq'), 10)), subject.method),
    );
    if (exchange !== undefined)
      this.ruleInputs.push({ exchange, all: (it) => subject.headers(it) });
  }

  /** Returns the first server of a call, or its other party. */
  #sideOf(callId: string, side: 'server' | 'party'): Party | undefined {
    const { sent, receivers } = this.exchanges.findLast(
      (it) => it.callId === callId && it.method === 'INVITE' && it.sent && !it.message.tag('to'),
    )!;
    return [sent!.party, receivers.at(-1)].find(
      (it) => (it?.role === 'server') === (side === 'server'),
    );
  }

  /**
   * Returns a request as its sender wrote it. In a repaired call, the receiver sees another CSeq and perhaps another tag,
   * and so does the ACK that a peer writes for a rejection. Only the sender's branch stays the same.
   */
  #asWritten({ party, message }: Packet, sequence: string): TextMessage | undefined {
    const seen = `${party.name} ${keyOf((name) => message.first(name), sequence, '')}`;
    const isRenumbered = message.unsealedVias.some((via) => via.includes(';rv='));
    const written =
      this.#written.get(seen) ??
      (isRenumbered ? this.#written.get(message.firstBranch) : undefined);
    if (written !== undefined) this.#written.set(seen, written);
    return written;
  }

  #isDropped({ sent, copies, responses }: Exchange): boolean {
    return (
      sent !== undefined && this.banned.has(sent.party) && copies.length + responses.length === 0
    );
  }

  /**
   * A carrier with an account sees the server's CSeq n as 3n, and always challenges that request, which is an exchange of
   * its own between the peers and the carrier. The answer to the challenge belongs to the server's exchange.
   */
  #exchangeOf(packet: Packet, isAtReceiver: boolean): Exchange {
    const { party, message } = packet;
    const { cseq, method } = message;
    const isOwn = method === 'OPTIONS' || method === 'REGISTER';
    const isSpaced = this.#hasAccount && party.role === 'gateway' && isAtReceiver && !isOwn;
    const isChallenged = isSpaced && cseq % 3 === 0;
    const spaced = `${Math.floor(cseq / 3)}${isChallenged ? ' without credentials' : ''}`;
    const seen = isSpaced ? spaced : String(cseq);
    const written = isAtReceiver && !isChallenged ? this.#asWritten(packet, seen) : undefined;
    const sequence = written === undefined ? seen : String(written.cseq);
    const key = keyOf((name) => (written ?? message).first(name), sequence, method);
    const exchange = this.#exchanges.get(key) ?? new Exchange(message, sequence);
    this.#exchanges.set(key, exchange);
    if (written !== undefined && party.role !== 'server') exchange.outerSequence = seen;
    return exchange;
  }
}

/** All probes of a dialog have the same CSeq, so they are no exchange. */
function isDialogProbe({ message }: Packet): boolean {
  return message.first('from').includes('dialog-probe@');
}

function keyOf(header: (name: string) => string, sequence: string, method: string): string {
  const [, fromTag] = header('from').split(';tag=');
  // A peer ends the unwanted dialog of a late 200 with a BYE that has the same CSeq as the caller's.
  const toTag = method === 'BYE' ? header('to').split(';tag=')[1] : '';
  return `${header('call-id')} ${fromTag} ${toTag} ${sequence} ${method}`;
}
