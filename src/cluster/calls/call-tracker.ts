import type { KeysInUse } from '../affinity/keys-in-use.ts';
import type { Counters } from '../../base/counters.ts';
import { noDigest, type KeyDigest } from '../../base/key-digest.ts';
import { TokenBucket } from '../../base/token-bucket.ts';
import type { SharedTable, SharedTables, TableChange } from '../tables/index.ts';
import { at, hasTrunk, isAnswered, lifeMsOf, mergeCalls, type Call } from './call-state.ts';
import { Dialogs, type Coverage, type DialogsParts } from './dialogs.ts';
import { legLength } from './legs.ts';
import { dialogLimits } from './limits.ts';
import { LostRecords } from './lost-records.ts';
import { ProbeSafety } from './probe-safety.ts';
import { RecentNames } from './recent-names.ts';
import { ServerHistory } from './server-history.ts';

/*
 * Tracks the calls of all instances: incoming and outgoing, ringing and answered, of sidecar and of remote servers.
 *
 * The proxy is stateless, but five features need to know which calls exist: a drain waits for them to end, a request
 * without a stamp is routed to the instance that has its call, `least-calls` and `callsMax` need their number, a
 * call keeps its routing key at its instance, and a trunk has a limit of concurrent calls. All five read this table.
 *
 * Each peer records the messages that pass it (dialogs.ts). The calls of an instance are in that instance's shard of the
 * shared tables, so they outlive the peer that saw them. If the end of a call is never seen, its server may be asked
 * (`core/call-audit.ts`). A call that cannot be asked about expires (call-state.ts), or ends with its server's closed port.
 */

export interface CallTrackerParts {
  /** The name of the local instance, and how much of its traffic passes this process. */
  readonly instance: string;
  readonly coverage: Coverage;
  readonly tables: SharedTables;
  readonly clock: DialogsParts['clock'];
  readonly counters: Counters;
  readonly keysOf: (instance: string) => KeysInUse;
  readonly opaqueNames: DialogsParts['opaqueNames'];
  readonly hasRules: DialogsParts['hasRules'];
  /** A shutdown would lose the last batch. */
  readonly isStopping: () => boolean;
  /** The names of the trunks with a limit that counts calls. */
  readonly limitedTrunks: () => ReadonlySet<string>;
  /** Returns the instance that every peer chooses for a routing key without a record of its calls. */
  readonly ownerOf: (digest: KeyDigest) => string | undefined;
  readonly onRestart: (instance: string) => void;
  /** Called when {@link ServerHistory.returnedUnixMs} has changed for an instance. */
  readonly onReturn: (instance: string) => void;
  readonly onClosedReport: (instance: string) => void;
  /** Called when a call with a trunk has changed, in a shard that this peer keeps. */
  readonly onTrunkCall: (change: TableChange<Call>) => void;
  /** Called with the final state of such a call. */
  readonly onTrunkCallEnded: (change: TableChange<Call>) => void;
}

export class CallTracker {
  /** The calls of the local instance. */
  readonly own: Dialogs;
  readonly history: ServerHistory;
  readonly probeSafety: ProbeSafety;
  readonly lostRecords: LostRecords;
  readonly #parts: CallTrackerParts;
  readonly #calls: SharedTable<Call>;
  readonly #dialogsParts: DialogsParts;
  readonly #promptWrites: TokenBucket;
  readonly #dialogs = new Map<string, Dialogs>();

