import type { Envelope } from '../cluster/routing/envelope.ts';
import { assignmentKey, parseSipMessage, type SipMessage } from '../protocol/sip/index.ts';

/** The path of a message: between a user agent and a peer, between two peers, or between a peer and an application. */
export type Leg = 'outside' | 'link' | 'application';

/**
 * The kind of a link frame that is not a SIP message, such as a directory entry (`note`), a query (`ask`) or its reply.
 */
export type FrameKind = 'note' | 'ask' | 'answer' | 'http' | 'tables';

/** The outcome of one hop of a message. */
export type Fate = 'arrived' | 'lost' | 'refused';

/** One transmission of a message between two parties. */
export interface Hop {
  /** The time at which the message was sent. */
  readonly atMs: number;
  readonly leg: Leg;
  readonly from: string;
  readonly to: string;
  /** The SIP message, or undefined for another kind of link frame. */
  readonly message: SipMessage | undefined;
  readonly word: FrameKind | undefined;
  /**
   * The routing decision that accompanies a request. It is set only for a request that is sent over a link or delivered
   * to the local application.
   */
  readonly envelope: Envelope | undefined;
  /**
   * What the hop is about. It is the Call-ID for a SIP message, the transaction's key for a transaction directory
   * frame, and the method and target for an HTTP request.
   */
  readonly subject: string;
  fate: Fate;
}

/** Records every hop of a simulation, in the order of sending. */
export class Trace {
  readonly hops: Hop[] = [];
  /** Called for each hop as it is recorded. */
  onHop: ((hop: Hop) => void) | undefined;
  readonly #now: () => number;

  constructor(now: () => number) {
    this.#now = now;
  }

  /**
   * Records a SIP message.
   * @throws if the bytes are not a SIP message, which no party in a simulation should send
   */
  sip(leg: Leg, from: string, to: string, bytes: Buffer, envelope?: Envelope): Hop {
    const parsed = parseSipMessage(bytes);
    if (!parsed.ok) throw new Error(`${from} sent no SIP message: ${parsed.fault}`);
    const { message } = parsed;
    return this.#add({
      leg,
      from,
      to,
      message,
      word: undefined,
      envelope,
      subject: message.callId,
    });
  }

  word(word: FrameKind, from: string, to: string, transaction: string): Hop {
    return this.#add({
      leg: 'link',
      from,
      to,
      message: undefined,
      word,
      envelope: undefined,
      subject: transaction,
    });
  }

  /** Returns the hops of one call as readable lines, for the message of a failed test. */
  ofCall(callId: string): string {
    const transactions = new Set<string>();
    for (const { message, subject } of this.hops) {
      if (message !== undefined && subject === callId) transactions.add(assignmentKey(message));
    }
    return this.hops
      .filter(({ subject }) => subject === callId || transactions.has(subject))
      .map(describeHop)
      .join('\n');
  }

  #add(hop: Omit<Hop, 'atMs' | 'fate'>): Hop {
    const added: Hop = { atMs: this.#now(), ...hop, fate: 'arrived' };
    this.hops.push(added);
    this.onHop?.(added);
    return added;
  }
}

/** Formats a hop as one line: time, leg, sender, receiver, message and routing reason. */
export function describeHop(hop: Hop): string {
  const { message, envelope } = hop;
  const what = message === undefined ? (hop.word ?? '') : describeMessage(message);
  const why =
    envelope === undefined
      ? ''
      : ` [${envelope.reason} → ${envelope.instance}, hop ${envelope.hop}]`;
  const fate = hop.fate === 'arrived' ? '' : ` (${hop.fate})`;
  return `${hop.atMs.toFixed(1).padStart(9)} ${hop.leg.padEnd(11)} ${hop.from} → ${hop.to}: ${what}${why}${fate}`;
}

function describeMessage(message: SipMessage): string {
  const start = message.isRequest ? message.method : `${message.status} to ${message.cseqMethod}`;
  return `${start} ${message.cseqNumber} branch=${message.topVia?.branch ?? '?'}`;
}
