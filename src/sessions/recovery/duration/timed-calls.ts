import type { Counters } from '../../../base/counters.ts';
import type { TrunkDirection } from '../../../cluster/calls/trunk-legs.ts';
import type { SharedTable, SharedTables, TableChange } from '../../../cluster/tables/index.ts';
import { recoveryLimits } from '../limits.ts';
import { laterOf, type Answer, type Ranked, type SavedCall, type Side } from '../saved-calls.ts';

/*
 * Ends the calls that reach the `callDurationMs` of their trunk.
 *
 * Each peer records the messages of such calls that pass it (recording.ts). The owner of a call's shard joins the 2xx with its
 * INVITE, and later sends both sides a BYE (deadlines.ts). An emergency call has no recorded INVITE, so no lost entry can limit it.
 *
 * The Call-ID selects the shard, and the tags are those that the carrier knows, so an entry outlasts any change of its server.
 */

export interface TimedInvite {
  readonly trunk: string;
  readonly direction: TrunkDirection;
  readonly limitMs: number;
  readonly contact: string;
}

export interface TimedAnswer extends Pick<Answer, 'callId' | 'local' | 'remote' | 'routes'> {
  readonly instance: string;
  readonly inviteKey: string;
  /** The route set towards the user agent behind a server that is a proxy. */
  readonly innerRoutes: readonly string[];
}

/** One dialog. As in a saved call, each fact is merged by itself. */
export interface TimedCall extends Pick<
  SavedCall,
  `${Side}${'Contact' | 'Sequence'}` | 'flow' | 'byeCount' | 'isOver'
> {
  /** The first 2xx to an INVITE in each direction. One of them may be that of a re-INVITE. */
  readonly incoming?: Ranked<TimedAnswer>;
  readonly outgoing?: Ranked<TimedAnswer>;
  readonly invite?: Ranked<TimedInvite>;
  /** A time for which the call had lasted before the latest change of its entry. */
  readonly elapsedMs?: Ranked<number>;
  /** Whether a side has left the call. The party has not if its BYE was rejected, and the server has only if its BYE was accepted. */
  readonly serverLeft?: Ranked<boolean>;
  readonly partyLeft?: Ranked<boolean>;
}

export interface TimedTables {
  readonly invites: SharedTable<TimedInvite>;
  readonly dialogs: SharedTable<TimedCall>;
}

export function defineTimedTables(
  tables: Pick<SharedTables, 'define'>,
  counters: Counters,
  onChange: (change: TableChange<TimedCall>) => void,
): TimedTables {
  const { callsMax, ringingMs, answeredMs } = recoveryLimits;
  const common = {
    entriesMax: callsMax,
  };
  return {
    invites: tables.define<TimedInvite>({
      name: 'timed-invites',
      lifeMs: () => ringingMs,
      onEvicted: () => counters.count('sip_call_duration', 'invites-full'),
      ...common,
    }),
    dialogs: tables.define<TimedCall>({
      name: 'timed-calls',
      onEvicted: () => counters.count('sip_call_duration', 'calls-full'),
      lifeMs: ({ invite, incoming, outgoing }) => {
        if (invite !== undefined) return answeredMs;
        // Other facts wait in a tombstone, so that requests for unknown dialogs cannot evict a call.
        return (incoming ?? outgoing) === undefined ? 0 : ringingMs;
      },
      ...{ ...common, merge: mergeTimed, onChange },
    }),
  };
}

/** The facts of the result are sorted, because the digest of an entry depends on their order. */
export function mergeTimed(known: TimedCall, other: TimedCall): TimedCall {
  if (known.isOver !== undefined) return known;
  if (other.isOver !== undefined) return other;
  const names = Object.keys({ ...known, ...other }).sort() as (keyof TimedCall)[];
  const merged = names.map((name) => [name, laterOf(known[name], other[name])] as const);
  return merged.every(([name, fact]) => fact === known[name]) ? known : Object.fromEntries(merged);
}
