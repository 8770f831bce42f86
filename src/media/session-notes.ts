import type { Counters } from '../base/counters.ts';
import { featureLevels } from '../cluster/features.ts';
import { globalShard, type SharedTable, type SharedTables } from '../cluster/tables/index.ts';
import { hash64 } from '../sip/index.ts';
import { mediaLimits } from './limits.ts';
import type { Session, Side } from './session.ts';
import { transportOfProfile, type TransportCode } from './transport.ts';

/** The engine to which a session has moved, and the transports that its parties have negotiated. */
type Note = Readonly<Partial<Record<'engine' | Side, string>>>;

/** Names the session of a call. */
export interface SessionOfCall {
  readonly callId: string;
  readonly session: Session;
}

/**
 * What has become different from the Record-Route of a call, which cannot change. Most calls need no note. A peer that
 * lacks one makes its offer as at the start of the call, so the call keeps its audio.
 */
export class SessionNotes {
  readonly #table: SharedTable<Note>;

  constructor(tables: Pick<SharedTables, 'define'>, counters: Counters) {
    this.#table = tables.define<Note>({
      name: 'media-sessions',
      level: featureLevels.mediaTables,
      entriesMax: mediaLimits.notesMax,
      onEvicted: () => counters.count('media_limits', 'notes'),
      lifeMs: () => mediaLimits.noteMs,
    });
  }

  movedTo(call: SessionOfCall): string | undefined {
    return this.#read(call)?.engine;
  }

  transportOf(call: SessionOfCall, side: Side): TransportCode {
    const { session } = call;
    const offered = side === session.callerSide ? session.callerTransport : '';
    return (
      this.#read(call)?.[side] ?? (offered || transportOfProfile(session[side], session.isV6[side]))
    );
  }

  add(call: SessionOfCall, change: Note): void {
    this.#table.set(globalShard, keyOf(call), { ...this.#read(call), ...change });
  }

  forget(call: SessionOfCall): void {
    if (this.#read(call) !== undefined) this.#table.delete(globalShard, keyOf(call));
  }

  #read(call: SessionOfCall): Note | undefined {
    return this.#table.get(globalShard, keyOf(call));
  }
}

function keyOf({ callId, session }: SessionOfCall): string {
  return session.id + hash64(callId);
}