  constructor(parts: CallTrackerParts) {
    const { instance, coverage, tables, clock, counters, onReturn, onClosedReport } = parts;
    this.#parts = parts;
    this.#promptWrites = new TokenBucket(
      dialogLimits.promptWritesBurst,
      dialogLimits.promptWritesPerSecond,
      clock.now(),
    );
    this.#calls = tables.define<Call>({
      name: 'calls',
      entriesMax: dialogLimits.callsMax,
      onEvicted: () => counters.count('dialogs_forgotten', 'calls-full'),
      lifeMs: lifeMsOf,
      merge: mergeCalls,
      onChange: (change) => {
        if (hasTrunk(change.value ?? change.before)) parts.onTrunkCall(change);
        this.#changed(change);
      },
      onEnded: (change) => {
        if (hasTrunk(change.value)) parts.onTrunkCallEnded(change);
      },
    });
    this.history = new ServerHistory({
      ...{ tables, clock, counters, onReturn, onClosedReport },
      onRestart: (server) => {
        for (const [name, call] of this.#calls.entriesOf(server))
          this.#endIfLost(server, name, call);
        parts.onRestart(server);
      },
    });
    this.probeSafety = new ProbeSafety(tables, counters);
    this.lostRecords = new LostRecords({ ...parts, calls: this.#calls });
    const rung = new RecentNames(dialogLimits.ringingMax, dialogLimits.ringingRefreshMs);
    this.#dialogsParts = {
      calls: this.#calls,
      clock,
      rung,
      opaqueNames: parts.opaqueNames,
      hasRules: parts.hasRules,
      isUrgent: this.#isUrgent,
    };
    this.#dialogs.set(instance, (this.own = new Dialogs(instance, coverage, this.#dialogsParts)));
  }

  of(instance: string): Dialogs {
    let dialogs = this.#dialogs.get(instance);
    if (dialogs === undefined)
      this.#dialogs.set(instance, (dialogs = new Dialogs(instance, 'some', this.#dialogsParts)));
    return dialogs;
  }

  /** Whether nothing was seen of a call after its server's port was closed. */
  isLost(instance: string, name: string, call: Call): boolean {
    const seenUnixMs = Math.max(call[at.beganUnixMs], call[at.refreshedUnixMs]);
    return this.history.precedesRestart(instance, this.#calls.ageMs(instance, name), seenUnixMs);
  }

  /** Releases what this peer has allocated for instances that have left the cluster. */
  retain(isPresent: (instance: string) => boolean): void {
    for (const [instance, dialogs] of this.#dialogs)
      if (dialogs !== this.own && !isPresent(instance)) this.#dialogs.delete(instance);
  }

  /**
   * A frame costs more than a SIP packet. At a busy peer, a change therefore waits for the next batch, unless the routing of
   * other calls depends on it.
   */
  readonly #isUrgent = (instance: string, name: string): boolean => {
    const { isStopping, ownerOf, clock } = this.#parts;
    const call = this.#calls.peek(instance, name);
    const digest = call?.[at.digest] ?? noDigest;
    if (isStopping() || this.#mayBeLimited(instance, call)) return true;
    if (digest !== '' && ownerOf(digest) !== instance) return true;
    return this.#promptWrites.take(clock.now());
  };

  /** Only a keeper, or the peer that has seen the INVITE, knows that a call uses no trunk with a limit. */
  #mayBeLimited(instance: string, call: Call | undefined): boolean {
    const limited = this.#parts.limitedTrunks();
    if (limited.size === 0) return false;
    if (!this.#calls.keeps(instance) && !hasTrunk(call) && !call?.[at.digest]) return true;
    return call?.[at.trunkLegs]?.some((leg) => limited.has(leg.slice(legLength))) === true;
  }

  #changed(change: TableChange<Call>): void {
    const { shard: instance, key, value, before } = change;
    this.#followKey(change);
    if (value !== undefined && before === undefined) this.#endIfLost(instance, key, value);
  }

  /** A call learns its routing key late if its response is recorded before its INVITE. */
  #followKey({ shard: instance, value, before }: TableChange<Call>): void {
    if (value?.[at.digest] !== before?.[at.digest]) {
      if (before !== undefined) this.#releaseKey(instance, before);
      if (value !== undefined) this.#useKey(instance, value);
    } else if (
      value !== undefined &&
      value[at.digest] !== '' &&
      isAnswered(value) &&
      !isAnswered(before!)
    )
      this.#parts.keysOf(instance).countAnswered(value[at.digest], 1);
  }

  #useKey(instance: string, call: Call): void {
    const digest = call[at.digest];
    const beganUnixMs = call[at.beganUnixMs];
    if (digest === '') return;
    const { keysOf, clock } = this.#parts;
    const ageMs = beganUnixMs === 0 ? 0 : Math.max(0, clock.unixMs() - beganUnixMs);
    keysOf(instance).callBegan(digest, clock.now(), clock.now() - ageMs);
    if (isAnswered(call)) keysOf(instance).countAnswered(digest, 1);
  }

  #releaseKey(instance: string, call: Call): void {
    const digest = call[at.digest];
    if (digest === '') return;
    const { keysOf, tables, clock } = this.#parts;
    if (isAnswered(call)) keysOf(instance).countAnswered(digest, -1);
    // Only the owner lets the routing key linger, or every keeper would publish the same lease.
    keysOf(instance).callEnded(digest, isAnswered(call) && tables.owns(instance), clock.now());
  }

  /** An answered call with a lease is left to the audit, which asks the server if it can. */
  #endIfLost(instance: string, name: string, call: Call): void {
    if (this.isLost(instance, name, call) && !isAnswered(call)) this.of(instance).forget(name);
  }
}
