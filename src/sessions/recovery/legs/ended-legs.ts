import type { Clock } from '../../../base/clock.ts';
import type { Counters } from '../../../base/counters.ts';
import { globalShard, type SharedTable, type SharedTables } from '../../../cluster/tables/index.ts';
import { moduleArrival } from '../../../proxy/sip-proxy/module-flow.ts';
import type { Pipeline } from '../../../proxy/sip-proxy/pipeline.ts';
import {
  hash64,
  HeaderId,
  messageOf,
  type SipMessage,
  type Via,
} from '../../../protocol/sip/index.ts';
import { recoveryLimits } from '../limits.ts';
import { standInHosts } from '../messages.ts';

/** An ending is `sent` until its ACK or the callee's final response has `confirmed` it. An `answered` leg has none. */
const stages = { sent: 0, confirmed: 1, answered: 2 } as const;

type EndedLeg = readonly [stage: number, peer: string, ending: string];

export interface EndedLegsParts {
  readonly self: string;
  readonly tables: Pick<SharedTables, 'define'>;
  readonly clock: Clock;
  readonly counters: Counters;
  /** Returns undefined unless the peer can send SIP. */
  readonly pipeline: () => Pipeline | undefined;
  /** Called with the ending that was sent in the name of this peer, whose process may only have been paused. */
  readonly onOwnEnded: (ending: SipMessage) => void;
}

/**
 * Completes the INVITE transactions of a dead module. All peers have the entries, because a callee's 487 and a caller's ACK
 * may arrive at any of them.
 */
export class EndedLegs {
  readonly #parts: EndedLegsParts;
  readonly #table: SharedTable<EndedLeg>;

  constructor(parts: EndedLegsParts) {
    const { tables, counters } = parts;
    this.#parts = parts;
    this.#table = tables.define<EndedLeg>({
      name: 'ended-legs',
      entriesMax: recoveryLimits.callsMax,
      onEvicted: () => counters.count('recovery_limits', 'calls-full'),
      lifeMs: () => recoveryLimits.ringingMs,
      merge: (known, other) => (other.join() > known.join() ? other : known),
      onChange: ({ value, before }) => {
        if (before === undefined && value !== undefined && value[0] !== stages.answered)
          this.#added(value);
      },
    });
  }

  #added([, peer, text]: EndedLeg): void {
    const { self, pipeline, onOwnEnded } = this.#parts;
    const message = messageOf(bytesOf(text));
    // The proxy would otherwise take a gateway's 487 for that of an attempt which the dead peer has abandoned.
    if (message.isRequest) pipeline()?.transactions.cancelledWithoutState(message);
    // The incoming legs end first, so that the module tries no further callee for a caller that has gone.
    if (peer === self)
      this.#after(message.isRequest ? recoveryLimits.legCheckMs : 0, () => onOwnEnded(message));
  }

  /** Sends the CANCEL or the 500 of a leg until it is confirmed. */
  end(peer: string, key: string, ending: string): void {
    const isDue = (): boolean => this.#table.get(globalShard, key)?.[0] === stages.sent;
    this.#table.merge(globalShard, key, [stages.sent, peer, ending]);
    if (isDue()) this.#parts.counters.count('lost_calls', 'cancelled');
    for (const delayMs of recoveryLimits.endingsMs)
      this.#after(delayMs, (pipeline) => {
        if (isDue()) pipeline.receiveAs(peer, bytesOf(ending));
      });
  }

  /** Protects a call whose process has replicated its 2xx, but may have died before it deleted the ringing leg. */
  answered(invite: SipMessage): void {
    this.#table.merge(globalShard, incomingKey(invite), [stages.answered, '', '']);
  }

  /** Sees the final response to an INVITE of any module, and acknowledges a failure (RFC 3261 section 17.1.1.3). */
  responded(response: SipMessage): void {
    if (this.#table.sizeOf(globalShard) === 0) return;
    const key = outgoingKey(response);
    const [, peer = '', cancel] = this.#table.get(globalShard, key) ?? [];
    if (cancel === undefined) return;
    this.#table.merge(globalShard, key, [stages.confirmed, peer, cancel]);
    // The module at the failover target acknowledges a 2xx that has crossed the CANCEL, and hangs up.
    if (response.status < 300) return;
    const to = response.latin1(response.line(HeaderId.to));
    const ack = cancel
      .replace(/^CANCEL/, 'ACK')
      .replace(standInHosts.server, `${peer}.invalid`)
      .replace(/^(CSeq: \d+) CANCEL/m, '$1 ACK')
      .replace(/^To:.*/m, () => `To: ${to}`);
    // The ACK enters as the module's own request, because that of a stand-in reaches a trunk only in a dialog.
    this.#after(0, (pipeline) =>
      pipeline.receive(bytesOf(ack), moduleArrival(pipeline.options.names.publicAddress), peer),
    );
  }

  /** Takes the ACK of a 500 at its ingress peer, and returns whether the request is one. No module expects it. */
  takesAck(request: SipMessage): boolean {
    if (request.method !== 'ACK' || this.#table.sizeOf(globalShard) === 0) return false;
    const key = incomingKey(request, request.topVia);
    const [, peer = '', ending = ''] = this.#table.get(globalShard, key) ?? [];
    if (ending === '' || messageOf(bytesOf(ending)).toTag !== request.toTag) return false;
    this.#table.merge(globalShard, key, [stages.confirmed, peer, ending]);
    return true;
  }

  #after(delayMs: number, action: (pipeline: Pipeline) => void): void {
    const { clock } = this.#parts;
    clock.schedule(clock.now() + delayMs, () => {
      const pipeline = this.#parts.pipeline();
      if (pipeline !== undefined) action(pipeline);
    });
  }
}

/** A proxy may try the same INVITE again, so the branch of the sender's Via, which is below ours, is part of the key. */
export function incomingKey(
  message: SipMessage,
  sender: Via | undefined = message.secondVia,
): string {
  return hash64(message.callId, ` ${message.cseqNumber} ${sender?.branch}`);
}

/** A module gives each call its own Call-ID, and each attempt after a challenge its own CSeq number. */
export function outgoingKey({ callId, cseqNumber }: SipMessage): string {
  return hash64(callId, ` ${cseqNumber}`);
}

function bytesOf(text: string): Buffer {
  return Buffer.from(text, 'latin1');
}
