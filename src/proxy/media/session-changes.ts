import type { Counters } from '../../base/counters.ts';
import { globalShard, type SharedTable, type SharedTables } from '../../cluster/tables/index.ts';
import { hash64 } from '../../protocol/sip/index.ts';
import { mediaLimits } from './limits.ts';
import type { Session, Side } from './session.ts';
import { noOffer, transportOfProfile, type TransportCode } from './transport.ts';

/** The members `outside` and `inside` are the transports that the parties have negotiated. */
interface Change extends Readonly<Partial<Record<Side, TransportCode>>> {
  /** The engine to which the session has moved. */
  readonly engine?: string;
  /** If several callees have responded with SDP: the party whose media the session carries, and whether it has answered. */
  readonly fork?: { readonly party: string; readonly isFinal: boolean };
}

/** Names the session of a call. */
export interface SessionOfCall {
  readonly callId: string;
  readonly session: Session;
}

/**
 * Our Record-Route describes a session as it began. This shared table has the later changes, so most calls have no entry.
 * A peer that lacks an entry makes its offer as at the start of the call, and the call keeps its audio.
 */
export class SessionChanges {
  readonly #table: SharedTable<Change>;

  constructor(tables: Pick<SharedTables, 'define'>, counters: Counters) {
    this.#table = tables.define<Change>({
      name: 'media-sessions',
      entriesMax: mediaLimits.changesMax,
      onEvicted: () => counters.count('media_limits', 'changes'),
      lifeMs: () => mediaLimits.changeMs,
    });
  }

  of(call: SessionOfCall): Change | undefined {
    return this.#table.get(globalShard, keyOf(call));
  }

  transportOf(call: SessionOfCall, side: Side): TransportCode {
    const { session } = call;
    const { callerSide, callerTransport, isV6 } = session;
    const hasOffered = side === callerSide && !['', noOffer].includes(callerTransport);
    const first = hasOffered ? callerTransport : transportOfProfile(session[side], isV6[side]);
    return this.of(call)?.[side] ?? first;
  }

  setTransport(call: SessionOfCall, side: Side, transport: TransportCode | undefined): void {
    if (transport !== undefined && transport !== this.transportOf(call, side))
      this.add(call, { [side]: transport });
  }

  add(call: SessionOfCall, change: Change): void {
    this.#table.set(globalShard, keyOf(call), { ...this.of(call), ...change });
  }

  forget(call: SessionOfCall): void {
    if (this.of(call) !== undefined) this.#table.delete(globalShard, keyOf(call));
  }
}

function keyOf({ callId, session }: SessionOfCall): string {
  return session.id + hash64(callId);
}
